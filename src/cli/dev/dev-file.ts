/**
 * `dev.json`: where a running `dev` can be found. Written whole before it says that it is ready, and
 * removed when it ends; one that a killed process left behind is told by its process id.
 */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { writeFileDurably } from '../../testing/postgres/durable-file.ts'
import { isRunning, readProcess } from '../../testing/postgres/process-table.ts'
import type { Source } from '../../providers/shared/source/provider.ts'
import type { Environment } from '../environment.ts'

/** What the file says. `databaseUrl` is the owner's and holds a password. */
export interface DevFile {
  /** Where webhooks are received. */
  readonly url: string
  readonly databaseUrl: string
  /** The process to signal. */
  readonly pid: number
  /** The API of the simulated provider. */
  readonly providerUrl: string
  /** Where the demo shop's emails go. */
  readonly emailUrl: string
  /** HOOKLEDGER_SCHEMA, if it is set. */
  readonly schema?: string | undefined
  /** Present if the configuration uses `createInline`. */
  readonly isInline?: true
}

/** A line of what `dev` prints. The app's own process is not watched, although it gets `dev.env`. */
export const watchingLine =
  "  watching    for writes outside the transaction, only in dev's own processes and not in your app"

/** The signing secret where STRIPE_WEBHOOK_SECRET is absent: known to everybody, for development only. */
export const developmentSecret = 'whsec_development_only_0123456789'

/** The API key if STRIPE_API_KEY is not set. Only the simulated Stripe accepts it. */
export const developmentKey = 'sk_test_development_only'

/** What the shop of `init --checkout` derives its links from, if DOWNLOAD_SECRET is not set. */
const developmentDownloadSecret = 'development_only_0123456789'

/** Points the Resend clients that are created from now on at `dev`, and returns the variables that a shop needs. */
export function provideEmails(
  environment: Environment,
  providerUrl: string,
): Record<string, string> {
  const variables = { RESEND_BASE_URL: providerUrl, RESEND_API_KEY: 're_development_only' }
  environment.provide({ ...variables, DOWNLOAD_SECRET: developmentDownloadSecret })
  const isOwn = environment.value('DOWNLOAD_SECRET') !== developmentDownloadSecret
  return isOwn ? variables : { ...variables, DOWNLOAD_SECRET: developmentDownloadSecret }
}

/** The secret of `init --hmac`, for an app that has such a source and no secret of its own. */
export function hmacVariables(
  environment: Environment,
  sources: Readonly<Record<string, Source>>,
): Record<string, string> {
  const isUsed = Object.values(sources).some(({ provider }) => provider === 'hmac')
  const isOwn = environment.value('HMAC_WEBHOOK_SECRET') !== developmentSecret
  return isUsed && !isOwn ? { HMAC_WEBHOOK_SECRET: developmentSecret } : {}
}

/** Writes `dev.env`, the variables for an app that runs beside `dev`. Returns its path. */
export function writeDevEnv(dataDir: string, variables: Readonly<Record<string, string>>): string {
  const path = join(dataDir, 'dev.env')
  const lines = Object.entries(variables).map(
    ([name, value]) => `${name}='${value.replaceAll("'", '%27')}'\n`,
  )
  writeFileDurably(path, lines.join(''))
  return path
}

/** The simulated Stripe's port in the last run, or 0. Reusing it keeps copies of `dev.env` valid. */
export function lastProviderPort(dataDir: string): number {
  const path = join(dataDir, 'dev.env')
  const text = existsSync(path) ? readFileSync(path, 'utf8') : ''
  return Number(/^STRIPE_API_BASE=.*:(\d+)'$/m.exec(text)?.[1] ?? 0)
}

/** Where the file is. */
export function devFilePath(dataDir: string): string {
  return join(dataDir, 'dev.json')
}

/** Writes the file in one step, readable by its owner only. */
export function writeDevFile(dataDir: string, content: DevFile): void {
  const startedAt = readProcess(content.pid)?.startedAt
  writeFileDurably(devFilePath(dataDir), `${JSON.stringify({ ...content, startedAt }, null, 2)}\n`)
}

/** Removes the file, if it is still this process's. */
export function removeDevFile(dataDir: string): void {
  if (readFile(dataDir)?.pid === process.pid) rmSync(devFilePath(dataDir), { force: true })
}

/** The running `dev` of a data directory; null when there is none. */
export function findRunningDev(dataDir: string): DevFile | null {
  const found = readFile(dataDir)
  // the id may have been given to another program since
  return found !== null && isRunning(found.pid, found.startedAt) ? found : null
}

/** The running `dev` that commands work with. A `DATABASE_URL` must name its database, and so must the schema. */
export function findOwnDev(environment: Environment): DevFile | null {
  const dev = findRunningDev(environment.dataDir)
  const url = environment.value('DATABASE_URL')
  if (dev === null || url === undefined) return dev
  const isSame =
    databaseOf(url) === databaseOf(dev.databaseUrl) &&
    environment.value('HOOKLEDGER_SCHEMA') === dev.schema
  return isSame ? dev : null
}

/** The server and the name of a database, whatever the role and the settings. */
function databaseOf(text: string): string {
  if (!URL.canParse(text)) return text
  const { hostname, port, pathname, username, searchParams: query } = new URL(text)
  const host = (query.get('host') ?? hostname).replace(/^(?:localhost|\[::1\])$/, '127.0.0.1')
  return [host, query.get('port') ?? (port || '5432'), pathname.slice(1) || username].join(' ')
}

/** With when the process started, in the system's own form: an id alone is given out again. */
interface WrittenFile extends DevFile {
  readonly startedAt?: string
}

function readFile(dataDir: string): WrittenFile | null {
  try {
    const content = JSON.parse(readFileSync(devFilePath(dataDir), 'utf8')) as Partial<WrittenFile>
    const texts = [content.url, content.databaseUrl, content.providerUrl, content.emailUrl]
    return texts.every((text) => typeof text === 'string') && Number.isInteger(content.pid)
      ? (content as WrittenFile)
      : null
  } catch {
    return null // not there, or not ours
  }
}
