/**
 * Checks of what a person writes into a source's options. Each failure is one line that names the
 * function and the option, says what to do, and shows nothing of a secret.
 */
import { warnUnknown } from '../../../base/core/unknown-options.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import type { Payments } from '../../../orders/rules/options/payments.ts'
import type { Environment } from '../../../base/core/environment.ts'
import type { Records } from '../../../engine/workflow/provider-reads/records.ts'
import { defaultToleranceSeconds } from './signature.ts'

/** Options that every source takes. */
export interface SourceOptions {
  /**
   * The provider's account id, such as `acct_…`. It is part of each event's identity, so a change opens
   * `account_changed`. Before you rename a source, set this to its former name, or its handlers run again for
   * recent events. Default: the source's name.
   *
   * Never set it to a connected seller's id, because that seller then counts as your own account, and
   * correcting it can open `paid_here` for your own sales. If a second source takes over a former account,
   * add its endpoint only after a worker has run with that configuration.
   *
   * After a rename without this option, declined sales stay declined until you confirm them. Billing's queued
   * events, and a refund that overtakes its sale through another source, can then wait for the next deep run.
   * Billing's actions, `billing sync` and customer links stay with the former name, so an action on an earlier
   * order is refused.
   *
   * Before any rename, decide about the paid buyers whom your code has skipped. Their sales cannot be offered
   * again under the new name if they are over 30 days old.
   */
  readonly account?: string | undefined
  /** The environment to which the endpoint belongs. Default: the schema's. */
  readonly environment?: Environment | undefined
  /** How far a signed timestamp may differ from this machine's clock, from 1 to 86400. Default: 300. */
  readonly toleranceSeconds?: number | undefined
  /** Translates the provider's payments for `orders`. It replaces the source's own translation. */
  readonly payments?: Payments | undefined
  /** The provider's records, from `customRecords`, for reconciliation. They replace the source's own. */
  readonly records?: (Records & { readonly problem?: HookledgerError | undefined }) | undefined
}

/** The common options, checked. */
export interface ResolvedSourceOptions {
  readonly account: string | undefined
  readonly environment: Environment | undefined
  readonly toleranceSeconds: number
}

/** The longest tolerance accepted, in seconds: past a day it is a mistake of unit. */
const longestToleranceSeconds = 86_400

/** @throws HookledgerError HKL_CONFIG_INVALID when a common option is not usable. */
export function resolveSourceOptions(maker: string, options: SourceOptions): ResolvedSourceOptions {
  const { account, environment, toleranceSeconds = defaultToleranceSeconds } = options
  if (account !== undefined) requireAccount(maker, 'account', account)
  if (environment !== undefined && environment !== 'live' && environment !== 'test') {
    throw invalid(maker, 'environment', "must be 'live' or 'test'")
  }
  const usable =
    Number.isInteger(toleranceSeconds) &&
    toleranceSeconds >= 1 &&
    toleranceSeconds <= longestToleranceSeconds
  if (!usable) {
    throw invalid(
      maker,
      'toleranceSeconds',
      `must be a whole number of seconds from 1 to ${longestToleranceSeconds}; the age check cannot be switched off`,
    )
  }
  const { payments, records } = options
  if (records?.problem) throw records.problem
  if (records && typeof records.eventsOf !== 'function')
    throw invalid(maker, 'records', 'must be the result of customRecords(…)')
  if (payments) checkPayments(maker, payments)
  return { account, environment, toleranceSeconds }
}

/**
 * The members of a source that come straight from its options. A source with a problem keeps them, because
 * the first `migrate` often runs before there is a signing secret, and it fixes the environment.
 */
export function givenMembers(
  options: SourceOptions & { readonly apiKey?: unknown } = {},
): Pick<SourceOptions, 'payments' | 'records' | 'environment'> &
  Partial<Record<'hasLiveKey' | 'hasTestKey' | 'hasEmptyKey', true>> {
  const { payments, records, environment, apiKey } = options
  const key = typeof apiKey === 'string' ? apiKey.trim() : ''
  const mode = /^(?:[a-z]+_(?:org_)?)??(live|test|sdbx)_/.exec(key)?.[1]
  return {
    ...(payments && { payments }),
    ...(records && { records }),
    ...((environment === 'live' || environment === 'test') && { environment }),
    ...(mode && (mode === 'live' ? { hasLiveKey: true } : { hasTestKey: true })),
    ...('apiKey' in options && key === '' && { hasEmptyKey: true }),
  }
}

function checkPayments(maker: string, payments: Payments): void {
  warnUnknown('payments', payments, [
    'types',
    'optionalTypes',
    'writePermissions',
    'read',
    'fetch',
    'saleTypes',
    'saleOf',
    'sale',
    'returns',
    'list',
    'endpoints',
    'refund',
    'operationOf',
    'capture',
    'cancel',
    'apiForTakings',
  ])
  const { types, read, fetch, list } = payments
  if (!Array.isArray(types) || types.length === 0 || types.some((type) => typeof type !== 'string'))
    throw invalid(maker, 'payments.types', 'must be an array of event types')
  if (list && !fetch)
    throw invalid(maker, 'payments.list', 'needs payments.fetch, which verifies each difference')
  const functions = { read, ...(fetch && { fetch }), ...(list && { list }) }
  for (const [name, value] of Object.entries(functions))
    if (typeof value !== 'function') throw invalid(maker, `payments.${name}`, 'must be a function')
  for (const kind of ['refund', 'capture', 'cancel'] as const) {
    const given = payments[kind]
    if (given && (typeof given !== 'object' || typeof given.call !== 'function'))
      throw invalid(maker, `payments.${kind}.call`, 'must be a function')
  }
}

/** @throws HookledgerError HKL_CONFIG_INVALID unless the value can be an account's id. */
export function requireAccount(maker: string, option: string, value: unknown): string {
  if (typeof value === 'string' && /^[^\s\0]{1,255}$/.test(value)) return value
  throw invalid(
    maker,
    option,
    'must be an account id: text of at most 255 characters, no whitespace',
  )
}

/**
 * The secrets as given, each a text without whitespace.
 *
 * @throws HookledgerError HKL_CONFIG_SECRET for none at all, or one that is unset or has whitespace
 * (a line end that came along with a copied secret makes every delivery a mismatch).
 */
export function requireSecrets(maker: string, option: string, secrets: unknown): readonly string[] {
  if (!Array.isArray(secrets) || secrets.length === 0) {
    throw badSecret(maker, option, 'must be an array with at least one signing secret')
  }
  return secrets.map((secret: unknown, index) =>
    requireSecret(maker, `${option}[${index}]`, secret),
  )
}

/** @throws HookledgerError HKL_CONFIG_SECRET unless the value is a text without whitespace. */
export function requireSecret(maker: string, option: string, secret: unknown): string {
  if (secret === undefined || secret === null || secret === '') {
    throw badSecret(maker, option, 'is not set; check its environment variable')
  }
  if (typeof secret !== 'string') throw badSecret(maker, option, 'must be a string')
  if (/[\s\0]/.test(secret)) {
    throw badSecret(maker, option, 'contains whitespace; copy the secret again without it')
  }
  return secret
}

/** The error for a secret that cannot be used. */
export function badSecret(maker: string, option: string, problem: string): HookledgerError {
  return new HookledgerError('HKL_CONFIG_SECRET', `${maker}: ${option} ${problem}`)
}

/** The error for any other option. */
export function invalid(maker: string, option: string, problem: string): HookledgerError {
  return new HookledgerError('HKL_CONFIG_INVALID', `${maker}: ${option} ${problem}`)
}

/** The names in {@link SourceOptions}. */
export const sourceOptions = [
  'account',
  'environment',
  'toleranceSeconds',
  'payments',
  'records',
] as const
/** Those of a source with `signingSecrets`. */
export const signedOptions: readonly ['signingSecrets', ...typeof sourceOptions] = [
  'signingSecrets',
  ...sourceOptions,
]
/** Those that a source adds if it calls its provider's API. */
export const apiOptions = ['apiKey', 'apiBase', 'callsPerMinute'] as const
