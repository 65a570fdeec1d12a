/** What the stored events and the provider know about a sale that the ledger may lack. */
import { baseProvider } from '../../base/core/provider-traits.ts'
import { deadlines } from '../../base/core/deadlines.ts'
import { isCheckoutId, orderScope, type HandDelivery } from '../../engine/ledger/hand-deliveries.ts'
import { isSaleId } from '../../orders/rules/finding-kinds.ts'
import { refundedOf } from '../../orders/rules/options/payment-records.ts'
import type { Payments, ProviderPayment } from '../../orders/rules/options/payments.ts'
import { appNames } from '../../orders/rules/route/find-order.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { idIn } from '../../providers/stripe/records/json-fields.ts'
import type { TakingsConfig } from '../payments/coverage.ts'
import type { Records } from '../../engine/workflow/provider-reads/records.ts'
import { bareIdOf, formOf, saleIdOf } from './id-forms.ts'

export interface NamingEvent {
  readonly key: string
  readonly provider: string
  readonly type: string
  readonly atMs: number
  /** It waits, is retried or is dead. */
  readonly isUnfinished: boolean
  /** The sale's checkout, invoice and payment, as far as it has them. */
  readonly ids: readonly string[]
  /** False if it may only mention the id, because the form of its provider's events is unknown. */
  readonly isOwn: boolean
}

/** The types of events that cannot say that a buyer has paid, as a pattern for JavaScript and PostgreSQL. */
export const unpaidTypes =
  '(intent|invoice|transaction)[.](created|updated|finalized)|requires_action|failed|expired|canceled|refund|dispute'

/** Whether events of this type can say that a buyer has paid, or is paying. */
export function reportsPayment(type: string): boolean {
  return !new RegExp(unpaidTypes, 'i').test(type)
}

/** A row's id can be any number, so only its tag is searched for, and the failures of its order. */
export async function eventsNaming(
  { orders }: TakingsConfig,
  db: Database,
  { scope, sale, objects }: HandDelivery,
): Promise<NamingEvent[]> {
  const ids = [sale, ...objects]
  const tags = orders ? appNames(orders.options).map((app) => `${app}:${sale}`) : []
  // The announcement of a tagged invoice has its row in the member `tagged`.
  const searched =
    scope === orderScope
      ? [
          [...tags, `tagged":"${sale}`, ...objects.filter((id) => id !== sale || isSaleId(id))],
          [sale],
        ]
      : [ids, ids.map((id) => `${scope}:sale:${id}`)]
  const bare = bareIdOf(scope, sale)
  if (scope === orderScope) return searchEvents(db, scope, searched)
  if (bare === undefined) {
    const form = formOf(scope)
    // Hookledger's own events have no ids. They count where no other object has an id of a sale's form.
    const isTrusted = (type: string): boolean =>
      form === undefined || (form.isUsual !== true && type.startsWith('hookledger.'))
    return (await searchEvents(db, scope, searched))
      .map((each) => ({ ...each, isOwn: each.ids.some((id) => ids.includes(id)) }))
      .filter(({ isOwn, type }) => isOwn || isTrusted(type))
  }
  // Any field can have the same number, and so can an order and an invoice.
  return (await searchEvents(db, scope, [[bare], []])).filter(
    (each) => each.ids.includes(bare) && saleIdOf(scope, each.type, bare) === sale,
  )
}

function searchEvents(db: Database, scope: string, searched: string[][]): Promise<NamingEvent[]> {
  return db.query<NamingEvent>({
    text: `select e.event_key::text as key, n.provider, e.event_type as type, extract(epoch from e.happened_at)::float8 * 1000 as "atMs",
        e.is_unfinished as "isUnfinished", e.ids, true as "isOwn"
      from ${db.schema}events_of_sale($1::text[], $2::text[]) e join ${db.schema}sources n using (source_id)
      where $3 in (n.provider, '${orderScope}') order by e.event_key`,
    values: [...searched, scope],
  })
}

/** The id of the sale that an event is about. */
export async function saleOfEvent(
  db: Database,
  { key, provider, type }: Pick<NamingEvent, 'key' | 'provider' | 'type'>,
): Promise<string | null> {
  const [found] = await db.query<{ id: string | null }>({
    text: `select (${db.schema}ids_of_event($1::bigint))[1] as id`,
    values: [key],
  })
  return found?.id ? saleIdOf(provider, type, found.id) : null
}

/** The other ids of the sale. A PayPal order can have several captures, so a capture's id must not lead to its order's. */
export function linkedIds(
  { sale, objects }: HandDelivery,
  events: readonly NamingEvent[],
): string[] {
  const own = events.filter(({ ids }) => ids.some((id) => id === sale || objects.includes(id)))
  return [
    ...new Set([
      ...objects,
      ...own.flatMap(({ ids, provider }) =>
        baseProvider(provider) === 'paypal' ? ids.slice(0, 1) : ids,
      ),
    ]),
  ]
}

export interface FetchedIds {
  readonly ids: readonly string[]
  /** All its money has gone back. */
  readonly isRefunded: boolean
}

/** Null if no source of the provider has it. Undefined if one cannot be read: a revoked key is a usual reason to serve by hand. */
export async function fetchIds(
  { sources, orders }: TakingsConfig,
  { scope, sale }: HandDelivery,
): Promise<FetchedIds | null | undefined> {
  // It could be on a connected account, and those are not asked.
  let isUnread = orders?.options.accounts === true
  for (const { source, account } of sources.values()) {
    if (source.provider !== scope) continue
    const found = await fetchFrom(source, account, sale).catch(() => undefined)
    if (found) return found
    isUnread ||= found === undefined
  }
  return isUnread ? undefined : null
}

async function fetchFrom(
  {
    payments: api,
    records,
  }: { payments?: Payments<never> | undefined; records?: Records | undefined },
  account: string,
  id: string,
): Promise<FetchedIds | null | undefined> {
  if (api?.sale === undefined && api?.fetch === undefined) return undefined
  const signal = AbortSignal.timeout(deadlines.promptRead)
  const found = await api.sale?.(id, signal)
  if (found === null) return null
  if (typeof found === 'object')
    return idsOf(found.payments, found.sale.checkout, found.sale.invoice)
  // A sale that is not paid yet may have a payment under way.
  const payment = await api.fetch?.(id, signal)
  if (payment) return idsOf([payment])
  if (found !== 'unpaid' || !isCheckoutId(id)) return found ? idsOf([]) : null
  // A subscription's checkout has no payment of its own. Its debit belongs to its invoice.
  const session = (await records?.fetch({ kind: 'checkout.session', id, account }, signal))?.object
  return idsOf([], session?.['status'] === 'complete' ? idIn(session, 'invoice') : null)
}

function idsOf(payments: readonly ProviderPayment[], ...more: (string | null)[]): FetchedIds {
  const isRefunded = (each: ProviderPayment): boolean =>
    each.status === 'paid' && refundedOf(each, 'succeeded') >= (each.amount?.amount ?? 0n)
  return {
    ids: [...payments.map(({ id }) => id), ...more.filter((id) => id !== null)],
    isRefunded: payments.length > 0 && payments.every(isRefunded),
  }
}
