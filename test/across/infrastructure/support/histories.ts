/** Small things that tests of infrastructure share: waiting, adding lives up, and what acknowledged events a cluster lacks. */
import type { SimulationResult } from '../../../../demo/simulation/simulation-report.ts'
import { isSuccess } from '../../../../src/testing/simulators/stripe/state/provider-log.ts'
import type { Cluster } from './cluster.ts'
import type { ShopOn } from './shop-on.ts'

/** Several lives of one shop as one. */
export function together(...lives: readonly SimulationResult[]): SimulationResult {
  const last = lives.at(-1)
  if (last === undefined) throw new Error('nothing was lived')
  return {
    ...last,
    outcomes: new Map(lives.flatMap(({ outcomes }) => [...outcomes])),
    accounts: lives.flatMap(({ accounts }) => accounts),
    organizations: lives.flatMap(({ organizations }) => organizations),
  }
}

/** How many acknowledged events a cluster does not have. */
export async function lostOn(cluster: Pick<Cluster, 'ask'>, { judged }: ShopOn): Promise<number> {
  const rows = await cluster.ask<{ event_id: string }>(
    'select event_id from hookledger.inbox_events',
  )
  const here = new Set(rows.map((row) => row.event_id))
  const { log } = judged.world.double
  const events = log.entries('event')
  return events.filter(({ eventId }) => log.isAcknowledged(eventId) && !here.has(eventId)).length
}

/** How deliveries that ended between these moments (milliseconds since 1970) were answered, by status; null: not at all. */
export function answersBetween(
  { judged }: ShopOn,
  from: number,
  to: number,
): {
  readonly acknowledged: number
  readonly unavailable: number
  readonly others: (number | null)[]
} {
  const deliveries = judged.world.double.log
    .entries('delivery')
    .filter(({ at }) => at >= from && at <= to)
  const statuses = deliveries.map(({ status }) => status)
  return {
    acknowledged: statuses.filter(isSuccess).length,
    unavailable: statuses.filter((status) => status === 503).length,
    others: statuses.filter((status) => !isSuccess(status) && status !== 503),
  }
}
