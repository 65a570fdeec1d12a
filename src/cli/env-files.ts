/**
 * Loads `.env` and `.env.local`. These files often hold production credentials, so commands that work
 * on a development database take nothing from them that leads to a real database or account.
 */
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'dotenv'
import { NotUtf8, utf8Text } from '../library/import/text-file.ts'
import { usageError } from './command.ts'
import { findOwnDev } from './dev/dev-file.ts'
import { Environment } from './environment.ts'

/** Later files win. */
export const envFileNames: readonly string[] = ['.env', '.env.local']

/** In an application's file these describe the application's own server. */
const applicationSettings = /^(?:PORT|HOST|LOG_LEVEL|NODE_\w+)$/
const realServiceName =
  /DATABASE_URL|^POSTGRES_|^DB_|^PG(?:HOST|PORT|USER|PASS|DATABASE|SERVICE|SSL)|^HOOKLEDGER_(?:FENCE_FILE|ENVIRONMENT)$|^STRIPE_API_BASE$/
const realServiceValue = /postgres(?:ql)?:\/\/|prisma:\/\/|[a-z]_live_/i
/** Not every provider marks its live keys, so only a key that is marked as a test key is safe. */
const providerKeyName = /(?:STRIPE|PADDLE|POLAR|LEMON|PAYPAL)\w*_(?:KEY|TOKEN|CLIENT_SECRET)$/
const testKeyValue = /_test_|_sdbx_/

/**
 * Adds the files' variables to `variables`, except those that are already set.
 *
 * @returns a line for the user that shows no values, or null if there is no file
 */
export function loadEnvFiles(
  command: string,
  cwd: string,
  variables: NodeJS.ProcessEnv,
): string | null {
  // Child processes inherit what their parent loaded.
  if (command.startsWith('internal-')) return null
  const files = envFileNames.filter((name) =>
    statSync(join(cwd, name), { throwIfNoEntry: false })?.isFile(),
  )
  if (files.length === 0) return null
  const found: Record<string, string> = {}
  const notes = files.map((name) => {
    try {
      Object.assign(found, readEnvFile(join(cwd, name)))
      return `loaded ${name}`
    } catch (error) {
      // Without this file's values, the command might use another database.
      if (error instanceof NotUtf8) throw usageError(`${name} cannot be read: ${error.message}`)
      return `could not read ${name} (${(error as NodeJS.ErrnoException).code})`
    }
  })
  expandReferences(found, variables)
  const hasDev = (given: NodeJS.ProcessEnv): boolean =>
    findOwnDev(new Environment({ ...given, DATABASE_URL: variables['DATABASE_URL'] }, cwd)) !== null
  if (hasDev(variables)) delete found['HOOKLEDGER_DATA_DIR']
  const isDevelopment =
    ['dev', 'drill', 'rehearse'].includes(command) || hasDev({ ...found, ...variables })

  const ignored: string[] = []
  for (const [name, value] of Object.entries(found)) {
    if (variables[name] !== undefined) continue
    if (applicationSettings.test(name) || (isDevelopment && mayBeReal(name, value)))
      ignored.push(name)
    else variables[name] = value
  }
  const where = isDevelopment ? ' in development' : ''
  const line =
    notes.join(', ') + (ignored.length === 0 ? '' : `; ignored${where}: ${ignored.join(', ')}`)
  const database = ignored.find((name) => /^postgres(?:ql)?:\/\//.test(found[name] ?? ''))
  if (command !== 'dev' || database === undefined || variables['DATABASE_URL']) return line
  return `${line}. To use the database in ${database}, if it is for development, set DATABASE_URL to it in this shell`
}

/** The variables of one file. */
export function readEnvFile(path: string): Record<string, string> {
  return parse(utf8Text(readFileSync(path)))
}

function mayBeReal(name: string, value: string): boolean {
  if (realServiceName.test(name) || realServiceValue.test(value)) return true
  return providerKeyName.test(name) && !testKeyValue.test(value)
}

/**
 * Replaces `${NAME}`, and a value that is just `$NAME`, if that variable exists. Next.js and Prisma
 * expand references. Node and dotenv do not, so any other `$` may be part of a password and stays.
 */
function expandReferences(found: Record<string, string>, variables: NodeJS.ProcessEnv): void {
  const expand = (value: string, seen: readonly string[]): string =>
    value.replace(/\$\{(\w+)\}|^\$(\w+)$/g, (text, braced?: string, bare?: string) => {
      const name = braced ?? bare ?? ''
      if (Object.hasOwn(variables, name)) return variables[name] ?? text
      const inner = written.get(name)
      return inner === undefined || seen.includes(name) ? text : expand(inner, [...seen, name])
    })
  const written = new Map(Object.entries(found))
  for (const [name, value] of written) found[name] = expand(value, [name])
}
