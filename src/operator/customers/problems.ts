/** A customer's open problems, each with its cause in one sentence and the action that fixes it. */
import { codeSql, type FailureCode } from '../../base/core/failure-codes.ts'
import { z } from 'zod'
import { isSettledEventSql } from '../../base/core/finding-states.ts'
import { canRetryHelp } from '../../monitoring/health/causes/destinations.ts'
import { failingEventProblem, type Problem } from '../../monitoring/health/causes/problem-words.ts'
import { hasFailedSql, eventCodeSql } from '../../monitoring/health/stored-errors.ts'
import { ordersIn, type UnservedSale } from '../../monitoring/manual-deliveries/unserved.ts'
import { eventFailureSql } from '../findings/findings.ts'
import type { WordsOf } from '../findings/present-words.ts'
import { allKinds, causeOf, evidenceOf } from '../../monitoring/registry/finding-kinds.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { describeMissing } from '../../engine/workflow/route/describe-missing.ts'
import { chosenBy, recordOf } from '../../engine/workflow/kinds/kind.ts'
import { unlinkedCustomer } from '../../engine/workflow/kinds/operation.ts'
import { text, type View } from '../shared/columns.ts'
import { customerOperationsSql } from './activity.ts'
import type { CustomerMatch } from './find-customer.ts'

/** `kind` and `id` name the finding, event or operation that the fix applies to. */
export const customerProblem = z.strictObject({
  cause: text,
  fix: z.enum(['accept', 'repair', 'replay', 'redecide', 'retry', 'link', 'grant']).nullable(),
  kind: z.enum(['finding', 'event', 'operation']),
  id: text,
  order_id: text.nullable(),
  /** The provider's customer, if the fix is `link`. */
  customer_id: text.optional(),
  /** The orders of the paid sales that it leaves unserved, if there are any. */
  unserved: z.array(text).optional(),
  /** With `unserved`, the open finding that a dismissal would put off. */
  finding_id: text.optional(),
  /** The id of the unserved sale whose banner includes it. */
  sale_id: text.optional(),
  /** The title and the advice of its cause. Absent for what has not failed, such as a waiting event. */
  title: text.optional(),
  advice: text.optional(),
})
export type CustomerProblem = View<typeof customerProblem>

type Diagnosis = Pick<CustomerProblem, 'cause' | 'fix' | 'customer_id'>
type Found = CustomerProblem & {
  readonly problem: Problem | null
  readonly findingId?: string | null
  readonly eventKey?: string
}

/** Reads the problems, findings first. Those of the unserved `sales` count even if they are put off. */
export async function customerProblems(
  db: Database,
  match: CustomerMatch,
  sales: readonly UnservedSale[],
  wordsOf: WordsOf,
): Promise<CustomerProblem[]> {
  const ofSales = sales.flatMap(({ problems }) => problems)
  const found = await Promise.all([
    findings(db, match, ofSales),
    events(db, match),
    operations(db, match),
  ])
  return Promise.all(
    found.flat().map(async ({ problem, findingId, eventKey, ...each }) => {
      // One link serves every sale that waits for it.
      const unserved = ordersIn(
        sales.filter(
          ({ id, cause }) => id === each.order_id || (cause === 'no_user' && each.fix === 'link'),
        ),
      )
      const sale = sales.find(
        ({ id, problems, events }) =>
          problems.includes(findingId ?? '') ||
          (eventKey !== undefined && (events.includes(eventKey) || id === each.order_id)),
      )
      const saleId = sale?.id ?? (each.fix === 'link' ? unserved[0] : undefined)
      return {
        ...each,
        ...(saleId !== undefined && { sale_id: saleId }),
        ...(unserved.length > 0 && { unserved, ...(findingId && { finding_id: findingId }) }),
        ...(problem && (await wordsOf(problem))),
      }
    }),
  )
}

async function findings(
  db: Database,
  { orderIds, eventKeys }: CustomerMatch,
  ofSales: readonly string[],
): Promise<Found[]> {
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
      where (f.state = 'open' or f.state = 'dismissed' and f.finding_id = any ($3::uuid[])) and f.kind not in ('dead_event', 'wait_overdue', 'operation_dead', 'operation_uncertain')
      order by f.severity = 'high' desc, f.first_seen_at limit 100`,
    values: [orderIds, eventKeys, ofSales],
  })
  return rows.map(({ id, kind, order_id, evidence, reason }) => {
    const known = recordOf(allKinds, kind)
    // The decision's own reason says more than that the workflow rejected the event.
    const isGeneral = known === undefined || kind === 'contradicted'
    const cause =
      isGeneral && reason !== null
        ? `An event was rejected: ${reason}.`
        : (causeOf({ kind, evidence }) ?? `The order was flagged: ${kind.replaceAll('_', ' ')}.`)
    const fix = chosenBy(
      known?.remedy ?? (known?.repairs === null ? null : 'repair'),
      evidenceOf({ kind, evidence }),
    )
    return { kind: 'finding', id, findingId: id, order_id, cause, fix, problem: { kind, evidence } }
  })
}

const awaitsSale = (waits: string | null | undefined): boolean =>
  waits?.startsWith(describeMissing({ kind: 'effect', type: 'sale', reference: '' })) === true

interface EventRow extends Record<
  'order_id' | 'last_error' | 'waits_for' | 'skipped' | 'finding_id',
  string | null
> {
  readonly id: string
  readonly event_key: string
  readonly event_type: string
  readonly error_code: FailureCode | null
  readonly state: string
  readonly failure: Problem['failure']
  readonly is_overdue: boolean
}

/** Unfinished events that are not settled, and the last skipped event of an order that has never been fulfilled. */
async function events(db: Database, { orderIds, eventKeys }: CustomerMatch): Promise<Found[]> {
  const s = db.schema
  const rows = await db.query<EventRow>({
    text: `with decided as materialized (select * from ${s}ledger_decisions where order_id = any ($1::text[])),
      skipped as (
        select distinct on (order_id) event_key, reason from decided d where kind = 'skipped'
          and not exists (select from decided o where o.order_id = d.order_id and o.kind not in ('skipped', 'opened', 'deferred', 'dead'))
        order by order_id, decision_id desc)
      select concat_ws(':', v.provider, v.provider_account, v.environment) || '/' || v.event_id as id,
        k.event_key::text, v.event_type, v.state, v.order_id, v.waits_for, skipped.reason as skipped,
        case when v.state = 'dead' or ${hasFailedSql('v.attempts', 'v.last_error', 'c.error_code')} then v.last_error end as last_error,
        ${codeSql('v.last_error', 'c.error_code')} as error_code,
        ${eventFailureSql(s, 'k.event_key')} as failure,
        (select jsonb_object_agg(event_key, finding_id) from ${s}findings
          where state = 'open' and kind in ('dead_event', 'wait_overdue') and event_key is not null) ->> k.event_key::text as finding_id,
        k.event_key in (select event_key from ${s}findings where state = 'open' and kind = 'wait_overdue' and event_key is not null) as is_overdue
      from (select unnest($2::bigint[]) union select event_key from decided where not final union select event_key from skipped) k(event_key)
      left join skipped using (event_key)
      cross join lateral (select * from ${s}webhook_inbox v where v.event_key = k.event_key offset 0) v
      left join lateral ${eventCodeSql(s, 'k.event_key')} c on true
      where (v.state not in ('processed', 'ignored') or skipped.reason is not null)
        and not exists (select from ${s}inbox_deferred w where w.event_key = k.event_key and w.at_deadline = 'ignore')
        and not (v.state = 'dead' and ${isSettledEventSql(s, 'k.event_key')})
      order by v.last_error is null, k.event_key limit 100`,
    values: [orderIds, eventKeys],
  })
  const problems = rows.map((row): Found => ({
    kind: 'event',
    id: row.id,
    findingId: row.finding_id,
    eventKey: row.event_key,
    order_id: row.order_id ?? row.failure?.order ?? null,
    ...diagnoseEvent(row),
    problem: problemOf(row),
  }))
  // One link fixes every event that waits for it, and those that wait for its sale.
  const needsLink = problems.some(({ fix }) => fix === 'link')
  return problems.filter((each, at) =>
    each.fix === 'link'
      ? each === problems.find(({ customer_id: id }) => id === each.customer_id)
      : !(needsLink && each.fix === null && awaitsSale(rows[at]?.waits_for)),
  )
}

function problemOf({
  last_error: error,
  error_code: errorCode,
  failure,
  waits_for,
  skipped,
  is_overdue,
}: EventRow): Problem | null {
  if (skipped !== null) return null
  if (error !== null) return failingEventProblem({ error, errorCode }, failure)
  const evidence = { waits_for }
  return is_overdue || unlinkedCustomer(evidence) !== undefined
    ? { kind: 'wait_overdue', evidence }
    : null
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
  const unlinked = unlinkedCustomer({ waits_for: waits })
  if (unlinked !== undefined)
    return {
      cause: `The purchase names no user: customer ${unlinked} is not linked.`,
      fix: 'link',
      customer_id: unlinked,
    }
  if (awaitsSale(waits))
    return { cause: `The ${type} event is waiting for its sale to be recorded.`, fix: null }
  if (waits !== null) return { cause: `The ${type} event is waiting for ${waits}.`, fix: 'grant' }
  return { cause: `The ${type} event is waiting for a worker.`, fix: null }
}

interface OperationRow extends Record<'id' | 'cause' | 'destination' | 'state', string> {
  readonly order_id: string | null
  readonly error: string | null
  readonly error_code: FailureCode | null
  readonly is_retried: boolean
  readonly is_paused: boolean
}

async function operations(db: Database, { orderIds, eventKeys }: CustomerMatch): Promise<Found[]> {
  const rows = await db.query<OperationRow>({
    text: `select o.operation_id::text as id, o.order_id, o.destination, o.state, o.last_error as error,
        ${codeSql('o.last_error', 'o.error_code')} as error_code,
        o.state <> 'dead' and (o.state <> 'uncertain' or o.next_attempt_at is not null) as is_retried, d.paused_at is not null as is_paused,
        format('%s: %s.', case when o.destination like 'billing:%'
            then format('The provider has not confirmed the %s, which %s',
              case o.name when 'cancel' then 'cancellation' when 'change' then 'plan change' when 'resume' then 'resumption' else o.name end,
              case when o.state in ('dead', 'uncertain') then 'needs an operator' else 'is still queued' end)
            else format('The %s message to %s %s', o.name, o.destination,
              case when o.state = 'uncertain' then 'may not have been sent' else 'was not sent' end) end,
          case when d.paused_at is not null then 'the destination is paused' else o.last_error end) as cause
      from (${customerOperationsSql(db.schema)}) o left join ${db.schema}outbox_destinations d using (destination)
      where o.finished_at is null and (o.last_error is not null or d.paused_at is not null)
      order by o.created_at limit 100`,
    values: [orderIds, eventKeys],
  })
  return rows.map(
    ({
      id,
      order_id,
      cause,
      destination,
      state,
      error,
      error_code: errorCode,
      is_retried: isRetried,
      is_paused: isPaused,
    }) => ({
      kind: 'operation',
      id,
      order_id,
      fix: state === 'dead' && canRetryHelp({ error: error ?? '', errorCode }) ? 'retry' : null,
      cause,
      problem:
        error === null || (isPaused && isRetried)
          ? null
          : {
              kind: state === 'dead' ? 'operation_dead' : 'operation_uncertain',
              evidence: { destination },
              failure: { error, errorCode, isRetried },
            },
    }),
  )
}
