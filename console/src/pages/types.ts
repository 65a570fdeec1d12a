/** Types that pages share with their parts. */
import { type PathParams } from '../paths.ts'
import type { Answer, ItemOf } from '../api.ts'

/** What every page is given. */
export interface PageProps {
  /** Of its address, decoded: `params['order_id']`. */
  readonly params: PathParams
}

/** An order with all that belongs to it. */
export type OrderRecord = Answer<'GET /orders/{order_id}'>

/** A paid sale that is not served. */
export type UnservedSale = ItemOf<'GET /unserved'>

/** An event with all that belongs to it. */
export type EventRecord = Answer<'GET /events/{source}/{event_id}'>

/** What the first page is told. */
export type Overview = Answer<'GET /overview'>

/** An event, as far as acts need it. */
export type ActedEvent = Pick<EventRecord['event'], 'source' | 'event_id'>

/** Everything about a customer. */
export type Customer = Answer<'GET /subjects/{subject}/summary'>

/** A customer's plans, balances and credit history. */
export type Account = NonNullable<Customer['account']>

/** A subscription. */
export type Plan = Account['plans'][number]
