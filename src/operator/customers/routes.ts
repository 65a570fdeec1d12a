/** Customers and subjects: their pages, entitlements, grants and erasure. */
import { z } from 'zod'
import { allowedActions } from '../../library/config/operator-actions.ts'
import { findSubject } from '../explain/find-subject.ts'
import { eventHits, searchHit } from '../explain/search.ts'
import { describeOrders } from '../orders/bought.ts'
import { handDeliveryView, readHandDeliveries } from '../orders/hand-delivery.ts'
import { flag, text } from '../shared/columns.ts'
import { idText, subjectParams } from '../shared/inputs.ts'
import { readRoute, type ApiRoute } from '../shared/route.ts'
import { accountView, readAccount } from './account.ts'
import { activityLimit, activityView, customerActivity } from './activity.ts'
import { addressesOf } from './addresses.ts'
import { correctionRoutes } from './corrections.ts'
import { creditRoutes } from './credits.ts'
import { entitlementList } from './entitlements.ts'
import { eraseRoutes } from './erase.ts'
import { customerEvent, customerEvents } from './events.ts'
import { findCustomer } from './find-customer.ts'
import { grantRoutes } from './grants.ts'
import { customerList } from './list.ts'
import { moneyActionRoutes, operatorAction } from './money-actions.ts'
import { pricesRoute } from './prices.ts'
import { presentWordsOf } from '../findings/present-words.ts'
import { customerProblem, customerProblems } from './problems.ts'
import { readSubject, subjectView } from './subject-record.ts'
import { removeTopUpRoute } from './top-ups.ts'
import { readUsagePeriods, usagePeriodView } from './usage.ts'
import { notFound } from '../shared/errors.ts'
import { customerCountsRoute } from './counts.ts'
import { unservedSales } from '../../monitoring/manual-deliveries/unserved.ts'
import { describeUnserved, unservedSaleView } from '../unserved/sales.ts'

const answer = z.strictObject({
  subjects: z.array(text),
  /** Null unless exactly one subject matches. */
  access: subjectView.nullable(),
  address: text.nullable(),
  /** Null unless billing is configured and exactly one subject matches. */
  account: accountView.nullable(),
  usage: z.array(usagePeriodView),
  /** What the configuration lets operators ask of the provider. */
  operator_actions: z.array(operatorAction),
  /** The customer's paid sales that are not served, also those whose problems are put off. */
  unserved: z.array(unservedSaleView),
  delivered_by_hand: z.array(handDeliveryView.extend({ order_id: text })),
  problems: z.array(customerProblem),
  ...activityView.shape,
  /** `items` is what a payment of `orders` was for, as far as the reader may see it. */
  payments: z.array(activityView.shape.payments.element.extend({ items: text.nullable() })),
  /** The customer's 10 newest events. */
  events: z.array(searchHit),
  /** The newest 50 that were not ignored, and the newest 10 that were. */
  recent_events: z.array(customerEvent),
  /** The configured sources, for linking a provider customer. */
  sources: z.array(z.strictObject({ name: text, provider: text })),
  truncated: flag,
  /** The customer index is catching up, so events may be missing. */
  indexing: flag,
})

export const customerRoutes: readonly ApiRoute[] = [
  ...customerList,
  customerCountsRoute,
  ...entitlementList,
  ...creditRoutes,
  ...correctionRoutes,
  ...moneyActionRoutes,
  pricesRoute,
  removeTopUpRoute,
  ...grantRoutes,
  ...eraseRoutes,
  readRoute({
    path: '/subjects/{subject}',
    summary: "Get a subject's entitlements, orders, customers and merges.",
    shape: { params: subjectParams, answer: subjectView },
    handle: async ({ db }, { params: { subject } }) => {
      const record = await readSubject(db, subject)
      if (record !== null) return record
      throw notFound(
        'no order, entitlement or link names this subject: search for an order or a customer',
      )
    },
  }),
  readRoute({
    path: '/subjects/{subject}/summary',
    summary:
      'Get everything about a customer, given a subject, an email address, a user id, an order id or a provider id.',
    shape: {
      params: z.strictObject({
        subject: idText.refine((id) => !id.includes('\0'), 'must not contain NUL'),
      }),
      answer,
    },
    handle: async (context, { params: { subject: id } }) => {
      const { db, parts } = context
      const match = await findCustomer(db, id, await findSubject(db, id))
      const { orderIds, eventKeys } = match
      const sales = await unservedSales(db, {
        ...match,
        subjects: match.subjects.length > 0 ? match.subjects : [id],
      })
      // A new buyer is known only from the sale that fails.
      const subjects =
        match.subjects.length > 0
          ? match.subjects
          : [...new Set(sales.flatMap(({ subject }) => subject ?? []))]
      if (subjects.length + orderIds.length + eventKeys.length + sales.length === 0)
        throw notFound('no customer matches: search by email address, user id or provider id')
      const only = subjects.length === 1 ? subjects[0] : undefined
      const catalogue = parts.config.billing?.catalogue
      const [addresses, account, access, problems, activity, events] = await Promise.all([
        only === undefined ? [] : addressesOf(context, [only]),
        only === undefined || catalogue === undefined ? null : readAccount(db, parts.config, only),
        only === undefined ? null : readSubject(db, only),
        customerProblems(db, match, sales, presentWordsOf(db, parts.config)),
        customerActivity(db, match),
        customerEvents(db, match),
      ])
      const unnamed = activity.payments.flatMap((each) =>
        each.product === null ? each.order_id : [],
      )
      const bought = await describeOrders(db, parts.config.orders, unnamed, context.identity)
      const truncated =
        access?.is_cut === true ||
        Object.values(activity).some((list) => list.length === activityLimit)
      return {
        subjects,
        access,
        address: addresses[0] ?? null,
        account,
        usage: only === undefined || account === null ? [] : await readUsagePeriods(db, only),
        operator_actions: allowedActions(parts),
        unserved: await describeUnserved(db, parts.config.orders, sales, context.identity),
        delivered_by_hand: await readHandDeliveries(db, orderIds),
        problems,
        ...activity,
        payments: activity.payments.map((each) => ({
          ...each,
          items: bought.get(each.order_id)?.product ?? null,
        })),
        events: await eventHits(
          db,
          events.slice(0, 10).map((each) => each.event_key),
        ),
        recent_events: events,
        sources: [...parts.config.sources.values()].map(({ name, source }) => ({
          name,
          provider: source.provider,
        })),
        truncated,
        indexing: !match.complete,
      }
    },
  }),
]
