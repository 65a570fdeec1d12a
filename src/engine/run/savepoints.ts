/** Splits a batch's transaction into steps that roll back alone, at no extra round trip. */
import {
  executorFrom,
  type Executor,
  type Result,
  type Statement,
} from '../../postgres/executor.ts'
import { isMarkedAsBusy } from '../../postgres/busy-lock.ts'
import { keyedNodes, setConfig } from '../../postgres/keyed-plans.ts'
import { sqlstateOf } from '../../postgres/sqlstate.ts'
import { runUncaught } from './caught-timeouts.ts'

/** The executors of one step. They differ in planner settings and refuse SQL after the step. */
export interface Step {
  readonly engine: Executor
  readonly user: Executor
}

/** A step that was rolled back. */
export interface StepFailure {
  readonly error: unknown
  /** It gave up on a lock early, because earlier steps hold locks that others may need. */
  readonly yielded: boolean
}

/** How long a step waits for a lock while earlier steps hold theirs, in milliseconds. */
const yieldAfterMs = 20

/** The steps of one transaction, which run one at a time. */
export class Savepoints {
  /** When user code sent its first statement, by `performance.now()`. */
  userSqlSince: number | undefined
  /** The shortest round trip of user code, in milliseconds. */
  quickestMs: number = Infinity
  /** How many savepoints user code has set. Like a step, each can use up a subtransaction. */
  userSavepoints = 0
  readonly #tx: Executor
  readonly #lockTimeoutMs: number
  readonly #ahead: Statement[] = []
  #count = 0
  #holdsLocks = false
  #settings: string | undefined

  constructor(tx: Executor, lockTimeoutMs: number) {
    this.#tx = tx
    this.#lockTimeoutMs = lockTimeoutMs
  }

  /** Sends a statement without rows ahead of the next one. Between steps, no rollback undoes it. */
  ahead(text: string): void {
    this.#ahead.push({ text, repeated: true })
  }

  /** Runs a step and returns null if it succeeds. Throws if the transaction cannot continue. */
  async run(work: (step: Step) => Promise<void>): Promise<StepFailure | null> {
    const timeoutMs = Math.min(this.#lockTimeoutMs, this.#holdsLocks ? yieldAfterMs : Infinity)
    // Names are unique: if a savepoint was never set, rolling back must not reach an earlier one.
    const name = `hookledger_step_${this.#count + 1}`
    const state = { open: true, started: false, conflict: false, mayLiftTimeout: false }
    const executor = (isUser: boolean): Executor =>
      executorFrom(async <R extends object>(statement: Statement) => {
        if (!state.open) throw new Error('a statement was sent after its event had ended')
        const before = state.started ? [] : [`savepoint ${name}`]
        this.#count += before.length
        state.started = true
        const sentAt = performance.now()
        if (isUser) this.userSqlSince ??= sentAt
        if (isUser && setsSavepoint(statement)) this.userSavepoints++
        try {
          const result = await this.#send<R>(statement, before, isUser, timeoutMs)
          if (isUser && !statement.later)
            this.quickestMs = Math.min(this.quickestMs, performance.now() - sentAt)
          return result
        } catch (error) {
          state.conflict ||= ['55P03', '40P01'].includes(sqlstateOf(error) ?? '')
          throw error
        }
      })
    const { execute } = executor(true)
    const user = executorFrom(<R extends object>(statement: Statement) => {
      if (statement.catchesTimeout !== true) return execute<R>(statement)
      state.mayLiftTimeout = true
      return runUncaught<R>(execute, statement, timeoutMs).catch((error: unknown) => {
        state.conflict ||= isMarkedAsBusy(error)
        throw error
      })
    })
    try {
      await work({ engine: executor(false), user })
      state.open = false
      if (state.mayLiftTimeout) this.#settings = undefined
      this.#holdsLocks ||= state.started
      return null
    } catch (error) {
      state.open = false
      this.#settings = undefined
      if (state.started) {
        await this.#tx.execute({ text: `rollback to savepoint ${name}` }).catch(() => {
          throw error
        })
      }
      return { error, yielded: state.conflict && this.#holdsLocks }
    }
  }

  /** The executor for the engine's writes after the last step. */
  finish(maxLockWaitMs: number): Executor {
    // The savepoints are nested, so releasing the first releases all.
    const release = this.#count === 0 ? [] : ['release savepoint hookledger_step_1']
    return executorFrom((statement) =>
      this.#send(statement, release.splice(0), false, Math.min(this.#lockTimeoutMs, maxLockWaitMs)),
    )
  }

  #send<R extends object>(
    statement: Statement,
    before: (string | Statement)[],
    isUser: boolean,
    timeoutMs: number,
  ): Promise<Result<R>> {
    const settings = `${isUser} ${timeoutMs}`
    before.unshift(...this.#ahead.splice(0))
    if (settings !== this.#settings) before.push(settingsStatement(isUser, timeoutMs))
    this.#settings = settings
    before.push(...(statement.before ?? []))
    return this.#tx.execute<R>(before.length === 0 ? statement : { ...statement, before })
  }
}

function setsSavepoint({ text, before = [] }: Statement): boolean {
  return [text, ...before].some((each) => typeof each === 'string' && each.startsWith('savepoint'))
}

/** Switches between `keyedPlans` and the session's own planner settings. It returns no row. */
function settingsStatement(isUser: boolean, lockTimeoutMs: number): Statement {
  return setConfig({ ...(isUser ? userPlanner : enginePlanner), lock_timeout: lockTimeoutMs })
}

/** Planning one event's ledger statement costs about as much as running it. */
const enginePlanner = { ...keyedNodes, plan_cache_mode: 'force_generic_plan' }
const userPlanner = Object.fromEntries(Object.keys(enginePlanner).map((name) => [name, null]))
