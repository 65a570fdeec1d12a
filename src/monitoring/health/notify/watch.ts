/**
 * Records who runs the background work, and raises the alarm when that one cannot. Nothing here fails the call
 * that it watches. The diagnosis itself loads only when a channel is configured and a check is due.
 */
import type { HookledgerOptions } from '../../../library/config/options.ts'
import { areStepsPlanned } from '../../../base/core/failpoints.ts'
import type { Signals } from '../../../base/core/signals.ts'
import type { OutboxParts } from '../../../engine/outbox/outbox.ts'
import { describeDatabaseError, sqlstateOf } from '../../../base/postgres/sqlstate.ts'
import { storable } from '../../../base/postgres/storable-text.ts'
import type { Job } from '../../../base/runtime/jobs.ts'
import { load } from '../../../base/runtime/load.ts'
import { watchesConnect } from '../setup/watches-connect.ts'
import type { NotifyContext } from './changes.ts'
import { newProblemsJob } from './new-problems.ts'
import type * as Diagnosis from './diagnosis.ts'

const diagnosis = (): Promise<typeof Diagnosis> => load(import('./diagnosis.ts'))

export interface WatchParts extends NotifyContext {
  readonly options: HookledgerOptions
  readonly signals: Signals
  readonly isDev: boolean
  outboxParts(): Promise<OutboxParts>
}

/** The last three are rows that only limit how often something happens. */
type Caller =
  | 'worker'
  | 'cron'
  | 'webhook'
  | 'endpoints'
  | 'cron_refused'
  | 'receiver'
  | 'heartbeat_url'

interface Call {
  readonly result?: string | null
  readonly isCompleted?: boolean
  readonly cannotStart?: boolean
  readonly seconds?: number
}

/** A little under a minute, because a scheduler that calls every minute is not punctual. */
const minuteSeconds = 55
const checkSeconds = 300
const hourSeconds = 3600
/** A call that takes longer is recorded before it ends, because the platform may end it first. */
const slowMs = 5000
const unfinished = 'it did not finish: keep budgetMs below the time limit of the platform'

/** Until these have run, their errors are those of the previous process, and a deploy may have fixed them. */
function dueRetriesSql(s: string): string {
  return `exists (select from ${s}inbox_delayed where due_at <= now()
    union all select from ${s}inbox_ready where attempts > 0
    union all select from ${s}fetches where last_error is not null and (due_at <= now() or leased_until > now())
    union all select from ${s}outbox_operations where last_error is not null and next_attempt_at <= now()
    union all select from ${s}outbox_operations where last_error is not null and state = 'sending')`
}

export class Watch {
  readonly #parts: WatchParts
  /** The scheduled calls and the webhooks that this process is working on. They decide what `jobs` returns. */
  readonly #active = { cron: 0, webhook: 0 }
  /** What the conditions of the jobs have found out, without a round trip of their own. */
  readonly #seen = { isCronRecorded: false, isCheckDue: false }
  readonly #triedAt = new Map<string, number>()
  #startFailure: { readonly error: unknown } | undefined
  #isCheckBroken = false
  /** Since when no scheduled call could be recorded. */
  #failingSince: number | undefined
  /** The timer of a call that hangs must not open a connection after `stop`. */
  readonly #slowTimers = new Set<NodeJS.Timeout>()
  #timer: NodeJS.Timeout | undefined
  #guard: NodeJS.Timeout | undefined
  #checking: Promise<void> | undefined

  constructor(parts: WatchParts) {
    this.#parts = parts
  }

  get #hasChannels(): boolean {
    return Object.keys(this.#parts.config.notifications.channels).length > 0
  }

  /** The jobs that a worker or an invocation adds to the shared ones. */
  jobs(of: 'worker' | 'invocation'): Job[] {
    const isWorker = of === 'worker'
    const isCron = !isWorker && this.#active.cron > 0
    const recent = (caller: Caller, seconds: number): string =>
      `exists (select from ${this.#parts.database().schema}invocations
        where caller = '${caller}' and result is null and called_at > now() - interval '${seconds} seconds')`
    const note = (what: 'isCronRecorded' | 'isCheckDue') => async () => !(this.#seen[what] = true)
    const periodic = { phase: 'periodic', condition: 'true' } as const
    return [
      (isWorker || isCron) &&
        !this.#parts.isDev &&
        watchesConnect(this.#parts.config) && {
          ...periodic,
          name: 'endpoints',
          condition: `not ${recent('endpoints', hourSeconds)}`,
          turn: () => this.#checkEndpoints(),
        },
      this.#parts.signals.has('findings.opened') &&
        newProblemsJob(this.#parts.database(), this.#parts.signals),
      this.#hasChannels && {
        ...periodic,
        name: 'notifications',
        startsAfter: dueRetriesSql(this.#parts.database().schema),
        turn: () => this.#notify(isWorker || isCron),
      },
      isWorker && {
        ...periodic,
        name: 'report',
        turn: async () => (
          await this.#record('worker'),
          this.#guardWorker(),
          await this.#beat(),
          false
        ),
      },
      isCron && {
        ...periodic,
        name: 'report',
        condition: recent('cron', minuteSeconds),
        turn: note('isCronRecorded'),
      },
      !isWorker &&
        this.#active.webhook > 0 && {
          name: 'check',
          condition: `not ${recent('webhook', checkSeconds)}`,
          turn: note('isCheckDue'),
        },
    ].filter((job) => job !== false)
  }

  /** Wraps the startup checks of an invocation, so that their failure can be told from any other. */
  async starting<T>(checks: Promise<T>): Promise<T> {
    return checks.catch((error: unknown) => {
      this.#startFailure = { error }
      throw error
    })
  }

  async startingWorker<T>(checks: () => Promise<T>): Promise<T> {
    return this.starting(checks()).catch(async (error: unknown) => {
      await this.#failed('worker', error)
      throw error
    })
  }

  /** Records the outcome of a scheduled call. */
  async scheduled<T extends { readonly failures?: readonly string[] }>(
    call: () => Promise<T>,
  ): Promise<T> {
    let slow: Promise<unknown> | undefined
    const timer = setTimeout(
      () => (slow = this.#record('cron', { result: unfinished }).catch(() => {})),
      slowMs,
    ).unref()
    this.#slowTimers.add(timer)
    // Under `crashAt` the call never ends, and nobody stops its instance.
    if (areStepsPlanned()) clearTimeout(timer)
    this.#active.cron++
    this.#seen.isCronRecorded = false
    const [outcome] = await Promise.allSettled([call()])
    this.#active.cron--
    clearTimeout(timer)
    this.#slowTimers.delete(timer)
    await slow
    if (outcome.status === 'rejected') {
      await this.#failed('cron', outcome.reason)
      throw outcome.reason
    }
    this.#failingSince = undefined
    // A reconciliation run stores its own error, where an erasure reaches it.
    const result = outcome.value.failures
      ?.filter((line) => !/^reconcile \S+: /.test(line))
      .join('; ')
    if (result || slow !== undefined || !this.#seen.isCronRecorded)
      await this.#record('cron', { result: result || null, isCompleted: true }).catch(this.#report)
    await this.#beat().catch(this.#report)
    return outcome.value
  }

  /** Anybody can cause this, so each process writes at most once a minute. */
  async cronRefused(result: string): Promise<void> {
    if (this.#mayTry('cron_refused', minuteSeconds))
      await this.#record('cron_refused', { result }).catch(() => {})
  }

  /** Wraps the work after a webhook's response. If the cron route is dead, the next sale thus raises the alarm. */
  async afterWebhook(work: () => Promise<void>): Promise<void> {
    this.#triedAt.set('receiver', Date.now())
    this.#active.webhook++
    await work().finally(() => this.#active.webhook--)
    if (this.#startFailure !== undefined && this.#mayTry('webhook', minuteSeconds))
      return this.#failed('webhook', this.#startFailure.error)
    this.#startFailure = undefined
    if (!this.#seen.isCheckDue) return
    this.#seen.isCheckDue = false
    await this.#check('webhook')
  }

  /** The same for a process that only stores webhooks, beside a worker that may be dead. It waits for the response. */
  stored(): void {
    if (this.#timer !== undefined || !this.#hasChannels || !this.#isDue('receiver', checkSeconds))
      return
    this.#timer = setTimeout(() => {
      this.#timer = undefined
      if (this.#mayTry('receiver', checkSeconds)) this.#checking = this.#check('receiver')
    }, 1000).unref()
  }

  async close(): Promise<void> {
    for (const timer of this.#slowTimers) clearTimeout(timer)
    clearInterval(this.#guard)
    clearTimeout(this.#timer)
    this.#timer = undefined
    await this.#checking
  }

  async #check(caller: 'webhook' | 'receiver'): Promise<void> {
    try {
      if ((await this.#record(caller, { seconds: checkSeconds })) && this.#hasChannels)
        await (await diagnosis()).checkAndSend(this.#parts)
    } catch (error) {
      // The receiver's role may not check, and gets no right for it.
      if (sqlstateOf(error) === '42501') this.#triedAt.set('receiver', Infinity)
      else this.#report(error)
    }
  }

  async #notify(isHost: boolean): Promise<boolean> {
    this.#isCheckBroken = true
    const messages = await (
      await diagnosis()
    )
      .notifyChanges(this.#parts, isHost)
      .catch(async (error: unknown) => {
        await this.#alarm(null, true).catch(this.#report)
        throw error
      })
    this.#isCheckBroken = false
    return messages > 0
  }

  /** Stores the result, so that readers need not call the provider. */
  async #checkEndpoints(): Promise<boolean> {
    const problems = await (await diagnosis()).connectProblems(this.#parts.config, true)
    await this.#record('endpoints', { result: problems.join('; ') || null })
    return false
  }

  /** A worker's jobs need the database. So each report restarts a timer, which raises the alarm if no further one comes. */
  #guardWorker(): void {
    clearInterval(this.#guard)
    if (!this.#hasChannels) return
    const alarm = async (): Promise<void> => {
      if (this.#isDue('alarm', hourSeconds) && (await this.#alarm(null, false)))
        this.#triedAt.set('alarm', Date.now())
    }
    this.#guard = setInterval(
      () => (this.#checking = alarm().catch(this.#report)),
      3 * minuteSeconds * 1000,
    ).unref()
  }

  async #alarm(startError: string | null, isLimited: boolean): Promise<boolean> {
    return (await diagnosis()).alarmDirectly(this.#parts, startError, isLimited)
  }

  async #beat(): Promise<void> {
    const { config, isDev } = this.#parts
    if (config.notifications.heartbeatUrl === null || isDev || this.#isCheckBroken) return
    if (await this.#record('heartbeat_url')) await (await diagnosis()).requestHeartbeat(this.#parts)
  }

  async #failed(caller: Caller, error: unknown): Promise<void> {
    const { name, code, message } = Object(error) as Record<string, unknown>
    const isOwn = name === 'HookledgerError'
    // A start that lost its connection may well succeed the next time.
    const cannotStart =
      this.#startFailure?.error === error && (isOwn || /^42/.test(sqlstateOf(error) ?? ''))
    this.#startFailure = undefined
    const result = isOwn
      ? `${String(message).slice(0, 500)} (${String(code)})`
      : describeDatabaseError(error)
    const [record] = await Promise.allSettled([this.#record(caller, { result, cannotStart })])
    const isRecorded = record.status === 'fulfilled'
    const isDue =
      isRecorded || (caller === 'cron' && (await this.#isUnrecordedAlarmDue(record.reason)))
    if (isDue && this.#parts.options.notifications)
      await this.#alarm(cannotStart || !isRecorded ? result : null, isRecorded).catch(this.#report)
  }

  /**
   * Without a row to count in, something else must limit the messages, also if each call has a new process. It is the
   * last recorded call if that can be read, and otherwise this process's memory, or the first minute of an hour.
   */
  async #isUnrecordedAlarmDue(error: unknown): Promise<boolean> {
    this.#failingSince ??= Date.now()
    const isDue =
      (sqlstateOf(error) === '25006' &&
        (await diagnosis()
          .then(({ isReadOnlyAlarmDue }) => isReadOnlyAlarmDue(this.#parts))
          .catch(() => false))) ||
      Date.now() - this.#failingSince >= 2 * minuteSeconds * 1000 ||
      new Date().getUTCMinutes() === 0
    return isDue && this.#mayTry('alarm', hourSeconds - minuteSeconds)
  }

  /** Writes only if the row is `seconds` old or has another result, and returns whether it did. */
  async #record(caller: Caller, call: Call = {}): Promise<boolean> {
    const {
      result = null,
      isCompleted = result === null,
      cannotStart = false,
      seconds = minuteSeconds,
    } = call
    const db = this.#parts.database()
    // A failed start must also be recorded before `migrate`, when that column is missing.
    const isGuarded = caller === 'cron' && isCompleted
    const gap = `(extract(epoch from excluded.completed_at - i.completed_at) * 1000)::bigint`
    const rows = await db.query({
      text: `insert into ${db.schema}invocations as i (caller, result, cannot_start, completed_at${isGuarded ? ', guarded_at' : ''})
        values ($1, $2, $3::boolean, case when $5::boolean then now() end${isGuarded ? ', now()' : ''})
        on conflict (caller) do update set called_at = now(), ${isGuarded ? 'guarded_at = now(),' : ''} result = excluded.result, cannot_start = excluded.cannot_start,
          completed_at = coalesce(excluded.completed_at, i.completed_at),
          gaps_ms = case when ${gap} >= ${minuteSeconds * 1000} then (${gap} || i.gaps_ms)[1:5] else i.gaps_ms end
        where i.called_at <= now() - $4::integer * interval '1 second' or i.result is distinct from excluded.result
        returning 1`,
      values: [caller, result && storable(result), cannotStart, seconds, isCompleted],
    })
    return rows.length > 0
  }

  #isDue(what: string, seconds: number): boolean {
    return Date.now() - (this.#triedAt.get(what) ?? 0) >= seconds * 1000
  }

  #mayTry(what: string, seconds: number): boolean {
    if (!this.#isDue(what, seconds)) return false
    this.#triedAt.set(what, Date.now())
    return true
  }

  readonly #report = (error: unknown): void =>
    this.#parts.signals.emit('worker.loop.failed', {
      loop: 'notifications',
      message: describeDatabaseError(error),
    })
}
