/**
 * Orders that no webhook may ever move: a held order whose row the app corrects, or a bank debit whose result
 * was lost. This only inserts events. A worker decides them under the row's lock.
 */
import { carriedCode } from '../../base/core/failure-codes.ts'
import { underWay } from '../rules/facts/attempts.ts'
import { wantedRequest } from '../rules/requests/automatic.ts'
import { commandEvent, fetchedEvent, type Command } from '../rules/route/read-report.ts'
import type { PaymentKey } from '../rules/facts/fact-data.ts'
import { inspectNow, type InspectedOrder } from '../rules/rows/compare-with-ledger.ts'
import { tagKey } from '../rules/options/options.ts'
import type { ProviderPayment } from '../rules/options/payments.ts'
import { fetchPayment } from '../rules/options/payment-records.ts'
import { isOutdated } from '../rules/decide/changes-without-event.ts'
import { isPaidAndCovered } from '../rules/decide/state.ts'
import type { OrderLedger } from '../../engine/workflow/order.ts'
import { RecordsError } from '../../engine/workflow/provider-reads/records.ts'
import { BudgetSpent } from '../../recovery/reconciliation/provider/client.ts'
import { RecoveredEvents } from '../../recovery/reconciliation/recover/recovered-events.ts'
import type { SourceRun } from '../../recovery/reconciliation/schedule/source-run.ts'
import { formerAccounts, payingAccounts, type PayingAccount } from './paying-accounts.ts'
import { timesNotLost } from './planned-moves.ts'
import { UnsettledOrders } from './unsettled-orders.ts'
import type { OrdersCheckSetup } from '../with-orders.ts'
import type { InjectedEvent } from '../../engine/inbox/inject.ts'
import { openFindings, type OpenFinding } from '../../recovery/reconciliation/findings/read.ts'
import { refundKinds } from '../../engine/workflow/kinds/refunds.ts'
import { doubtedReturns, mayHideDebt } from '../rules/decide/returns.ts'
import type { OrderFacts } from '../rules/facts/order-facts.ts'
import { fetchStored } from '../rules/route/former-names.ts'
import { storedValues } from '../../base/postgres/stored-values.ts'
import type { CheckRun } from '../../recovery/reconciliation/checks/runner.ts'
import { Backlog } from '../../recovery/reconciliation/checks/select.ts'

const fetchesPerRun = 200
const hiddenDebts = 'hidden-debts'

export class WaitingOrders {
  readonly #deps: OrdersCheckSetup
  readonly #check: CheckRun
  readonly #run: SourceRun
  readonly #recovered: RecoveredEvents
  /** By source id. */
  #accounts = new Map<number, PayingAccount>()
  #unsettled: UnsettledOrders | undefined
  readonly #listed = new Set<string>()
  readonly #underWay = new Map<string, readonly PaymentKey[]>()

  constructor(deps: OrdersCheckSetup, check: CheckRun) {
    this.#deps = deps
    this.#check = check
    this.#run = check.run
    this.#recovered = new RecoveredEvents(deps, check.run)
  }

  /** Call it first. Returns the orders that were waiting after the last run. */
  async load(): Promise<string[]> {
    const { db } = this.#deps
    this.#accounts = new Map([
      ...(await payingAccounts(this.#deps)),
      ...(await formerAccounts(this.#deps)),
    ])
    // Stripe's list of events has every change, and its reads are metered.
    const metered = this.#deps.sources.flatMap(({ source }) =>
      source.records?.isMetered ? source.payments : [],
    )
    const ids = [...this.#accounts].flatMap(([id, { payments }]) =>
      payments.fetch === undefined || metered.includes(payments) ? [] : id,
    )
    this.#unsettled = new UnsettledOrders(this.#deps, this.#check, new Set(ids))
    const rows = await db.query<{ order_id: string }>({
      text: `select order_id from ${db.schema}waiting_orders`,
    })
    for (const { order_id: id } of rows) this.#listed.add(id)
    return [...this.#listed]
  }

  /** Every event needs a source, so an order without one that is still configured uses the first. */
  sourceFor(order: OrderLedger | undefined): number {
    const ids = [...this.#accounts.keys()]
    return ids.find((id) => id === order?.sourceId) ?? ids[0] ?? 0
  }

  /** Keeps the list up to date, and has the orders decided again whose rows have changed. */
  async track(inspected: readonly InspectedOrder[]): Promise<void> {
    const { db, orders } = this.#deps
    await this.#unsettled?.track(inspected)
    if (!this.#run.isRoutine) await this.#queueHiddenDebts(inspected)
    const changed = inspected.filter(({ id, isWaiting }) => isWaiting !== this.#listed.has(id))
    // An order that was decided since the inspection keeps its entry until the next one.
    if (changed.length > 0)
      await db.query({
        text: `with seen as (select o.order_id, o.updated_at, k.is_waiting, o.version = k.version as is_same
            from unnest($1::text[], $2::boolean[], $3::bigint[]) k(id, is_waiting, version)
            join ${db.schema}orders o on o.order_id = k.id),
          ended as (delete from ${db.schema}waiting_orders
            where order_id = any (array(select order_id from seen where is_same and not is_waiting)))
          insert into ${db.schema}waiting_orders (order_id, fetched_at) select order_id, updated_at from seen
          where is_waiting order by order_id on conflict (order_id) do nothing`,
        values: [
          changed.map(({ id }) => id),
          changed.map(({ isWaiting }) => isWaiting),
          changed.map(({ order }) => String(order?.version ?? 0)),
        ],
      })
    for (const { id, order, facts, row } of inspected) {
      const fetchable = underWay(facts).filter(
        ({ source }) => this.#accounts.get(source)?.payments.fetch !== undefined,
      )
      if (fetchable.length > 0) this.#underWay.set(id, fetchable)
      const { autoCapture, acceptPaidRows } = orders.options
      const isAccepted = acceptPaidRows && row && isPaidAndCovered(facts, row)
      const notLost = await timesNotLost(db, id, facts)
      const isDue = notLost.length > 0 || isOutdated(facts, row) || isAccepted
      if (!isDue && !(autoCapture === true && wantedRequest(facts, row))) continue
      // An earlier review that is unfinished or dead has the same id, so it is not repeated.
      const [decisions] = await db.query<{ count: string }>({
        text: `select count(*)::text from ${db.schema}ledger_decisions where order_id = $1 and final`,
        values: [id],
      })
      const command = {
        order: id,
        action: 'review' as const,
        ...(notLost.length > 0 && { notLost }),
      }
      const occasion = `${decisions?.count} ${row?.hash}`
      const events = await this.#withDoubted(facts, command, occasion)
      if (events.length === 0)
        events.push({ sourceId: this.sourceFor(order), event: commandEvent(command, occasion) })
      await this.#recovered.store(events)
    }
  }

  /** A bank can return its part after the verdict, and an earlier fetch can have failed. */
  async fetchDoubted(): Promise<void> {
    const { db } = this.#deps
    const position = storedValues.doubtsAfter
    const after = await position.read(db)
    if (!after) return
    const left: OpenFinding[] = []
    for await (const page of openFindings(db, Object.keys(refundKinds)))
      left.push(...page.filter(({ id }) => id > after))
    if (left.length === 0) return position.save(db, '')
    await this.#check.fetchEach(left, async ({ id, orderId }) => {
      if (orderId !== null) await this.#reviewDoubted(orderId)
      return { save: (tx) => position.save(db, id === left.at(-1)?.id ? '' : id, tx) }
    })
  }

  /** The same for the orders whose lost dispute hides a failed refund, and which therefore have no finding. */
  async fetchHiddenDebts(): Promise<void> {
    const backlog = await Backlog.load(this.#deps.db)
    await this.#check.fetchEach(backlog.waiting(hiddenDebts), async (order) => {
      await this.#reviewDoubted(order)
      return { save: backlog.fetched(hiddenDebts, [order]) }
    })
  }

  /** They are stored, so that the next run continues if this one has too little time or too few calls. */
  async #queueHiddenDebts(inspected: readonly InspectedOrder[]): Promise<void> {
    const ids = inspected.flatMap(({ id, facts }) =>
      facts.captures.some((each) => mayHideDebt(facts, each)) ? id : [],
    )
    if (ids.length === 0) return
    const backlog = await Backlog.load(this.#deps.db)
    await this.#check.commit({ save: backlog.added({ [hiddenDebts]: ids }) })
  }

  async #reviewDoubted(order: string): Promise<void> {
    const { db, orders } = this.#deps
    for (const { facts } of await inspectNow(db, orders.rows, [order])) {
      const events = await this.#withDoubted(facts, { order, action: 'review' }, 'doubted')
      if (events.length > 0) await this.#recovered.store(events)
    }
  }

  /** The command with each doubted payment, so that its decision opens no false finding. After a failed fetch, the stored facts count. */
  async #withDoubted(
    facts: OrderFacts,
    command: Command,
    occasion: string,
  ): Promise<InjectedEvent[]> {
    const events: InjectedEvent[] = []
    for (const { source: sourceId, payment: id } of doubtedReturns(facts)) {
      const payment = await this.#fetchPayment(sourceId, id).catch((error: unknown) => {
        if (error instanceof BudgetSpent) throw error
        return this.#check.continueWithout(`the payment ${id}`, error)
      })
      this.#run.signal.throwIfAborted()
      if (payment !== null)
        events.push({ sourceId, event: commandEvent(command, occasion, payment) })
    }
    return events
  }

  /** Fetches the payments that have been under way for `relookMs`. One that fails is tried again after that time. */
  async fetchProcessing(): Promise<void> {
    if (this.#underWay.size === 0) return
    const { db, settings } = this.#deps
    const { signal, steps } = this.#run
    const due = await db.query<{ order_id: string }>({
      text: `select order_id from ${db.schema}waiting_orders where order_id = any ($1::text[])
        and fetched_at < now() - $2::bigint * interval '1 millisecond' order by fetched_at limit ${fetchesPerRun}`,
      values: [[...this.#underWay.keys()], settings.relookMs],
    })
    const text = `update ${db.schema}waiting_orders set fetched_at = now() where order_id = $1`
    let failure: RecordsError | null = null
    await this.#check.fetchEach(due, async ({ order_id: id }) => {
      if (failure !== null) return 'stop'
      failure = await this.#fetch(this.#underWay.get(id) ?? [], true)
      signal.throwIfAborted()
      if (failure !== null)
        steps.report(
          `fetching the payment of order ${id}: ${failure.message}`,
          carriedCode(failure),
        )
      return { save: (tx) => tx.query({ text, values: [id] }) }
    })
  }

  async fetchUnsettled(): Promise<void> {
    await this.#unsettled?.fetchDue((payment) => this.#fetch([payment], false))
  }

  async settle(): Promise<void> {
    await this.#recovered.waitUntilDecided()
    const { hasUndecided, backoffError } = this.#recovered
    if (!hasUndecided) return
    // If the time has ended, no worker is to blame.
    this.#run.signal.throwIfAborted()
    this.#run.steps.problems.push(
      `some orders are queued to be decided again: ${backoffError ?? 'check that a worker is running (hookledger start)'}`,
    )
  }

  async #fetch(keys: readonly PaymentKey[], wasProcessing: boolean): Promise<RecordsError | null> {
    try {
      for (const { source: sourceId, payment: id } of keys) {
        const payment = await this.#fetchPayment(sourceId, id)
        if (
          payment === null ||
          (wasProcessing && payment.status === 'processing' && !payment.authorized)
        )
          continue
        // The tag may have been on a checkout, and then the payment's id finds the order.
        const metadata = payment.metadata?.[tagKey] ? payment.metadata : undefined
        await this.#recovered.store([{ sourceId, event: fetchedEvent({ ...payment, metadata }) }])
      }
      return null
    } catch (error) {
      if (error instanceof RecordsError) return error
      throw error
    }
  }

  /** A merchant that cannot be read is skipped for the rest of the run, so that it stops no other. */
  async #fetchPayment(sourceId: number, id: string): Promise<ProviderPayment | null> {
    const { payments, account, former } = this.#accounts.get(sourceId) ?? {}
    if (payments === undefined) return null
    const signal = await this.#check.request()
    if (former !== undefined)
      return fetchStored(this.#deps.orders, former, id, signal).catch(unlessRefused)
    return fetchPayment(payments, id, signal, account).catch((error: unknown) => {
      if (account === undefined) throw error
      this.#accounts.delete(sourceId)
      return this.#check.continueWithout(`the payment ${id} of ${account}`, error)
    })
  }
}

/** The former name may be that of an account which the shop has left. */
function unlessRefused(error: RecordsError): null {
  if (error.trouble !== 'refused') throw error
  return null
}
