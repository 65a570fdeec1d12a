/** The parts of a configuration that a drill replaces or cannot play. The report names them. */
import type { ResolvedConfig } from '../../library/config/options.ts'
import { unsampledTypes } from './handler-histories.ts'
import type { PlayedHistory } from './played-history.ts'
import { listsEvents } from './world/stand-in-records.ts'

export function notCovered(config: ResolvedConfig, histories: readonly PlayedHistory[]): string[] {
  const sourcesOf = (fits: (history: PlayedHistory['history']) => unknown): string[] =>
    histories.flatMap(({ history }) => (fits(history) ? (history.source ?? []) : []))
  const parts: Record<string, readonly string[]> = {
    'the translation of payments, and orders.idOf, because the drill plays tagged payments in a neutral form':
      sourcesOf(({ ownOrder }) => ownOrder?.isSale === false),
    'a sale whose webhooks are all lost, renewals and tagged payments, because the drill plays one checkout':
      sourcesOf(({ ownOrder }) => ownOrder?.isSale),
    'orders.creates, because drill.order returns a row': sourcesOf(
      ({ ownOrder }) => ownOrder?.options.creates && !ownOrder.isSale,
    ),
    'handlers without a sample in drill.events': unsampledTypes(config, histories),
    'real event bodies, because drill.events has no samples': sourcesOf(
      ({ sample }) => sample?.isMadeUp,
    ),
    'whether a redelivery keeps its event id, because the drill assigns the ids': sourcesOf(
      ({ sample }) => sample,
    ),
    "the functions that list and fetch the provider's records, which the drill replaces": [
      ...config.sources.values(),
    ].flatMap(({ name, source }) => (listsEvents(source) ? name : [])),
  }
  const named = Object.entries(parts).flatMap(([what, names]) =>
    names.length === 0 ? [] : `${what} (${[...new Set(names)].join(', ')})`,
  )
  const checksAccess = config.orders?.options.columns?.granted !== undefined
  return [...named, checksAccess ? otherTables : ownTables]
}

const ownTables =
  'your own tables, apart from orders.rows: the drill compares them with a run without faults, but cannot see whether they are right, such as whether a refund ends access'
const otherTables =
  'your own tables, apart from orders.rows and the access that it returns: the drill compares them with a run without faults, but cannot see whether they are right'
