/** One source for many merchants, each with secrets of its own in the app's database. */
import { isPermanent } from '../../../base/core/errors.ts'
import { nearest } from '../../../base/core/nearest.ts'
import { withoutWarnings } from '../../../base/core/unknown-options.ts'
import { VerificationFailure } from '../../../engine/inbox/source.ts'
import type { Environment } from '../../../base/core/environment.ts'
import { withDeferredProblem } from '../source/deferred-problem.ts'
import { parseJson, unknownShape } from '../source/define-source.ts'
import type { NamedEvent, Source } from '../source/provider.ts'
import { invalid } from '../source/source-options.ts'
import { merchantPayments } from './merchant-payments.ts'
import { merchantRecords } from './merchant-records.ts'
import { isMerchantId, Merchants, type LookupFailed } from './merchants.ts'

/** Options of `perAccount()`. */
export interface PerAccountOptions<Options> {
  /**
   * The options of this merchant's source, or null if there is no such merchant. The id comes from the URL, before
   * the signature is checked. Match it exactly: `007` must not find the merchant `7`.
   *
   * It has four seconds. If it fails or returns invalid options, the response is 503, counted as
   * `lookup_failed`, and only the error's class is logged. An unknown or malformed id gets the same
   * response as a wrong signature, and is counted as `unknown_account`. If you encrypt the keys,
   * decrypt them here. They stay in memory.
   */
  readonly find: (id: string) => Promise<Options | null | undefined> | Options | null | undefined
  /**
   * The ids of the merchants to reconcile. Without it, a webhook that never arrives is not
   * recovered.
   *
   * Each account has its own checkpoints, so one that a run skips loses nothing, and `status` shows
   * only the newest of each kind. A new merchant is read from `reconcile.deepMs` earlier. An
   * account that takes over half a second is overtaken by the next. A missing or unusable response
   * makes the run incomplete.
   *
   * Above 50 merchants, a scheduled run reads only some, so that each is read within a day.
   */
  readonly list?: (() => Promise<readonly string[]> | readonly string[]) | undefined
  /**
   * How long a result of `find` is reused, from 0 to 60,000. Default: 30,000.
   *
   * A merchant who has left, or an old secret, is accepted for this long. A new merchant or secret
   * is accepted within two seconds. A process caches 10,000 merchants and 1,000 unknown ids, and
   * runs at most 1,000 lookups of ids that it does not know. On Cloudflare Workers, `find` runs for
   * every request.
   */
  readonly cacheMs?: number | undefined
}

/** A source's event bodies, by event type. */
export type EventsIn<S> = S extends Source<string, infer Events> ? Events : never

/**
 * A source whose secrets and keys differ by merchant. Each merchant's webhooks go to `/webhooks/SOURCE/ID`, and
 * `event.source.account` is that id. An invalid option is reported at startup.
 *
 * An id has 1 to 100 letters, digits, `_`, `.`, `~` or `-`, and starts with one of the first three.
 * One fixed id serves an app whose only key is edited in its admin pages. With `orders`, a
 * merchant's payments become dead letters if another source allows an account with the same id.
 * Rate limits apply to each merchant separately.
 *
 * For options that all merchants share, wrap the first argument, as in
 * `(options) => stripe({ ...options, apiVersion })`. That function is also called once with made-up
 * secrets, to learn what the sources have in common.
 *
 * An event's `source.provider` includes the source's name, as in `stripe@shops`. A merchant's key of
 * the other environment is refused. `hookledger start`, `dev` and `createWorker` serve the merchants'
 * URLs by themselves.
 *
 * In `dev`, a merchant's events go to the built-in receiver with its own secret, even with
 * `--forward-to`. `hookledger send --account ID` sends an event as a merchant, and a drill pays as the
 * account of the row that `drill.order` inserts. In a test, `simulated.merchant(id)` returns what
 * `find` should, and `simulated.double.forAccount(id)` acts as a connected account.
 *
 * @example perAccount(stripe, { find: (id) => keysOf(id), list: () => merchantIds() })
 */
export function perAccount<Options extends object, S extends Source>(
  make: (options: Options) => S,
  options: PerAccountOptions<NoInfer<Options>>,
): Source<string, EventsIn<S>> {
  return withDeferredProblem<Source<string, never>>('per-account', () => {
    checkOptions(make, options)
    const setup = { make: make as unknown as Setup['make'], options }
    const { provider, standIn, misspelled, sends } = templateOf(setup, 'test')
    return Object.freeze({
      ...shell(provider),
      standIn,
      misspelled,
      sends,
      configure: (name: string, environment: Environment, use = { hasOrders: false }) =>
        configured(setup, name, environment, use),
    })
  })
}

interface Setup {
  readonly make: (options: object) => Source
  readonly options: PerAccountOptions<unknown>
}

function checkOptions(make: unknown, options: PerAccountOptions<unknown> | undefined): void {
  const maker = 'perAccount()'
  if (typeof make !== 'function')
    throw invalid(maker, 'the first argument', 'must be a function such as stripe, not its result')
  const known = ['find', 'list', 'cacheMs']
  for (const key of Object.keys(options ?? {}))
    if (!known.includes(key))
      throw invalid(maker, key, `is unknown: use ${nearest(key, known) ?? known.join(', ')}`)
  const { find, list = find, cacheMs = 0 } = options ?? {}
  for (const [name, value] of Object.entries({ find, list }))
    if (typeof value !== 'function') throw invalid(maker, name, 'must be a function')
  if (!Number.isInteger(cacheMs) || cacheMs < 0 || cacheMs > 60_000)
    throw invalid(maker, 'cacheMs', 'must be a whole number from 0 to 60000')
}

/** It has no account of its own, and accepts nothing by itself. */
function shell(provider: string): Source<string, never> {
  return {
    provider,
    account: '*',
    environment: undefined,
    allowsAccount: isMerchantId,
    verify: () => ({ ok: false, reason: 'mismatch' }),
    name: () => [],
  }
}

/** The schema's environment is forced on each merchant, so that a test key cannot pay a live order. */
function build({ make }: Setup, environment: Environment, options: object): Source {
  const source = make({ ...options, environment })
  return source.apiIn ? { ...source, ...source.apiIn(environment) } : source
}

/** A source with made-up secrets, for what all merchants have in common. It never verifies or sends anything. */
function templateOf(setup: Setup, environment: Environment): Source {
  const secrets = ['0'.repeat(64)]
  const apiKey = `${environment}_template:0`
  try {
    return withoutWarnings(() =>
      build(setup, environment, { signingSecrets: secrets, secrets, apiKey }),
    )
  } catch {
    const problem = 'must return a source even if it gets only signingSecrets and apiKey'
    throw invalid('perAccount()', 'the first argument', problem)
  }
}

type Use = Parameters<NonNullable<Source['unsafe']>>[0]

/** The start cannot see a merchant's options, so unsafe ones count as invalid when they are found. */
function refusingUnsafe(source: Source, use: Use): Source {
  const why = source.problem ? undefined : source.unsafe?.(use)
  return why === undefined
    ? source
    : { ...source, problem: invalid('perAccount()', 'the result of find', why) }
}

function configured(setup: Setup, name: string, environment: Environment, use: Use): Source {
  const { find, list, cacheMs = 30_000 } = setup.options
  const template = templateOf(setup, environment)
  const merchants = new Merchants(
    find,
    (options) => checkingPayee(template, refusingUnsafe(build(setup, environment, options), use)),
    cacheMs,
  )
  const { sends, misspelled, isThin, requestKey, invalidSignatureStatus, standIn, payments } =
    template
  const unusable = template.problem ? unknownShape : template.unusable
  return Object.freeze<Source>({
    // The name is part of the namespace, so a merchant's id never meets the account of another source.
    ...shell(`${template.provider}@${name}`),
    ...{ sends, misspelled, isThin, requestKey, invalidSignatureStatus, standIn },
    warning: () => (list ? undefined : 'a webhook that never arrives is not recovered: set list'),
    // Merchants choose their own API versions, so only a version that `make` sets is expected.
    otherVersion: (body) => template.otherVersion?.(body, true) ?? null,
    unusable: (type) => (type === otherPayee ? otherPayeeReason : unusable?.(type)),
    payments: payments && merchantPayments(payments, merchants, list !== undefined),
    records: list && merchantRecords(template.records, merchants, { list, environment }),
    async forAccount(id, age) {
      const source = await merchants.get(id, age).catch((error: LookupFailed) => {
        throw new VerificationFailure('lookup_failed', error.message)
      })
      if (source?.problem === undefined) return source
      throw new VerificationFailure('lookup_failed', `account ${id}: ${source.problem.message}`)
    },
  })
}

const otherPayee = 'other_payee'
const otherPayeeReason =
  "the payment's payee is not this account's merchantId: correct what find returns and resend the event, or discard it"

/**
 * Workers translate events with the template, because they cannot wait for a lookup. So what depends on a
 * merchant's options, PayPal's check of the payee, happens here. An event that fails it becomes a dead letter.
 */
function checkingPayee(template: Source, source: Source): Source {
  const [shared, own] = [template.payments, source.payments]
  if (!shared || !own || template.provider !== 'paypal') return source
  const checked = <Event extends Pick<NamedEvent, 'eventId' | 'eventType'>>(
    event: Event,
    body: unknown,
  ): Event => {
    const isRefusedBy = (payments: typeof own): boolean => {
      try {
        payments.read(body as never)
        return false
      } catch (error) {
        return isPermanent(error)
      }
    }
    return own.types.includes(event.eventType) && isRefusedBy(own) && !isRefusedBy(shared)
      ? { ...event, eventId: `${otherPayee}:${event.eventId}`, eventType: otherPayee }
      : event
  }
  const { records } = source
  return {
    ...source,
    name: (request) =>
      source.name(request).map((event) => checked(event, parseJson(request.rawBody))),
    records: records && {
      ...records,
      eventsOf: (record) => records.eventsOf(record).map((event) => checked(event, event.body)),
    },
  }
}
