/**
 * The API reference, from the entry points' declarations, their doc comments and the examples in
 * api-examples/. An export, a method or an option without a comment is an error.
 */
import { readdirSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import ts from 'typescript'
import { everyday } from '../src/cli/ranks.ts'
import {
  eitherOf,
  exportedNames,
  fieldsOf,
  parse,
  resolve,
  signaturesOf,
  type Field,
} from './api-declarations.ts'
import { entryPoints as entryPointsOf } from './entry-points.mjs'
import {
  anchorOf,
  code,
  describeMember,
  memberRows,
  memberTable,
  paragraphsOf,
  stringsOf,
  table,
  typeOf,
  type Homes,
  type MemberRow,
} from './api-markdown.ts'
import { optionGroups, optionReference, type Group } from './option-reference.ts'

type Entry = readonly [name: string, node: ts.Node]
type Sections = Record<string, readonly Entry[]>

/** What the entries of one page share. */
interface Page {
  readonly file: string
  readonly groups: readonly Group[]
  readonly homes: Homes
  /** The call under which the page has first described a field. */
  readonly described: Map<ts.Node, string>
}

const root = join(import.meta.dirname, '..')

/** The objects whose methods are calls of the reference. */
const objects = ['Hookledger', 'Inline', 'Billing', 'Orders', 'SimulatedStripe']

/** Arguments that a caller passes on and does not write, so that their fields are of no use. */
const opaque =
  /^(?:Hookledger|AppTransaction|TransactionClient|StripeDouble|WebhookSender|Source|Money|DataSourceLike|HttpWorld|InvoiceLike|PaymentLike|SourceSettings)\b/

const isType = (node: ts.Node): boolean =>
  ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node)

const includesAll = (fields: readonly Field[], wanted: readonly Field[]): boolean =>
  wanted.length > 0 && wanted.every(({ node }) => fields.some((field) => field.node === node))

const describe = ([, node]: Entry): string => paragraphsOf(node).join('\n\n')

/** The body of each method in api-examples/, by its name. `npm run check:types` compiles them. */
function readExamples(): Map<string, string> {
  const folder = join(import.meta.dirname, 'api-examples')
  const methods = readdirSync(folder).flatMap((file) => {
    const { initializer } = resolve(parse(join(folder, file)), 'examples') as ts.VariableDeclaration
    return (initializer as ts.ObjectLiteralExpression).properties.filter(ts.isMethodDeclaration)
  })
  return new Map(
    methods.map(({ name, body }) => [
      name.getText().replaceAll("'", ''),
      body!.getText().slice(1, -1).replace(/^ {4}/gm, '').trim(),
    ]),
  )
}

const examples = readExamples()

/** Required fields come first. Five or more optional ones that an earlier call has described share a row. */
function fieldRows(
  call: string,
  fields: readonly Field[],
  prefix: string,
  { described, homes }: Page,
): MemberRow[] {
  for (const { node } of fields) if (!described.has(node)) described.set(node, call)
  const sorted = fields.toSorted((a, b) => Number(a.isOptional) - Number(b.isOptional))
  return sorted.flatMap((field): MemberRow[] => {
    const first = described.get(field.node)!
    const shared = sorted.filter((each) => each.isOptional && described.get(each.node) === first)
    if (first === call || shared.length < 5 || !field.isOptional)
      return memberRows(field, prefix, homes)
    const names = shared.map(({ name }) => code(`${prefix}${name}?`)).join(', ')
    return field === shared[0]
      ? [[names, '', '', `As for [${code(first)}](#${anchorOf(first)}).`]]
      : []
  })
}

/** The result's type, with its fields if it is a promise of a named object. */
function resultOf({ type }: ts.SignatureDeclaration, homes: Homes): string {
  const promised = /^Promise<\w/.test(type?.getText() ?? '')
    ? (type as ts.TypeReferenceNode).typeArguments?.[0]
    : undefined
  const names = fieldsOf(promised).map(({ name, isOptional }) =>
    code(isOptional ? `${name}?` : name),
  )
  return typeOf(type, homes) + (names.length === 0 ? '' : `, with ${names.join(', ')}`)
}

/** The types of each parameter in all overloads, and their fields. */
function parametersOf(node: ts.Node): { types: ts.TypeNode[]; fields: Field[] }[] {
  const signatures = signaturesOf(node)
  return (signatures[0]?.parameters ?? []).map((parameter, index) => {
    const types = signatures.flatMap((each) => each.parameters[index]?.type ?? [])
    return { types, fields: opaque.test(parameter.type?.getText() ?? '') ? [] : eitherOf(types) }
  })
}

function callSection(entry: Entry, page: Page): string {
  const [name, node] = entry
  const signatures = signaturesOf(node)
  const { parameters } = signatures[0]!
  const labels = parameters.map((each) => {
    const label = ts.isIdentifier(each.name) ? each.name.text : 'options'
    return `${each.dotDotDotToken ? '...' : ''}${label}${(each.questionToken ?? each.initializer) ? '?' : ''}`
  })
  const rows = parametersOf(node).flatMap(({ types, fields }, index): MemberRow[] => {
    const label = labels[index]!
    const group = page.groups.find((each) => includesAll(each.fields, fields))
    if (group !== undefined)
      return [
        [code(label), code(group.name), '', `See [the configuration reference](${group.link}).`],
      ]
    const prefix = parameters.length === 1 ? '' : `${label.replace('?', '')}.`
    if (fields.length > 0) return fieldRows(name, fields, prefix, page)
    const { initializer } = parameters[index]!
    const type = [...new Set(types.map((each) => typeOf(each, page.homes)))].join(' or ')
    return [[code(label), type, initializer ? code(initializer.getText()) : '', '']]
  })
  const result = [...new Set(signatures.map((each) => resultOf(each, page.homes)))].join(' or ')
  const example = examples.get(name)
  return [
    `\n### ${name}\n\n${describe(entry)}\n`,
    example === undefined ? '' : `\n\`\`\`ts\n${example}\n\`\`\`\n`,
    `\n${code(`${name}(${labels.join(', ')})`)}${result && ` returns ${result}`}.\n`,
    memberTable(rows),
  ].join('')
}

/** The simulator inherits a method for each export of a module, which its declaration does not show. */
function memberNames([name, node]: Entry): readonly string[] {
  const own = fieldsOf(node).map((each) => each.name)
  if (name !== 'StripeVerbs' && name !== 'StripeDouble') return own
  const list = parse(join(dirname(node.getSourceFile().fileName), 'verb-list.ts'))
  return [...own, ...exportedNames(list)]
}

const hasMembers = ([name]: Entry): boolean => !objects.includes(name) && name !== 'AppTransaction'

function row(entry: Entry, { homes }: Page): string[] {
  const [name, node] = entry
  const fields = hasMembers(entry) ? memberNames(entry) : []
  const home = homes.get(name)
  const strings = stringsOf(node)
  const members = home
    ? ` See [its members](${home}).`
    : fields.length > 0
      ? ` Members: ${fields.map(code).join(', ')}.`
      : strings
        ? ` It is ${strings}.`
        : ''
  // A group of options has its whole comment beside its table.
  const [summary = ''] = paragraphsOf(node)
  const comment = home?.startsWith('configuration.md') ? summary : describe(entry)
  return [code(ts.isClassDeclaration(node) ? `class ${name}` : name), comment + members]
}

/** A type that extends a group of options links to it for the members that they share. */
function typeSection(entry: Entry, { groups, homes }: Page): string {
  const [name, node] = entry
  const fields = fieldsOf(node)
  const isIn = (group: Group | undefined, field: Field): boolean =>
    includesAll(group?.fields ?? [], [field])
  const group = groups.find((each) => fields.filter((field) => isIn(each, field)).length >= 5)
  const rows = fields.flatMap((field) => (isIn(group, field) ? [] : memberRows(field, '', homes)))
  const rest = group
    ? `\nIts other members are those of [${code(group.name)}](${group.link}).\n`
    : ''
  return `\n#### ${typeTitle(name)}\n\n${describe(entry)}\n${memberTable(rows)}${rest}`
}

/** `Money` would have the anchor of the function `money`. */
const typeTitle = (name: string): string =>
  everyday.some((other) => other !== name && anchorOf(other) === anchorOf(name))
    ? `The type ${name}`
    : name

function section(title: string, entries: readonly Entry[], page: Page): string {
  const types = entries.filter(([, node]) => isType(node))
  const tabled = types.filter(
    ([name]) => page.homes.get(name) === `${page.file}#${anchorOf(typeTitle(name))}`,
  )
  const values = entries.filter((each) => !types.includes(each))
  const calls = values.filter(([, node]) => signaturesOf(node).length > 0)
  const rows = (all: readonly Entry[], except: readonly Entry[]): string[][] =>
    all.filter((each) => !except.includes(each)).map((each) => row(each, page))
  return [
    `## ${title}\n`,
    table(['Value', 'Description'], rows(values, calls)),
    ...calls.map((each) => callSection(each, page)),
    types.length === 0 ? '' : `\n### Types of ${title}\n`,
    table(['Type', 'Description'], rows(types, tabled)),
    ...tabled.map((each) => typeSection(each, page)),
  ].join('')
}

function exportsOf(file: string): Entry[] {
  const source = parse(join(root, file))
  return [...new Set(exportedNames(source))]
    .sort((a, b) => a.localeCompare(b, 'en'))
    .map((name) => {
      const node = resolve(source, name)
      if (node === undefined) throw new Error(`the declaration of ${name} in ${file} was not found`)
      return [name, node]
    })
}

function pageText(sections: Sections, isEveryday: boolean, page: Page): string {
  return Object.entries(sections)
    .flatMap(([title, all]) => {
      const entries = all.filter(([name]) => everyday.includes(name) === isEveryday)
      return entries.length === 0 ? [] : section(title, entries, page)
    })
    .join('\n')
}

/** Every export and every member of the main objects, by page and section. */
export function publicSurface(): Record<string, Sections> {
  const entryPoints: Record<string, Entry[]> = {}
  for (const { name, source } of entryPointsOf(root)) entryPoints[name] = exportsOf(source)
  const exported = new Map(Object.values(entryPoints).flat())
  const members = (owner: string, type: ts.Node | undefined): Entry[] =>
    fieldsOf(type).map(({ name, node }) => [`${owner}.${name}`, node])
  const hookledger = exported.get('Hookledger')
  const outbox = fieldsOf(hookledger).find(({ name }) => name === 'outbox')?.node.type
  const { 'hookledger/testing': testing = [], ...core } = entryPoints
  const elsewhere = new Map([...core['hookledger']!, ...core['hookledger/providers']!])
  return {
    'api.md': {
      'The Hookledger object': [
        ...members('hookledger', hookledger),
        ...members('hookledger.outbox', outbox),
      ],
      ...core,
      // Its other exports are those of other entries.
      'hookledger/inline': [
        ...core['hookledger/inline']!.filter(([name]) => !elsewhere.has(name)),
        ...members('webhooks', exported.get('Inline')),
      ],
    },
    'api-orders.md': { 'The Orders object': members('orders', exported.get('Orders')) },
    'api-billing.md': { 'The Billing object': members('billing', exported.get('Billing')) },
    'api-testing.md': {
      'The SimulatedStripe object': members('simulated', exported.get('SimulatedStripe')),
      'hookledger/testing': testing,
    },
  }
}

/**
 * The members of an everyday type are described once: with their group of options, under the first call that
 * takes them all, or else under the type's own heading.
 */
function homesOf(surface: Record<string, Sections>, groups: readonly Group[]): Homes {
  const entries = Object.entries(surface).flatMap(([file, sections]) =>
    Object.values(sections)
      .flat()
      .filter(([name]) => everyday.includes(name))
      .map((entry) => ({ file, entry })),
  )
  const calls = entries.flatMap(({ file, entry: [name, node] }) =>
    (isType(node) ? [] : parametersOf(node)).map(({ fields }) => ({
      link: `${file}#${anchorOf(name)}`,
      fields,
    })),
  )
  // The smallest is the one that is meant for the type, as `billing.resume` is for `ResumeRequest`.
  const places = [...groups, ...calls.toSorted((a, b) => a.fields.length - b.fields.length)]
  const homes = new Map(groups.map(({ name, link }) => [name, link]))
  for (const { file, entry } of entries) {
    const [name, node] = entry
    const fields = hasMembers(entry) ? fieldsOf(node) : []
    if (fields.length === 0 || homes.has(name)) continue
    const place = places.find((each) => includesAll(each.fields, fields))
    homes.set(name, place?.link ?? `${file}#${anchorOf(typeTitle(name))}`)
  }
  return homes
}

/** The exports, and the options of each group and of each everyday type, that have no doc comment. */
export function undocumented(exported: ReadonlyMap<string, ts.Node>): string[] {
  const optionTypes = [...exported].filter(
    ([name]) => everyday.includes(name) && name.endsWith('Options'),
  )
  const options = [
    ...optionGroups(exported),
    ...optionTypes.map(([name, node]) => ({ name, fields: fieldsOf(node) })),
  ].flatMap(({ name, fields }) =>
    fields.map((field): Entry => [`${name}.${field.name}`, field.node]),
  )
  return [...new Map([...exported, ...options])]
    .filter(([, node]) => describeMember(node).comment === '')
    .map(([name, node]) => `${name} in ${relative(root, node.getSourceFile().fileName)}`)
}

/** The generated part of each page, by file name. @throws Error that lists what has no doc comment */
export function apiReference(): Record<string, string> {
  const surface = publicSurface()
  const all = Object.fromEntries(
    Object.values(surface).flatMap((sections) => Object.entries(sections)),
  )
  const exported = new Map(Object.values(all).flat())
  const missing = undocumented(exported)
  if (missing.length > 0) throw new Error(`these need a doc comment:\n${missing.join('\n')}`)
  const groups = optionGroups(exported)
  const homes = homesOf(surface, groups)
  const pages: Record<string, string> = { 'configuration.md': optionReference(groups, homes) }
  for (const [file, sections] of Object.entries({ ...surface, 'api-advanced.md': all }))
    pages[file] = pageText(sections, sections !== all, {
      file,
      groups,
      homes,
      described: new Map(),
    })
  return pages
}
