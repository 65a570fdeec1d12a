/** Says which handlers still run for a sale that was delivered by hand. A handler gets events, and knows no sales. */
import { orderScope, type HandDelivery } from '../../engine/ledger/hand-deliveries.ts'
import type { AnswerParts } from './answer-parts.ts'
import { ordersOf } from './ledger.ts'
import { needsAnswer, type SaleEvent } from './sale-events.ts'
import { eventsNaming, reportsPayment } from './trace.ts'
import { isBuiltIn } from '../../engine/workflow/workflow.ts'

/** `own` are the sale's unfinished events. */
export async function handlerNotes(
  parts: AnswerParts,
  delivery: HandDelivery,
  own: readonly SaleEvent[],
): Promise<string[]> {
  const db = parts.database()
  const types = servingTypes(parts, delivery.scope)
  if (types.length === 0) return []
  const orders = await ordersOf(db.schema, db, [delivery])
  const objects = [...delivery.objects, ...orders.flatMap(({ names }) => names)]
  const events = (await eventsNaming(parts.config, db, { ...delivery, objects })).filter(
    ({ type }) => types.includes(type),
  )
  const ownOf = (key: string): SaleEvent | undefined => own.find((each) => each.key === key)
  // Of an event that `orders` or billing reads, the handler may have run already, or it may be a copy without one.
  const unfinished = events.filter(
    ({ key, isUnfinished }) => isUnfinished && (ownOf(key)?.hasHandler || !ownOf(key)?.isShared),
  )
  const runs = (type: string): string => `Your answer does not stop the handler for ${type}`
  const settle = (id: string): string =>
    `hookledger problems dismiss ${id} --reason "served by hand"`
  const dead = await db.query<{ key: string; id: string }>({
    text: `select event_key::text as key, finding_id::text as id from ${db.schema}findings
      where kind = 'dead_event' and state <> 'closed' and event_key = any ($1::bigint[])`,
    values: [unfinished.map(({ key }) => key)],
  })
  const notes = unfinished.map(({ key, type }) => {
    const id = dead.find((each) => each.key === key)?.id
    const event = ownOf(key)
    if (event && !needsAnswer(event, 'handler'))
      return `The handler for ${type} does not run for ${delivery.sale}, because its event is settled.`
    if (event?.hasHandler && (id === undefined || event.isSettled))
      return `${runs(type)}, which has not run for ${delivery.sale} yet. If you have done its work too, stop it with hookledger payments delivered ${delivery.sale} --handler.`
    return id === undefined
      ? `${runs(type)}, which is still retried for ${delivery.sale}. If it serves the buyer, let the event die before you correct the handler, and settle it with ${settle('ID')}.`
      : `${runs(type)}, which runs for ${delivery.sale} if its dead event is replayed. If it serves the buyer, settle that event with ${settle(id)}.`
  })
  // An event that has come is taken for the one that serves the buyer.
  if (events.length > 0 || delivery.isUnmatched !== true) return notes
  return [
    `${runs(types.join(' or '))}, which runs when such an event of ${delivery.sale} arrives. If it serves the buyer, have it skip this sale. If the event dies, settle it with ${settle('ID')}.`,
  ]
}

/** The types of payment events that reach the app's own handlers or workflows. */
function servingTypes({ config: { sources, registry } }: AnswerParts, scope: string): string[] {
  return [...sources.values()]
    .filter(({ source }) => [orderScope, source.provider].includes(scope))
    .flatMap(({ name }) =>
      [...(registry.types.get(name) ?? [])].filter((type) => {
        const { plain, workflows = [] } = registry.candidates(name, type) ?? {}
        const isOwn = Boolean(plain) || workflows.some(({ workflow }) => !isBuiltIn(workflow))
        return isOwn && reportsPayment(type) && !/^customer[._]/.test(type)
      }),
    )
}
