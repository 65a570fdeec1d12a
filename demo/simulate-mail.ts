/**
 * What became of the emails of a simulation: what the ledger says of them, compared with the log of the
 * mail service where that is the simulated one.
 */
import type { Database } from '../src/base/postgres/executor.ts'
import type { MailDouble } from '../src/testing/simulators/mail/mail-double.ts'
import type { MailCounts } from '../src/testing/simulators/mail/mail-log.ts'
import { compareMail, type EmailOperation } from './simulation/mail-comparison.ts'

/** What became of the emails; the keys are what `--json` prints. */
export interface MailReport {
  /** One a license, one a refund, and one a paid invoice of an organization. */
  readonly operations: number
  /** Of them, by state. */
  readonly states: Readonly<Record<string, number>>
  /** Calls whose attempt the ledger committed before it was made. */
  readonly calls: number
  /** Null where the emails went elsewhere. */
  readonly service: MailService | null
  /** Where ledger and mail service disagree, one line each. */
  readonly differences: readonly string[]
}

/** What the simulated mail service says by its own log. */
export type MailService = Pick<MailCounts, 'absorbed' | 'faults'> & { readonly arrived: number }

/** The effects of the demo that send an email. */
const emailed = ['license', 'refund', 'credits']

/** Whether no email is under way or will be tried by itself. */
export async function isMailSettled(db: Database): Promise<boolean> {
  const [row] = await db.query<{ open: boolean }>({
    text: `select exists (select 1 from ${db.schema}outbox_operations
      where next_attempt_at is not null or state = 'sending') as open`,
  })
  return row?.open === false
}

/** Reports on all emails. Each license, refund and paid invoice of these orders must have one. */
export async function reportMail(
  db: Database,
  orders: readonly string[],
  double: MailDouble | null,
): Promise<MailReport> {
  const s = db.schema
  const operations = await db.query<EmailOperation>({
    text: `select o.operation_id::text as "operationId", o.order_id as "orderId", o.state,
        (select count(*)::int from ${s}outbox_attempts a where a.operation_id = o.operation_id and a.kind = 'call') as calls
      from ${s}outbox_operations o where o.destination = 'email' order by o.sequence`,
  })
  const states: Record<string, number> = {}
  for (const { state } of operations) states[state] = (states[state] ?? 0) + 1
  const counts = double?.log.counts()
  return {
    operations: operations.length,
    states,
    calls: operations.reduce((sum, operation) => sum + operation.calls, 0),
    service: counts
      ? { arrived: counts.emails, absorbed: counts.absorbed, faults: counts.faults }
      : null,
    differences: [
      ...(await unsent(db, orders)),
      ...(double === null ? [] : compareMail(operations, double.log)),
    ],
  }
}

/** Effects without the one operation that they must have. */
async function unsent(db: Database, orders: readonly string[]): Promise<string[]> {
  const s = db.schema
  const rows = await db.query<{ order_id: string; effect_type: string; operations: string }>({
    text: `select f.order_id, f.effect_type, count(o.operation_id) as operations
      from ${s}fulfillment_effects f
      left join ${s}outbox_operations o on o.order_id = f.order_id and o.effect_type = f.effect_type
        and o.effect_reference = f.effect_reference and o.destination = 'email'
      where f.order_id = any ($1::text[]) and f.effect_type = any ($2::text[])
      group by f.order_id, f.effect_type, f.effect_reference having count(o.operation_id) <> 1`,
    values: [orders, emailed],
  })
  return rows.map(
    (row) => `a ${row.effect_type} of order ${row.order_id} has ${row.operations} emails`,
  )
}
