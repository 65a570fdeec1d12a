/**
 * Creates and ends manual grants in the caller's transaction, so that the order, decision, entitlements and audit
 * entry commit together.
 */
import { HookledgerError } from '../../base/core/errors.ts'
import { wakeParts } from '../inbox/wake-parts.ts'
import { columnsOf } from '../../base/postgres/columns.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { subjectAsAsked } from '../../base/postgres/present-subject.ts'
import { runParts, type WritePart } from '../../base/postgres/write-parts.ts'
import { endedState, grantedState, grantWorkflow } from '../workflow/define/grant-workflow.ts'
import type { CheckedGrant, GrantEnd } from '../workflow/define/grant.ts'
import { idName } from '../workflow/route/plan-batch.ts'
import { writeOwnName } from './names.ts'
import { insertActions } from './operator-actions.ts'
import { registerStates } from './register.ts'

/** The result of `hookledger.endGrant`. With `already_ended`, nothing changed. */
export type GrantEnding = 'ended' | 'already_ended'

/**
 * Writes a grant in the transaction of `tx`. Repeating it with the same id changes nothing.
 *
 * @throws HookledgerError HKL_GRANT_INVALID if its end is in the past, or another order has its id
 */
export async function writeGrant(db: Database, tx: Executor, grant: CheckedGrant): Promise<void> {
  const s = db.schema
  await requireFuture(tx, grant.until)
  await registerStates(db, tx, grantWorkflow)
  const inserted = await tx.query({
    text: `insert into ${s}orders (order_id, workflow, state, subject)
      values ($1, $2, $3, $4) on conflict (order_id) do nothing returning 1`,
    values: [grant.id, grantWorkflow.name, grantedState, grant.subject],
  })
  if (inserted.length === 0) return requireSame(s, tx, grant)
  await writeOwnName(s, tx, grant.id)
  await runParts(tx, [grantedPart(s, grant), ...wakeParts(s, [idName(grant.id)])])
}

/**
 * Ends a grant in the transaction of `tx`, and waits if its order is locked.
 *
 * @throws HookledgerError HKL_GRANT_INVALID if no grant has this id
 */
export async function endGrant(db: Database, tx: Executor, end: GrantEnd): Promise<GrantEnding> {
  const s = db.schema
  const [order] = await tx.query<{ state: string }>({
    text: `select state from ${s}orders where order_id = $1 and workflow = $2 for no key update`,
    values: [end.id, grantWorkflow.name],
  })
  if (order === undefined)
    throw invalid(
      `no grant has the id ${JSON.stringify(end.id)}: check it with "hookledger explain"`,
    )
  if (order.state === endedState) return 'already_ended'
  // This is a separate statement after the lock, so the entitlements cannot change any more.
  const rows = await tx.query<{ subject: string; entitlement: string }>({
    text: `select subject, entitlement from ${s}entitlements where order_id = $1 and active
      order by subject, entitlement`,
    values: [end.id],
  })
  const revoked = rows.map(({ subject, entitlement }) => `${subject} ${entitlement}`)
  await runParts(tx, [endedPart(s, end, revoked), ...wakeParts(s, [idName(end.id)])])
  return 'ended'
}

async function requireFuture(tx: Executor, until: Date | null): Promise<void> {
  if (until === null) return
  const [row] = await tx.query<{ past: boolean }>({
    text: `select $1::timestamptz <= now() as past`,
    values: [until.toISOString()],
  })
  if (row?.past === true)
    throw invalid(`until ${until.toISOString()} is in the past: use a future time`)
}

/** A repeat must have the same terms, and the grant must not have ended. */
async function requireSame(s: string, tx: Executor, grant: CheckedGrant): Promise<void> {
  const [order] = await tx.query<{ workflow: string; state: string; subject: string | null }>({
    text: `select o.workflow, o.state, ${subjectAsAsked(s, 'o.subject', '$2::text')} as subject
      from ${s}orders o where o.order_id = $1 for no key update of o`,
    values: [grant.id, grant.subject],
  })
  const rows = await tx.query<{ line: string }>({
    text: `select jsonb_build_array(entitlement, quantity, valid_until at time zone 'UTC')::text as line
      from ${s}entitlements where order_id = $1 and stated
      union all
      select jsonb_build_array(n.entitlement, n.quantity, $4::timestamptz at time zone 'UTC')::text
      from unnest($2::text[], $3::bigint[]) as n(entitlement, quantity)`,
    values: [
      grant.id,
      ...columnsOf(grant.entitlements, 'entitlement', 'quantity'),
      grant.until?.toISOString() ?? null,
    ],
  })
  const isSame = [...Map.groupBy(rows, (row) => row.line).values()].every(
    (same) => same.length === 2,
  )
  if (order?.workflow !== grantWorkflow.name)
    throw invalid(`${JSON.stringify(grant.id)} is an order of another workflow: use another id`)
  if (order.state !== grantedState)
    throw invalid(`grant ${JSON.stringify(grant.id)} has ended: grant again with a new id`)
  if (order.subject !== grant.subject || !isSame)
    throw invalid(
      `grant ${JSON.stringify(grant.id)} exists with another subject, entitlements or end: end it, then grant again with a new id`,
    )
}

function grantedPart(s: string, grant: CheckedGrant): WritePart {
  const evidence = {
    subject: grant.subject,
    until: grant.until?.toISOString() ?? null,
    granted: grant.entitlements.map(({ entitlement }) => `${grant.subject} ${entitlement}`),
    ...statedFigures(grant),
  }
  return {
    name: 'granted',
    sql: `granted_decision as (
        insert into ${s}ledger_decisions (order_id, workflow, kind, final, to_state, entitles, reason, evidence, workflow_version, actor)
        values (:1, :2, 'opened', false, :3, true, :4, :5::text::jsonb, :6, :7) returning decision_id),
      granted_rows as (
        insert into ${s}entitlements (order_id, subject, entitlement, quantity, valid_until, active, granted_by, changed_by)
        select :1, :8, n.entitlement, n.quantity, :9::timestamptz, true, d.decision_id, d.decision_id
        from granted_decision d cross join unnest(:10::text[], :11::bigint[]) as n(entitlement, quantity) returning 1),
      granted_told as (
        insert into ${s}entitlement_changes (subject, order_id, decision_id, because)
        select :8, :1, decision_id, 'grant' from granted_decision returning 1),
      granted as (
        ${insertActions(s)}
        select 'grant', 'order:' || :1::text, :4, :7, :5::text::jsonb from granted_decision returning 1)`,
    values: [
      grant.id,
      grantWorkflow.name,
      grantedState,
      grant.reason,
      JSON.stringify(evidence),
      grantWorkflow.version,
      grant.actor,
      grant.subject,
      grant.until?.toISOString() ?? null,
      ...columnsOf(grant.entitlements, 'entitlement', 'quantity'),
    ],
  }
}

/** Records quantities and end dates other than one and never, so that tampering can be detected. */
function statedFigures({ subject, until, entitlements }: CheckedGrant): Record<string, unknown> {
  const told = entitlements.filter(({ quantity }) => until !== null || quantity !== 1)
  if (told.length === 0) return {}
  const valid_until = until?.toISOString() ?? null
  const rows = told.map(({ entitlement, quantity }) => [
    `${subject} ${entitlement}`,
    { quantity, valid_until },
  ])
  return { stated: Object.fromEntries(rows) as unknown }
}

function endedPart(s: string, end: GrantEnd, revoked: readonly string[]): WritePart {
  return {
    name: 'ended',
    sql: `ended_decision as (
        insert into ${s}ledger_decisions (order_id, workflow, kind, final, from_state, to_state, entitles, reason, evidence, workflow_version, actor)
        values (:1, :2, 'moved', false, :3, :4, false, :5, :6::text::jsonb, :7, :8) returning decision_id),
      ended_order as (
        update ${s}orders set state = :4, version = version + 1, updated_at = clock_timestamp() where order_id = :1 returning 1),
      ended_rows as (
        update ${s}entitlements e set active = false, changed_by = d.decision_id, version = e.version + 1
        from ended_decision d where e.order_id = :1 and e.active returning e.subject),
      ended_told as (
        insert into ${s}entitlement_changes (subject, order_id, decision_id, because)
        select distinct r.subject, :1, d.decision_id, 'grant' from ended_rows r, ended_decision d returning 1),
      ended as (
        ${insertActions(s)}
        select 'grant end', 'order:' || :1::text, :5, :8, :6::text::jsonb from ended_decision returning 1)`,
    values: [
      end.id,
      grantWorkflow.name,
      grantedState,
      endedState,
      end.reason,
      JSON.stringify({ revoked }),
      grantWorkflow.version,
      end.actor,
    ],
  }
}

function invalid(message: string): HookledgerError {
  return new HookledgerError('HKL_GRANT_INVALID', message)
}
