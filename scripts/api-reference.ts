/**
 * The API reference, from the entry points' declarations and their doc comments. It only parses, because
 * a type check would take a minute. An export or a method without a comment is an error.
 */
import { readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import ts from 'typescript'

type Declaration = ts.NamedDeclaration & { readonly name: ts.Identifier }

const root = join(import.meta.dirname, '..')

/** The objects whose members get a table of their own. */
const objects = ['Hookledger', 'Billing', 'SimulatedStripe']

const parsed = new Map<string, ts.SourceFile>()
const undocumented = new Set<string>()

function parse(file: string): ts.SourceFile {
  const source =
    parsed.get(file) ??
    ts.createSourceFile(file, readFileSync(file, 'utf8'), ts.ScriptTarget.Latest, true)
  parsed.set(file, source)
  return source
}

function target(from: ts.SourceFile, specifier: ts.Expression | undefined): ts.SourceFile {
  if (specifier === undefined) return from
  return parse(join(dirname(from.fileName), (specifier as ts.StringLiteral).text))
}

function declarationsOf(statement: ts.Statement): readonly Declaration[] {
  const nodes = ts.isVariableStatement(statement)
    ? statement.declarationList.declarations
    : [statement]
  return (nodes as readonly ts.NamedDeclaration[]).filter(
    (node): node is Declaration => node.name !== undefined && ts.isIdentifier(node.name),
  )
}

/** The declaration that a name means in a file, through imports and re-exports. */
function resolve(source: ts.SourceFile, name: string): Declaration | undefined {
  const own = source.statements.flatMap(declarationsOf).find((each) => each.name.text === name)
  if (own !== undefined) return own
  for (const each of source.statements) {
    if (!ts.isImportDeclaration(each) && !ts.isExportDeclaration(each)) continue
    const { moduleSpecifier } = each
    if (moduleSpecifier?.getText().startsWith("'.") === false) continue
    const clause = ts.isImportDeclaration(each)
      ? each.importClause?.namedBindings
      : each.exportClause
    const elements = clause !== undefined && 'elements' in clause ? clause.elements : []
    const element = elements.find((named) => named.name.text === name)
    const original = element?.propertyName?.text ?? name
    const isAll = ts.isExportDeclaration(each) && clause === undefined
    const isOther = moduleSpecifier !== undefined || original !== name
    const found =
      (element !== undefined || isAll) &&
      isOther &&
      resolve(target(source, moduleSpecifier), original)
    if (found) return found
  }
  return undefined
}

function exportedNames(source: ts.SourceFile): string[] {
  return source.statements.flatMap((each) => {
    if (!ts.isExportDeclaration(each))
      return declarationsOf(each)
        .filter((node) => ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Export)
        .map((node) => node.name.text)
    const { exportClause: clause, moduleSpecifier } = each
    if (clause === undefined) return exportedNames(target(source, moduleSpecifier))
    return ts.isNamedExports(clause) ? clause.elements.map(({ name }) => name.text) : []
  })
}

/** An interface's members, with those that it inherits from other interfaces. */
function membersOf(node: Declaration | undefined): readonly Declaration[] {
  if (node === undefined || !ts.isInterfaceDeclaration(node)) return []
  const inherited = (node.heritageClauses ?? [])
    .flatMap(({ types }) => types)
    .flatMap(({ expression }) => membersOf(resolve(node.getSourceFile(), expression.getText())))
  const all = [...node.members, ...inherited].filter(({ name }) => name !== undefined)
  const names = all.map(({ name }) => name!.getText())
  return all.filter((_, index) => names.indexOf(names[index]!) === index) as Declaration[]
}

const oneLine = (text: string): string => text.replace(/\s+/g, ' ').trim()

/** The first paragraph of the doc comment, and what it throws. */
function describe(node: Declaration): string {
  const comment = ts.getJSDocCommentsAndTags(node).findLast(ts.isJSDoc)?.getText() ?? ''
  const text = comment
    .slice(3, -2)
    .replace(/^ *\* ?/gm, '')
    .replace(/\{@link (\S+)\}/g, '`$1`')
  const [summary = ''] = text.trim().split(/\n\n|(?:^|\s)@[a-z]+\b/)
  if (summary === '')
    undocumented.add(`${node.name.getText()} in ${relative(root, node.getSourceFile().fileName)}`)
  const thrown = /@throws(.*?)(?=\n\n|\n@|$)/s.exec(text)?.[1] ?? ''
  const codes = [...new Set(thrown.match(/HKL_\w+/g))].map((code) => `\`${code}\``)
  return (
    oneLine(summary) +
    (codes.length === 0
      ? ''
      : ` Throws ${new Intl.ListFormat('en', { type: 'disjunction' }).format(codes)}.`)
  )
}

const printer = ts.createPrinter({ removeComments: true })

/** A type annotation on one line. */
function typeOf(type: ts.TypeNode | undefined): string {
  if (type === undefined) return ''
  const text = oneLine(printer.printNode(ts.EmitHint.Unspecified, type, type.getSourceFile()))
  return `: ${text.replace(/\breadonly (?=\w+\??:)|;(?= \})/g, '')}`
}

function signatureOf(name: string, node: Declaration): string {
  if (ts.isClassDeclaration(node)) return `class ${name}`
  if (ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node)) return name
  const { type, initializer } = node as Partial<
    Pick<ts.VariableDeclaration, 'type' | 'initializer'>
  >
  const candidates: (ts.Node | undefined)[] = [node, type, initializer]
  const callable = candidates.find((each) => ts.isFunctionLike(each))
  if (callable === undefined) return name + typeOf(type)
  const parameters = callable.parameters.map((each) => {
    const label = ts.isIdentifier(each.name) ? each.name.text : '{ … }'
    const optional = (each.questionToken ?? each.initializer) ? '?' : ''
    return `${each.dotDotDotToken ? '...' : ''}${label}${optional}${typeOf(each.type)}`
  })
  return `${name}(${parameters.join(', ')})${typeOf(callable.type)}`
}

/** The simulator inherits a method for each export of a module, which its declaration does not show. */
function memberNames(name: string, node: Declaration): readonly string[] {
  const own = membersOf(node).map((each) => each.name.getText())
  if (name !== 'StripeVerbs' && name !== 'StripeDouble') return own
  const list = parse(join(dirname(node.getSourceFile().fileName), 'verb-list.ts'))
  return [...own, ...exportedNames(list)]
}

function row(name: string, node: Declaration): string {
  const signature = signatureOf(name, node)
  const fields = objects.includes(name) ? [] : memberNames(name, node)
  const members = fields.length === 0 ? '' : ` Members: \`${fields.join('`, `')}\`.`
  const cells = [`\`${signature.replaceAll('`', "'")}\``, describe(node) + members]
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |\n`
}

function table(title: string, entries: readonly (readonly [string, Declaration])[]): string {
  if (entries.length === 0) return ''
  const rows = entries.map(([name, node]) => row(name, node)).join('')
  return `\n| ${title} | Description |\n|-|-|\n${rows}`
}

function section(entry: string, file: string): string {
  const source = parse(join(root, file))
  const exported = [...new Set(exportedNames(source))]
    .sort((a, b) => a.localeCompare(b, 'en'))
    .map((name) => {
      const node = resolve(source, name)
      if (node === undefined) throw new Error(`the declaration of ${name} in ${file} was not found`)
      return [name, node] as const
    })
  const isType = ([, node]: readonly [string, Declaration]): boolean =>
    ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node)
  const details = objects.flatMap((name) => {
    const members = membersOf(exported.find(([each]) => each === name)?.[1])
    const named = members.map((member) => [member.name.getText(), member] as const)
    return members.length === 0 ? [] : `\n### The ${name} object\n${table('Member', named)}`
  })
  const values = table(
    'Function or value',
    exported.filter((each) => !isType(each)),
  )
  const types = table('Type', exported.filter(isType))
  const typeSection = details.length === 0 ? types : `\n### Types of ${entry}\n${types}`
  return `## ${entry}\n${values}${details.join('')}${typeSection}`
}

/** The page's generated part. @throws Error that lists the exports without a doc comment */
export function apiReference(): string {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    exports: Record<string, { default?: string }>
  }
  const sections = Object.entries(exports).flatMap(([path, { default: built }]) =>
    built === undefined
      ? []
      : section(`hookledger${path.slice(1)}`, built.replace('dist', 'src').replace(/js$/, 'ts')),
  )
  if (undocumented.size > 0)
    throw new Error(`these exports need a doc comment:\n${[...undocumented].join('\n')}`)
  return sections.join('\n')
}
