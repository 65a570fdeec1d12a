/** A customer's open problems, each with its cause in one sentence and the action that fixes it. */
import { z } from 'zod'
import type { Database } from '../../postgres/executor.ts'
import { text, type View } from '../shared/columns.ts'
import type { CustomerMatch } from './find-customer.ts'

/** `kind` and `id` name the finding, event or operation that the fix applies to. */
export const customerProblem = z.strictObject({
  cause: text,
  fix: z.enum(['accept', 'repair', 'replay', 'redecide', 'retry', 'link', 'grant']).nullable(),
  kind: z.enum(['finding', 'event', 'operation']),
  id: text,
  order_id: text.nullable(),
})
export type CustomerProblem = View<typeof customerProblem>

type Diagnosis = Pick<CustomerProblem, 'cause' | 'fix'>

/** Reads the problems, findings first. */
export async function customerProblems(
  db: Database,
  match: CustomerMatch,
): Promise<CustomerProblem[]> {
  return (await Promise.all([findings(db, match), events(db, match), operations(db, match)])).flat()
}

const diagnoses: Readonly<Record<string, Diagnosis>> = {
  not_accepted: {
    cause: 'Payment rejected: {paid} paid, which is not an accepted price.',
    fix: 'accept',
  },
  underpaid: { cause: 'Payment rejected: {paid} paid, {expected} expected.', fix: 'accept' },
  currency_differs: { cause: 'Payment rejected: {paid} paid, {expected} expected.', fix: 'accept' },
  overpaid: { cause: 'Overpaid: {paid} paid, {expected} expected.', fix: 'repair' },
  paid_twice: { cause: 'The order was paid twice.', fix: 'repair' },
  payment_held: { cause: 'Payment held: {reason}. {kept} is kept.', fix: 'repair' },
  request_failed: { cause: 'A {request} request failed: {reason}.', fix: 'repair' },
  request_overdue: { cause: 'A {request} request has no result yet.', fix: null },
  refund_excess: { cause: 'The buyer got {excess} too much back.', fix: null },
  row_differs: { cause: 'The app and the payments disagree: {reason}.', fix: 'repair' },
  approval_uncaptured: { cause: 'The buyer approved a payment that nobody captured.', fix: null },
  reversal_unreturned: { cause: 'A dispute was won, but its money may not be back.', fix: null },
  paid_there: { cause: 'The provider has a payment that is not recorded here.', fix: 'repair' },
  paid_here: {
    cause: 'A payment is recorded here that the provider does not have.',
    fix: 'repair',
  },
  refunded_there: { cause: 'The provider has a refund that is not recorded here.', fix: 'repair' },
  dispute_unseen: { cause: 'The provider has a dispute that is not recorded here.', fix: 'repair' },
  event_missing: { cause: 'A webhook from the provider never arrived.', fix: 'repair' },
  payment_without_order: { cause: 'The payment matches no order.', fix: 'repair' },
  foreign_account: {
    cause: 'Payment rejected: it went to another provider account.',
    fix: 'repair',
  },
  tampered: { cause: 'The order was changed directly in the database.', fix: 'repair' },
  order_stuck: { cause: 'The order has been waiting for payment for too long.', fix: 'repair' },
  access_unpaid: { cause: 'The customer has {has}, but paid for {paid_for}.', fix: null },
  access_missing: { cause: 'The customer paid for {paid_for}, but has {has}.', fix: 'grant' },
  quantity_differs: { cause: 'The subscription has {has}, but billed {paid_for}.', fix: null },
  credits_differ: { cause: 'The customer got {has}, but paid for {paid_for}.', fix: null },
  balance_unbacked: {
    cause: 'The customer got {has}, but paid for {paid_for}. Clear it at the provider.',
    fix: null,
  },
  cancellation_failed: {
    cause: 'The customer canceled, but was charged afterwards or is still subscribed.',
    fix: null,
  },
  order_unreadable: {
    cause: 'The order’s stored data is damaged, so it is not checked.',
    fix: null,
  },
  record_differs: {
    cause: 'The ledger has {recorded}, but the provider sent {stated}.',
    fix: null,
  },
  deleted_there: {
    cause: 'The provider has deleted the subscription, but it still gives access.',
    fix: 'repair',
  },
  unknown_proration: {
    cause: 'A plan change granted no credits, because its prorated share is unknown.',
    fix: null,
  },
  refunded_but_running: {
    cause: 'An invoice was refunded or charged back, but its subscription still runs.',
    fix: null,
  },
  late_cancellation: {
    cause: 'The subscription renewed before its cancellation reached the provider.',
    fix: null,
  },
  money_forfeited: {
    cause: 'A change or cancellation left usage or prorations uncollected.',
    fix: null,
  },
  paid_time_cut: { cause: 'The customer paid for {paid_for}, but has {has}.', fix: 'grant' },
  action_differs: {
    cause: 'The provider accepted an action, but the subscription is not what was asked for.',
    fix: null,
  },
  unknown_price: {
    cause: 'The price is missing from the configuration, so it grants nothing.',
    fix: 'grant',
  },
  unknown_status: {
    cause: 'A subscription or sale has a status that this version does not know.',
    fix: 'grant',
  },
  fetch_overdue: {
    cause: 'The provider’s API is not responding, so the order cannot be updated.',
    fix: 'grant',
  },
  credit_debt: {
    cause: 'Credits were spent and then refunded, so the balance is negative.',
    fix: null,
  },
  usage_mismatch: {
    cause:
      'The app reported {reported} {meter}, but the provider’s {compared_with} has {provider}.',
    fix: null,
  },
  usage_late: { cause: '{units} {meter} were not sent in time for the invoice.', fix: null },
  usage_withheld: {
    cause:
      '{units} {meter} were not billed, because two subscriptions have this meter, the customer is not linked, or the subscription was sold or recorded without the meter.',
    fix: null,
  },
  mirror_differs: {
    cause: 'The subscription changed at the provider and is being fetched again.',
    fix: null,
  },
}

function diagnosisOf(kind: string, evidence: object): Diagnosis | undefined {
  if (kind === 'access_missing' && 'fix' in evidence && String(evidence.fix).startsWith('finalize'))
    return { cause: 'The customer paid {paid_for}, but still has no access: {fix}.', fix: null }
  if (kind === 'overpaid' && 'kept' in evidence)
    return { cause: 'Overpaid: {kept} is kept, and {reason}.', fix: 'repair' }
  if (kind !== 'paid_twice' || !('earlier_order' in evidence))
    return Object.hasOwn(diagnoses, kind) ? diagnoses[kind] : undefined
  if ('fix' in evidence && String(evidence.fix).startsWith('the purchase replaces'))
    return {
      cause: 'The customer bought lasting access, and still pays for a subscription. Cancel it.',
      fix: null,
    }
  const cause = String(evidence.earlier_order).includes(':subscription:')
    ? 'The customer pays for two subscriptions to the same thing. Cancel and refund one.'
    : 'The customer bought something that they already had. Refund the second payment.'
  return { cause, fix: null }
}

/** What happened, for the kinds of finding that concern one customer. */
export function causeOf(kind: string, evidence: Record<string, unknown>): string | undefined {
  return diagnosisOf(kind, evidence)?.cause.replace(/\{(\w+)\}/g, (_, key: string) =>
    typeof evidence[key] === 'string' ? evidence[key] : 'an unknown amount',
  )
}

async function findings(
  db: Database,
  { orderIds, eventKeys }: CustomerMatch,
): Promise<CustomerProblem[]> {
  const s = db.schema
  const rows = await db.query<{
    id: string
    kind: string
    order_id: string | null
    evidence: Record<string, unknown>
    reason: string | null
  }>({
    text: `select f.finding_id::text as id, f.kind, f.order_id, f.evidence,
        (select reason from ${s}ledger_decisions d where d.event_key = f.event_key and d.final and d.kind = 'contradicted') as reason
      from (select * from ${s}findings where order_id = any ($1::text[])
        union all select * from ${s}findings where event_key = any ($2::bigint[]) and order_id is null) f
      -- these kinds are reported through their event or operation
      where f.state = 'open' and f.kind not in ('dead_event', 'wait_overdue', 'operation_dead', 'operation_uncertain')
      order by f.severity = 'high' desc, f.first_seen_at limit 100`,
    values: [orderIds, eventKeys],
  })
  return rows.map(({ id, kind, order_id, evidence, reason }) => {
    const known = diagnosisOf(kind, evidence)
    const cause =
      causeOf(kind, evidence) ??
      (reason === null
        ? `The order was flagged: ${kind.replaceAll('_', ' ')}.`
        : `An event was rejected: ${reason}.`)
    return { kind: 'finding', id, order_id, cause, fix: known === undefined ? 'repair' : known.fix }
  })
}

const awaitsSale = 'is waiting for its sale to be recorded.'

interface EventRow extends Record<
  'order_id' | 'last_error' | 'waits_for' | 'skipped',
  string | null
> {
  readonly id: string
  readonly event_type: string
  readonly state: string
}

/** Unfinished events, and the last skipped event of an order that has never been fulfilled. */
async function events(
  db: Database,
  { orderIds, eventKeys }: CustomerMatch,
): Promise<CustomerProblem[]> {
  const s = db.schema
  const rows = await db.query<EventRow>({
    text: `with decided as materialized (select * from ${s}ledger_decisions where order_id = any ($1::text[])),
      skipped as (
        select distinct on (order_id) event_key, reason from decided d where kind = 'skipped'
          and not exists (select from decided o where o.order_id = d.order_id and o.kind not in ('skipped', 'opened', 'deferred', 'dead'))
        order by order_id, decision_id desc)
      select concat_ws(':', v.provider, v.provider_account, v.environment) || '/' || v.event_id as id,
        v.event_type, v.state, v.order_id, v.last_error, v.waits_for, skipped.reason as skipped
      from (select unnest($2::bigint[]) union select event_key from decided where not final union select event_key from skipped) k(event_key)
      left join skipped using (event_key)
      cross join lateral (select * from ${s}webhook_inbox v where v.event_key = k.event_key offset 0) v
      where (v.state not in ('processed', 'ignored') or skipped.reason is not null)
        and not exists (select from ${s}inbox_deferred w where w.event_key = k.event_key and w.at_deadline = 'ignore')
      order by v.last_error is null, k.event_key limit 100`,
    values: [orderIds, eventKeys],
  })
  const problems = rows.map((row): CustomerProblem => ({
    kind: 'event',
    id: row.id,
    order_id: row.order_id,
    ...diagnoseEvent(row),
  }))
  // One link fixes every event that waits for it, and those that wait for its sale.
  const needsLink = problems.some(({ fix }) => fix === 'link')
  return problems.filter((each) =>
    each.fix === 'link'
      ? each === problems.find(({ cause }) => cause === each.cause)
      : !(needsLink && each.cause.endsWith(awaitsSale)),
  )
}

function diagnoseEvent({
  event_type: type,
  state,
  last_error: error,
  waits_for: waits,
  skipped,
}: EventRow): Diagnosis {
  if (skipped !== null)
    return { cause: `The ${type} event was skipped: ${skipped}.`, fix: 'redecide' }
  if (error !== null)
    return {
      cause: `The ${type} event failed${state === 'dead' ? '' : ' and will be retried'}: ${error}`,
      fix: 'replay',
    }
  const unlinked = /customer (\S+) to be linked/.exec(waits ?? '')?.[1]
  if (unlinked !== undefined)
    return { cause: `The purchase names no user: customer ${unlinked} is not linked.`, fix: 'link' }
  if (waits?.startsWith('effect sale'))
    return { cause: `The ${type} event ${awaitsSale}`, fix: null }
  if (waits !== null) return { cause: `The ${type} event is waiting for ${waits}.`, fix: 'grant' }
  return { cause: `The ${type} event is waiting for a worker.`, fix: null }
}

async function operations(db: Database, { orderIds }: CustomerMatch): Promise<CustomerProblem[]> {
  return db.query<CustomerProblem>({
    text: `select 'operation' as kind, o.operation_id::text as id, o.order_id, case when o.state = 'dead' then 'retry' end as fix,
        format('%s: %s.', case when o.destination like 'billing:%'
            then format('The provider has not confirmed the %s, which %s',
              case o.name when 'cancel' then 'cancellation' when 'change' then 'plan change' when 'resume' then 'resumption' else o.name end,
              case when o.state in ('dead', 'uncertain') then 'needs an operator' else 'is still queued' end)
            else format('The %s message to %s %s', o.name, o.destination,
              case when o.state = 'uncertain' then 'may not have been sent' else 'was not sent' end) end,
          case when d.paused_at is not null then 'the destination is paused' else o.last_error end) as cause
      from ${db.schema}outbox_operations o left join ${db.schema}outbox_destinations d using (destination)
      where o.order_id = any ($1::text[]) and o.finished_at is null and (o.last_error is not null or d.paused_at is not null)
      order by o.created_at limit 100`,
    values: [orderIds],
  })
}
