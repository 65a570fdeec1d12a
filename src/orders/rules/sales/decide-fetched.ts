/** Decides an announcement from what its fetch has stored. That stores the sale events, or reports why there are none. */
import { coded } from '../../../base/core/failure-codes.ts'
import { PermanentError } from '../../../base/core/errors.ts'
import { storeAnswers } from '../../../engine/ledger/creates-answers.ts'
import type {
  BuiltInSql,
  LookupInput,
  LookupPurpose,
} from '../../../engine/workflow/define/built-in.ts'
import type { Decision } from '../../../engine/workflow/decision.ts'
import type { AnyEvent } from '../../../engine/workflow/workflow.ts'
import { finding } from '../finding-kinds.ts'
import type { ProviderPayment } from '../options/payments.ts'
import type { OrdersSetup } from '../options/setup.ts'
import { fetchedEvent } from '../route/read-report.ts'
import { saleEvents, unopened, type SaleParts, bodyOf } from './events.ts'
import { doubtOfAnnounced, withDoubt, type VersionedSetup } from './handler-served.ts'
import { reportInvoice, rowExplains } from './tagged-invoices.ts'
import { withoutTakenPayments } from './taken-payments.ts'
import { unlessSettled } from './inferred-rows.ts'
import { storedValues } from '../../../base/postgres/stored-values.ts'

/** What was fetched, after its comparison with the ledger. */
export interface Compared extends SaleParts {
  /** A tagged invoice that no payment has paid, and that its row does not explain. */
  readonly isUnexplained?: boolean
}

/** Also stores the answers of `creates`, so that they commit with the decisions that follow from them. */
export async function compareFetched(
  setup: VersionedSetup,
  sql: BuiltInSql,
  inputs: readonly LookupInput<AnyEvent>[],
  purpose: LookupPurpose,
): Promise<(Compared | undefined)[]> {
  const all: { fetched: SaleParts | undefined; sourceId: number }[] = []
  for (const { fetched, sourceId } of inputs)
    all.push({
      fetched: fetched ? await unlessSettled(setup, sql, fetched as SaleParts) : undefined,
      sourceId,
    })
  const answers = all.flatMap(({ fetched, sourceId }) =>
    fetched?.answer && purpose !== 'preview' ? { ...fetched.answer, sourceId } : [],
  )
  const [compared] = await Promise.all([
    Promise.all(
      all.map(
        async ({ fetched, sourceId }) =>
          fetched && withHolds(setup, sql, sourceId, fetched, purpose),
      ),
    ),
    storeAnswers(sql, answers),
  ])
  const room = new Map<number, number>()
  const results: (Compared | undefined)[] = []
  for (const [index, { event, sourceId }] of inputs.entries()) {
    const parts = compared[index]
    const { tagged, uncounted, renewal } = parts ?? {}
    const isUnexplained =
      tagged?.hasNoPayment === true &&
      uncounted === undefined &&
      !(await rowExplains(sql, setup.rows, event, { row: tagged.rows[0], collected: '0' }))
    const left = renewal
      ? (room.get(sourceId) ?? (await roomForRenewals(sql, sourceId, purpose)))
      : 0
    if (renewal) room.set(sourceId, left - 1)
    results.push(parts && { ...parts, isUnexplained, renewal: left > 0 ? renewal : undefined })
  }
  return results
}

/** Both queries share a round trip. After a doubt the second is repeated, because its refusal quotes that doubt. */
async function withHolds(
  setup: VersionedSetup,
  sql: BuiltInSql,
  sourceId: number,
  fetched: SaleParts,
  purpose: LookupPurpose,
): Promise<SaleParts> {
  const [doubt, parts] = await Promise.all([
    // The role of a preview may not search the bodies of events.
    purpose === 'preview' ? undefined : doubtOfAnnounced(setup, sql, sourceId, fetched),
    withoutTakenPayments(setup, sql, sourceId, fetched),
  ])
  return doubt ? withoutTakenPayments(setup, sql, sourceId, withDoubt(fetched, doubt)) : parts
}

/** One mistake in `creates` drops every subscription's renewals, and that must not bury the other findings. */
const mostRenewalFindings = 100

async function roomForRenewals(
  sql: BuiltInSql,
  sourceId: number,
  purpose: LookupPurpose,
): Promise<number> {
  // Renewals come in bursts, so batches count one after the other, under the lock of this row.
  if (purpose !== 'preview')
    await sql.query({
      text: `insert into ${sql.schema}check_rotations values ('${storedValues.declinedRenewals.name}', '') on conflict (name) do update set after_order = ''`,
    })
  const open = await sql.query({
    text: `select from ${sql.schema}findings f where kind = 'renewal_declined' and state in ('open', 'repairing')
      and (select source_id from ${sql.schema}inbox_events where event_key = f.event_key) = $1 limit ${mostRenewalFindings}`,
    values: [sourceId],
  })
  return mostRenewalFindings - open.length
}

export function decideFetched(setup: OrdersSetup, event: AnyEvent, fetched: Compared): Decision {
  const { reason, isGone, tagged, uncounted, renewal, returned = [] } = fetched
  if (isGone)
    throw coded(bodyOf(event).isReturn ? 'gone_return' : 'gone_sale', new PermanentError(reason))
  if (tagged && fetched.isUnexplained)
    return reportInvoice(setup, event, { row: tagged.rows[0], sale: tagged.sale, collected: '0' })
  const returns = returned.map((each) => fetchedEvent(each as ProviderPayment))
  return unopened(reason, {
    followUps: [...saleEvents(fetched), ...returns].map((each) => ({ event: each })),
    findings: [
      ...(uncounted ? [finding('payment_without_order', `sale:${uncounted.sale}`, uncounted)] : []),
      ...(renewal
        ? [finding('renewal_declined', `subscription:${renewal.subscription}`, renewal)]
        : []),
    ],
  })
}
