/** Records the payments that were refused for their account, once the app has put that account into the row. */
import { carriedCode } from '../../base/core/failure-codes.ts'
import { readOrders } from '../../engine/ledger/read-orders.ts'
import { readPayments } from '../../recovery/reconciliation/compare/judge-records.ts'
import { openFindings, type OpenFinding } from '../../recovery/reconciliation/findings/read.ts'
import { RecoveredEvents } from '../../recovery/reconciliation/recover/recovered-events.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import { KeyRefused, RecordsError } from '../../engine/workflow/provider-reads/records.ts'
import { authorizations } from '../rules/facts/attempts.ts'
import { commandEvent } from '../rules/route/read-report.ts'
import { OrderFacts } from '../rules/facts/order-facts.ts'
import { fetchPayment } from '../rules/options/payment-records.ts'
import { payingAccounts } from './paying-accounts.ts'
import type { OrdersCheckSetup } from '../with-orders.ts'
import { inSnapshot } from '../../base/postgres/transactions.ts'
import type { CheckRun } from '../../recovery/reconciliation/checks/runner.ts'

const fetchesPerRun = 200

interface Foreign {
  readonly id: string
  readonly order: string
  readonly sourceId: number
  readonly payment: string
  /** `creates` has judged it, so no row makes it payable. */
  readonly isSale: boolean
}

/** A refunded payment's finding is closed by the comparison with the provider. */
export async function checkForeignPayments(deps: OrdersCheckSetup, check: CheckRun): Promise<void> {
  const { db, orders } = deps
  const { run } = check
  if (!orders.options.accounts) return
  const payable: Foreign[] = []
  for await (const page of openFindings(db, ['foreign_account'])) {
    const open = await closeRecorded(deps, run, page.flatMap(foreignOf))
    const ids = open.map(({ order }) => order)
    const rows = await inSnapshot(db, (tx) => orders.rows.read(tx, ids))
    payable.push(
      ...open.filter(
        ({ order, sourceId, isSale }) => !isSale && rows.get(order)?.payers?.includes(sourceId),
      ),
    )
  }
  if (payable.length === 0) return
  const accounts = await payingAccounts(deps)
  const recovered = new RecoveredEvents(deps, run)
  const due = takingTurns(payable).slice(0, fetchesPerRun)
  await check.fetchEach(due, async ({ order, sourceId, payment: id }) => {
    const { payments, account } = accounts.get(sourceId) ?? {}
    if (payments === undefined) return {}
    const payment = await fetchPayment(payments, id, await check.request(), account).catch(
      (error: unknown) => {
        run.signal.throwIfAborted()
        if (!(error instanceof RecordsError)) throw error
        accounts.delete(sourceId)
        // A revoked merchant key must not fail every run. `account_unreadable` reports it.
        if (account !== undefined && error instanceof KeyRefused) return
        run.steps.report(
          `fetching the payment of order ${order}: ${error.message}`,
          carriedCode(error),
        )
      },
    )
    if (!payment) return {}
    // An earlier event that is unfinished or dead has the same id, so it is not repeated.
    const [decisions] = await db.query<{ count: string }>({
      text: `select count(*)::text from ${db.schema}ledger_decisions where order_id = $1 and final`,
      values: [order],
    })
    const event = commandEvent({ order, action: 'review' }, `${decisions?.count}`, payment)
    await recovered.store([{ sourceId, event }])
    return {}
  })
  await recovered.waitUntilDecided()
  await closeRecorded(deps, run, payable)
}

/** Payments that a merchant has made up are never found, and must not use up the other accounts' fetches. */
function takingTurns(payable: readonly Foreign[]): Foreign[] {
  const counts = new Map<number, number>()
  const ranked = payable.map((each) => {
    const turn = counts.get(each.sourceId) ?? 0
    counts.set(each.sourceId, turn + 1)
    return { each, turn }
  })
  return ranked.sort((a, b) => a.turn - b.turn).map(({ each }) => each)
}

function foreignOf({
  id,
  sourceId,
  evidence: { sale, order = sale, payment },
}: OpenFinding): Foreign[] {
  return typeof order === 'string' && typeof payment === 'string' && sourceId !== null
    ? [{ id, order, sourceId, payment, isSale: sale !== undefined }]
    : []
}

/** Returns the others. */
async function closeRecorded(
  { db, findings }: OrdersCheckSetup,
  run: SourceRun,
  foreign: readonly Foreign[],
): Promise<Foreign[]> {
  const orders = await readOrders(db.schema, db, [...new Set(foreign.map(({ order }) => order))])
  // The order may have it as an authorization, or from another merchant with the same account at the provider.
  const recorded = new Set(
    foreign.filter(({ order, payment }) => {
      const facts = OrderFacts.of(orders.get(order))
      return [...facts.captures, ...authorizations(facts)]
        .flatMap((each) => facts.lineage(each))
        .some((each) => each.payment === payment)
    }),
  )
  for (const source of new Set(foreign.map(({ sourceId }) => sourceId))) {
    const own = foreign.filter(({ sourceId }) => sourceId === source)
    const ids = own.map(({ payment }) => payment)
    const found = await readPayments(db.schema, db, source, ids)
    for (const each of own) if (found.has(each.payment)) recorded.add(each)
  }
  const resolved = [...recorded].map(({ id }) => ({ id, because: 'the payment is recorded' }))
  run.count(await findings.write({ resolved }))
  return foreign.filter((each) => !recorded.has(each))
}
