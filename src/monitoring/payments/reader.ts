/** Requests to a provider for one run of takings. They have a budget of their own, and a failed one is not retried. */
import * as z from 'zod/mini'
import { deadlines } from '../../base/core/deadlines.ts'
import { withTimeout } from '../../base/core/with-timeout.ts'
import { BudgetSpent, createThrottle } from '../../recovery/reconciliation/provider/client.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import { RecordsError, type TakingsRead } from '../../engine/workflow/provider-reads/records.ts'

/** A long first read is spread over several runs, so that it does not delay the recovery of lost webhooks. */
const mostScheduledCalls = 1000
export const pageSize = 100
const pageShape = z.object({
  data: z.array(z.looseObject({ id: z.string().check(z.regex(/^\w{1,255}$/)), created: z.int() })),
  has_more: z.boolean(),
})

export interface Page {
  readonly data: (Record<string, unknown> & { id: string; created: number })[]
  readonly has_more: boolean
}

type Query = TakingsRead['query']

/** Each method rejects with RecordsError or BudgetSpent. */
export interface Reader {
  /** One request to any provider. The other methods are for Stripe. */
  send<T>(call: (signal: AbortSignal) => Promise<T>): Promise<T>
  object(path: string, id: string, query?: Query): Promise<unknown>
  page(path: string, query: Query, cursor?: string | null): Promise<Page>
  /** The objects of a list that its filter keeps short. */
  all(path: string, query: Query): Promise<Page['data']>
}

/** Returns a function that gives the reader of one account. Its readers share one budget. */
export function createReaders(
  run: SourceRun,
  { callsPerSecond, callsPerPass }: Record<'callsPerSecond' | 'callsPerPass', number>,
): (account: string | null) => Reader {
  const { source, signal, options } = run
  const budget = options.isDue ? Math.min(callsPerPass, mostScheduledCalls) : callsPerPass
  let calls = 0
  const throttle = createThrottle(callsPerSecond, signal)
  const spent = (what: string): BudgetSpent =>
    new BudgetSpent(`${what} ran out, and the next run continues from here`)

  async function send<T>(call: (signal: AbortSignal) => Promise<T>): Promise<T> {
    if (calls++ >= budget) throw spent(`the budget of ${budget} requests`)
    try {
      signal.throwIfAborted()
      await throttle()
      run.takingsCalls++
      return await call(signal)
    } catch (error) {
      throw signal.aborted ? spent('the time') : error
    }
  }

  const request = (read: Omit<TakingsRead, 'signal'>): Promise<unknown> =>
    send(async () => {
      const until = withTimeout(signal, deadlines.read)
      const found = await source.source.records.readForTakings?.({ ...read, signal: until })
      if (found == null) throw unusable(read.path, `Stripe does not have ${read.id ?? 'this list'}`)
      return found
    })

  return (given) => {
    const account = given ?? source.account
    const page: Reader['page'] = async (path, query, cursor) => {
      const paged = { ...query, limit: pageSize, starting_after: cursor ?? undefined }
      const { data: found } = pageShape.safeParse(await request({ account, path, query: paged }))
      if (found === undefined || (found.has_more && found.data.length === 0))
        throw unusable(path, 'the response is not a list')
      if (found.data.some(({ id }) => id === cursor))
        throw unusable(path, 'a page was returned twice')
      return found
    }
    return {
      object: (path, id, query = {}) => request({ account, path, id, query }),
      send,
      page,
      async all(path, query) {
        const found: Page['data'] = []
        for (let pages = 0; pages < 10; pages++) {
          const { data, has_more: hasMore } = await page(path, query, found.at(-1)?.id)
          found.push(...data)
          if (!hasMore) return found
        }
        throw unusable(path, 'the list does not end')
      },
    }
  }
}

export function unusable(path: string, problem: string): RecordsError {
  return new RecordsError('garbage', `Stripe, GET ${path}: ${problem}`)
}

/** Whether the next run should try again at once. Anything but a failed read is thrown again. */
export function isPassing(error: unknown): boolean {
  if (error instanceof BudgetSpent) return true
  if (error instanceof RecordsError) return error.trouble === 'unavailable'
  throw error
}
