/** Reads the functions and views in SQL text, and works out what a migration must restate. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** A function or view. Names are unique, because the schema has no overloads. */
export interface Definition {
  readonly kind: 'function' | 'view'
  readonly name: string
  /** The comment lines directly above it. Changing them needs no migration. */
  readonly comment: string
  /** The statement, always as `create or replace`. */
  readonly text: string
}

/** Definitions by name. */
export type Definitions = ReadonlyMap<string, Definition>

const token = /--.*|\/\*[^]*?\*\/|'[^']*'|(\$\w*\$)[^]*?\1|;/g
const leadingComments = /^(?:\s*--.*\n)*\s*/
const creation = /^create (?:or replace )?(function|view) \/\* schema \*\/(\w+)/

function statementsOf(sql: string): string[] {
  const ends = [...sql.matchAll(token)].filter(([text]) => text === ';').map((m) => m.index + 1)
  return [...ends, sql.length].map((end, index) => sql.slice(ends[index - 1] ?? 0, end))
}

const codeOf = (statement: string): string => statement.replace(leadingComments, '')

const namesIn = (sql: string): string[] =>
  [...sql.matchAll(/\/\* schema \*\/(\w+)/g)].map(([, name]) => name!)

function definitionOf(statement: string): Definition | undefined {
  const code = codeOf(statement)
  const [, kind, name] = creation.exec(code) ?? []
  if (name === undefined) return undefined
  const above = statement.slice(0, -code.length)
  return {
    kind: kind as Definition['kind'],
    name,
    comment: /(?:--.*\n)*$/.exec(above)?.[0] ?? '',
    text: code.replace(/^create (?:or replace )?/, 'create or replace '),
  }
}

/** The files below a folder that end in `.sql`, by path and in order. */
export function readSqlFiles(folder: string): Map<string, string> {
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  return new Map(
    paths
      .filter((path) => path.endsWith('.sql'))
      .sort()
      .map((path) => [path, readFileSync(join(folder, path), 'utf8')]),
  )
}

/** The definitions in the files of `sql/`, which may hold nothing else. */
export function currentDefinitions(files: ReadonlyMap<string, string>): Definitions {
  const found = new Map<string, Definition>()
  for (const [path, sql] of files)
    for (const statement of statementsOf(sql)) {
      const definition = definitionOf(statement)
      const [firstLine] = codeOf(statement).split('\n')
      if (firstLine === '') continue
      if (definition === undefined)
        throw new Error(`sql/${path} may hold only functions and views, but has: ${firstLine}`)
      if (found.has(definition.name))
        throw new Error(`sql/${path} defines ${definition.name} a second time`)
      found.set(definition.name, definition)
    }
  return found
}

/** The definitions that a database has after these migrations. */
export function migratedDefinitions(migrations: Iterable<string>): Definitions {
  const found = new Map<string, Definition>()
  for (const statement of [...migrations].flatMap(statementsOf)) {
    const definition = definitionOf(statement)
    if (definition !== undefined) found.set(definition.name, definition)
    else if (/^drop (?:function|view) /.test(codeOf(statement)))
      for (const name of namesIn(statement)) found.delete(name)
  }
  return found
}

/** A function's arguments and result, without the values of defaults. `create or replace` would refuse or overload another one. */
function signatureOf({ kind, text }: Definition): string {
  return kind === 'view'
    ? kind
    : text.split(/\slanguage\s/)[0]!.replace(/--.*|(?<=\sdefault)\s[\w-]+|\s/g, '')
}

/** PostgreSQL resolves the names in a view or SQL function at once, but in PL/pgSQL only on use. */
function inDependencyOrder(definitions: Definitions): Definition[] {
  const seen = new Set<string>()
  const withNeeds = (name: string): Definition[] => {
    const definition = definitions.get(name)
    if (definition === undefined || seen.has(name)) return []
    seen.add(name)
    const [resolved] = definition.text.split(/\slanguage plpgsql\s/)
    return [...namesIn(resolved!).flatMap(withNeeds), definition]
  }
  return [...definitions.keys()].flatMap(withNeeds)
}

/**
 * The statements that turn `migrated` into `current`, or an empty string if they are equal.
 *
 * @throws Error if an object was removed or a signature changed, and no migration drops it
 */
export function restatement(migrated: Definitions, current: Definitions): string {
  for (const old of migrated.values()) {
    const now = current.get(old.name)
    if (now !== undefined && signatureOf(now) === signatureOf(old)) continue
    throw new Error(
      `${old.name} ${now === undefined ? 'is missing from sql/' : 'has another signature in sql/'}. ` +
        `If no released version uses it, start the next migration with "drop ${old.kind} /* schema */${old.name};"`,
    )
  }
  const changed = [...current].filter(([name, { text }]) => migrated.get(name)?.text !== text)
  return inDependencyOrder(new Map(changed))
    .map(({ kind, name, comment, text }) =>
      kind === 'function' && !migrated.has(name)
        ? `${comment}${text}\nrevoke execute on function /* schema */${name} from public;\n`
        : `${comment}${text}\n`,
    )
    .join('\n')
}
