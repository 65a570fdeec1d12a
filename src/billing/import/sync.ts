/**
 * `billing sync`: applies a corrected catalogue to what has already been sold.
 *
 * While some workers still have the previous catalogue, they leave an unknown price to the new
 * workers for up to ten minutes. `sync` and `import` can run meanwhile, because only the command's
 * catalogue or a later one decides their events. Both exit 3 and list what they could not finish.
 * An imported sale that waits for its subject stays reserved for the new catalogue, so that must be
 * deployed before its customer is linked.
 */
import { randomUUID } from 'node:crypto'
import type { SaleEvents } from '../rules/adapter.ts'
import { productOf, type Catalogue } from '../rules/catalogue.ts'
import { findOpening } from '../rules/openings.ts'
import { billingOrderId, workflowName, type OrderKind, type SyncProblem } from '../rules/routing.ts'
import { recordOf, type SaleRecord } from '../rules/sale/record.ts'
import { isBilledDeliveredSql } from '../../engine/ledger/hand-deliveries.ts'
import { Ledger } from '../../engine/ledger/ledger.ts'
import { isGoingBack, isReturnUndone } from '../rules/sale/returned-retry.ts'
import { hasWithheldEffect } from '../../engine/workflow/define/built-in.ts'
import type { OrderLedger } from '../../engine/workflow/order.ts'
import type { MadeEvent } from '../../engine/workflow/provider-reads/records.ts'
import { askerOf, beginCommand, commandEvent, finish, retryWaiting, submit } from './commands.ts'
import type { CommandOptions, Unfinished } from './commands.ts'
import { billingOf, sellersOf, type BillingParts, type Seller } from '../calls/sellers.ts'
import { accountOfSale } from '../checks/money/read.ts'
import { creditGaps, lacksOnlyPastCredits, type CreditGap } from './credit-gaps.ts'
import { closeDismissedPrices, isSettledByHandSql, reopenPrice } from './dismissed-prices.ts'
import { RenamedCredits, type RenamedCredit, type Sold } from './renamed-credits.ts'
import { syncRetiredBuyers } from './retired-buyers.ts'
import {
  changesAfterHandDelivery,
  lossOf,
  saleChanges,
  withoutNewLines,
  wouldEnd,
} from './sale-changes.ts'

/** The options of {@link syncBilling}. */
export interface SyncOptions extends CommandOptions {
  /**
   * Grants the credits that sales lack, instead of listing them.
   *
   * Each is granted once, less refunds, with the expiry that it would have had. No hook is called,
   * and imported and shadow sales are skipped. A subscriber gets it for every past period too. With
   * the problem `credit_missing`, past periods count only if their product has lost a credit, as in
   * a rename.
   */
  readonly grantCredits?: boolean | undefined
  /**
   * With `grantCredits`, also grants to the buyers who may have had those credits already.
   *
   * They have spent some of a credit that the product no longer has, which a grant would refill, or
   * their sale was marked as delivered. With the problem `credit_missing`, so have those who were
   * given the credit manually since the sale. With the problem `unknown_price`, it needs no
   * `grantCredits`, and grants the sales that would be in `reopened`.
   */
  readonly includeSkipped?: boolean | undefined
  /** Also takes from past purchases the access that the catalogue no longer gives, instead of listing them. */
  readonly lower?: boolean | undefined
  /** Changes only the orders with this problem, and gives them only what they lack. Only `unknown_price` counts while it is dismissed. */
  readonly problem?: SyncProblem | undefined
}

type Entry = { readonly order: string; readonly subject: string | null }

interface Gap {
  readonly credits: string
  /** What the buyer has spent of a credit that the product no longer has. */
  readonly spent?: string
  /** What the buyer was given by hand since the sale. */
  readonly manual_grants?: string
  /** The owner has marked the sale as delivered. */
  readonly delivered_by_hand?: true
}

/** What was changed, or would be. */
export interface SyncReport {
  readonly applied: boolean
  checked: number
  /** `warning` says that a change may repeat what the owner has given by hand. */
  readonly changes: (Entry & { readonly change: string; readonly warning?: string })[]
  /** Purchases that keep more access than the catalogue now gives. `change` is what `lower` would take. */
  readonly not_lowered: (Entry & { readonly change: string })[]
  /** Sales that lack a credit of their product. It may have been forgotten, or be meant for new sales only. */
  readonly missing_credits: (Entry & Gap & { readonly skipped: boolean })[]
  /** Sales whose product now gives another amount. They keep what they were sold with. */
  readonly changed_amounts: (Entry & Gap)[]
  readonly renamed_credits: readonly RenamedCredit[]
  /** Sales whose settled `unknown_price` reopens instead, because their buyer may have got manual credits since. */
  readonly reopened: Entry[]
  readonly unfinished: Unfinished[]
}

interface Planned {
  readonly order: OrderLedger
  readonly change: string
  /** The kind of record to fetch. Without it, the order's waiting events are retried. */
  readonly record?: string
  readonly waiting?: readonly string[]
  readonly grantsCredits?: boolean
  readonly problem?: SyncProblem | undefined
  readonly lowers?: boolean
}

interface ListedOrder extends Omit<Sold, 'source'> {
  /** Whether its latest decision used this catalogue, and no finding says that it lacks an entitlement. */
  readonly isCurrent: boolean
  /** Whether `orders` has fulfilled the same checkout or invoice, or has an order for it that it may still fulfill. */
  readonly isServedByOrders: boolean
  readonly isDeliveredByHand: boolean
  readonly waiting: readonly string[]
  /** Whether this order has the problem of the option. */
  readonly hasProblem: boolean
  readonly isSettledByHand: boolean
}

const warning =
  'its problem was settled and manual credits were granted since, so this may give them twice: if they were for this sale, run "hookledger payments delivered SALE --rest --given CREDIT=NUMBER" instead of this sync; only if the sync has granted the sale already, use "hookledger credits take-back"'

/** Grants lines that were unknown, restates entitlements and refreshes subscriptions. It never resizes a lot. */
export async function syncBilling(parts: BillingParts, options: SyncOptions): Promise<SyncReport> {
  const { catalogue } = billingOf(parts.config)
  const sellers = sellersOf(parts.config, options.source)
  await beginCommand(parts, 'sync', options)
  const report: SyncReport = {
    applied: options.apply !== undefined,
    checked: 0,
    changes: [],
    not_lowered: [],
    missing_credits: [],
    changed_amounts: [],
    renamed_credits: [],
    reopened: [],
    unfinished: [],
  }
  if (options.source === undefined) await syncRetiredBuyers(parts, options, report)
  // A source with another account's key cannot fetch them.
  const retired = new Set([...report.changes, ...report.not_lowered].map(({ order }) => order))
  const keys: bigint[] = []
  const renamed = new RenamedCredits(catalogue)
  for (const seller of sellers) {
    for (const kind of ['subscription', 'sale'] as const) {
      for await (const all of ordersOf(parts, seller, kind, options.problem)) {
        const page = all.filter(
          ({ order, hasProblem }) => !retired.has(order.id) && (hasProblem || !options.problem),
        )
        const orders = page
          .map(({ order }) => order)
          .filter(
            (order) => !options.problem || !lacksOnlyPastCredits(catalogue, seller.name, order),
          )
        const gaps = await creditGaps(parts.database(), catalogue, seller.name, orders)
        const planned = page.flatMap((each) => {
          const { id: order, subject } = each.order
          const credits = creditsToGrant(each, gaps.get(order), options, report)
          if (gaps.get(order)?.missing) renamed.add({ ...each, source: seller.name })
          const change = options.lower ? '' : lossOf(catalogue, seller.name, each.order)
          if (change !== '') report.not_lowered.push({ order, subject, change })
          const step = plan(catalogue, seller, kind, each, credits, options)
          if (step === undefined) return []
          const mayRepeat = mayRepeatGrant(catalogue, seller.name, each)
          if (mayRepeat && options.problem && !options.includeSkipped) {
            report.reopened.push({ order, subject })
            return []
          }
          report.changes.push({
            order,
            subject,
            change: step.change,
            ...(mayRepeat && { warning }),
          })
          return step
        })
        if (report.applied) {
          keys.push(...planned.flatMap(({ waiting = [] }) => waiting.map(BigInt)))
          keys.push(...(await apply(parts, seller, kind, planned, report.unfinished)))
        }
        report.checked += all.length
        options.onProgress?.(report.checked)
      }
    }
  }
  const unfinished = [...report.unfinished, ...(await finish(parts, keys))]
  if (report.applied) {
    await closeDismissedPrices(parts.database(), keys)
    for (const { order } of report.reopened) await reopenPrice(parts.database(), order)
  }
  return {
    ...report,
    unfinished,
    renamed_credits: await renamed.withBuyers(() => salesOf(parts, sellers)),
  }
}

/** A grant to anyone counts for a sale without a subject, so that is doubted only if it gives credits. */
function mayRepeatGrant(catalogue: Catalogue, source: string, listed: ListedOrder): boolean {
  const { order, isSettledByHand, isDeliveredByHand } = listed
  if (!isSettledByHand || isDeliveredByHand) return false
  const products = recordOf(order)?.sale.lines.map((line) => productOf(catalogue, source, line))
  const givesCredits = products?.some((each) => Object.keys(each?.credits ?? {}).length > 0)
  return order.subject !== null || givesCredits === true
}

/** Such as `500 tokens`, or empty. What is not granted goes into the report. */
function creditsToGrant(
  { order: { id: order, subject }, isDeliveredByHand }: ListedOrder,
  gap: CreditGap | undefined,
  { grantCredits, includeSkipped, problem }: SyncOptions,
  report: SyncReport,
): string {
  if (gap === undefined || (problem ?? 'credit_missing') !== 'credit_missing') return ''
  const { missing, changed, spent, manual } = gap
  const about = {
    order,
    subject,
    ...(manual !== '' && { manual_grants: manual }),
    ...(isDeliveredByHand && { delivered_by_hand: true as const }),
  }
  if (changed !== '') report.changed_amounts.push({ ...about, credits: changed })
  // A manual grant can have any cause, so only the advised command stops at one.
  const mayRepeat = isDeliveredByHand || spent !== '' || (manual !== '' && problem !== undefined)
  const skipped = mayRepeat && includeSkipped !== true
  if (missing === '' || (grantCredits === true && !skipped)) return missing
  report.missing_credits.push({
    ...about,
    credits: missing,
    ...(spent !== '' && { spent }),
    skipped,
  })
  return ''
}

async function* salesOf(parts: BillingParts, sellers: readonly Seller[]): AsyncGenerator<Sold> {
  for (const seller of sellers)
    for await (const page of ordersOf(parts, seller, 'sale'))
      for (const each of page) yield { ...each, source: seller.name }
}

/** SQL for `isServedByOrders` of the order `o`. The other arguments are SQL. */
export function isServedByOrdersSql(s: string, provider: string, account: string): string {
  return `exists (select from ${s}order_names n join ${s}fulfillment_effects e using (order_id)
    where n.source_id = any (array(select source_id from ${s}sources where provider = ${provider} and provider_account = ${account}))
      and n.kind = 'order_sale' and n.name = substring(o.order_id from ':sale:(.*)')
      and e.effect_type in ('fulfillment', 'sale') offset 0)`
}

async function* ordersOf(
  parts: BillingParts,
  { provider, account }: Seller,
  kind: OrderKind,
  problem?: SyncProblem,
): AsyncGenerator<ListedOrder[]> {
  const db = parts.database()
  const s = db.schema
  const ledger = new Ledger(db, await parts.installation(), parts.config.findings)
  const workflow = workflowName(provider, kind)
  const version = parts.config.registry.workflows.get(workflow)?.version ?? ''
  for (let after: string | undefined = billingOrderId(provider, kind, ''); after !== undefined;) {
    const rows: (Omit<ListedOrder, 'order'> & { id: string })[] = await db.query({
      text: `select o.order_id as id,
          (select d.workflow_version = $4 from ${s}ledger_decisions d where d.order_id = o.order_id
            order by d.decision_id desc limit 1) is true and not exists (select from ${s}findings f
            where f.order_id = o.order_id and f.kind || '' = 'entitlement_missing' and f.state = 'open' offset 0) as "isCurrent",
          ${isServedByOrdersSql(s, '$5', '$3')} as "isServedByOrders",
          ${isBilledDeliveredSql(s, 'o.order_id')} as "isDeliveredByHand",
          (select coalesce(min(e.decision_id), 0)::float8 from (select decision_id from ${s}fulfillment_effects
            where order_id = o.order_id and effect_type = 'item' offset 0) e) as "grantedBy",
          $6::text is not null and exists (select from ${s}findings f where f.kind || '' = $6
            and (f.state = 'open' or f.state = 'dismissed' and $6 = 'unknown_price')
            and f.order_id = any (o.order_id || array(select ${accountOfSale} from ${s}fulfillment_effects f
              where $6 <> 'unknown_price' and f.order_id = o.order_id and f.effect_type = 'sale')) offset 0) as "hasProblem",
          coalesce($6, 'unknown_price') = 'unknown_price' and ${isSettledByHandSql(s)} as "isSettledByHand",
          array(select w.event_key::text from ${s}inbox_waits w where w.kind = 'order' and w.source_id = 0 and w.name = o.order_id) as waiting
        from ${s}orders o where o.order_id > $1 and o.workflow = $2 and o.provider_account = $3 order by o.order_id limit 200`,
      values: [after, workflow, account, version, provider, problem ?? null],
    })
    const ids = rows.map(({ id }) => id)
    const orders = await db.transaction((tx) => ledger.readOrders(tx, ids))
    yield rows.map((row) => ({ ...row, order: orders.get(row.id) as OrderLedger }))
    after = ids.at(-1)
  }
}

function plan(
  catalogue: Catalogue,
  seller: Seller,
  kind: OrderKind,
  { order, isCurrent, isServedByOrders, isDeliveredByHand, waiting }: ListedOrder,
  credits: string,
  { problem, lower: lowers = false }: SyncOptions,
): Planned | undefined {
  if (problem === 'credit_missing' && credits === '') return undefined
  if (waiting.length > 0) return { order, waiting, change: 'retry finding its subject' }
  if (kind === 'subscription') {
    if (isCurrent || order.state === 'ended' || order.state === 'expired') return undefined
    return {
      order,
      change: 'fetch it and apply the catalogue',
      record: seller.adapter.records.subscription,
    }
  }
  const record = recordOf(order)
  // Its price has joined the catalogue only after `orders` took it, so a grant would be a second delivery.
  if (record === undefined || (isServedByOrders && record.items.length === 0)) return undefined
  // A retry has withheld it, and billing grants it by itself if the dispute is won or the refund fails.
  if (
    hasWithheldEffect(order.effects) &&
    record.items.length === 0 &&
    (order.state !== 'paid' ||
      !isReturnUndone(record) ||
      isGoingBack(catalogue, record, order.effects))
  )
    return undefined
  if (!lowers && wouldEnd(catalogue, order, record)) return undefined
  const grantsCredits = credits !== ''
  const changesOf = (each: SaleRecord): string[] =>
    saleChanges(catalogue, seller.name, order, each, lowers)
  const changes =
    problem === 'credit_missing'
      ? []
      : problem === 'entitlement_missing'
        ? changesOf(withoutNewLines(record))
        : isDeliveredByHand
          ? changesAfterHandDelivery(changesOf, order, record, isCurrent)
          : changesOf(record)
  const change = [...changes, ...(grantsCredits ? [`add ${credits}`] : [])].join(', ')
  return change === ''
    ? undefined
    : { order, change, record: record.sale.record, grantsCredits, problem, lowers }
}

async function apply(
  parts: BillingParts,
  seller: Seller,
  kind: OrderKind,
  planned: readonly Planned[],
  unfinished: Unfinished[],
): Promise<readonly bigint[]> {
  const { adapter, provider, account, records } = seller
  const asker = askerOf(parts, seller)
  const groups: readonly Pick<SaleEvents, 'types' | 'route'>[] =
    kind === 'sale' ? adapter.sales : [adapter.subscriptions]
  const events: MadeEvent[] = []
  for (const { order, record, waiting = [], grantsCredits, problem, lowers } of planned) {
    if (record === undefined) {
      await retryWaiting(parts, order.id, waiting.map(BigInt))
      continue
    }
    const id = order.id.slice(billingOrderId(provider, kind, '').length)
    const found = await asker.fetch({ kind: record, id, account })
    const opening = found && findOpening(groups, seller, records.eventsOf(found))
    if (opening)
      events.push(
        commandEvent(opening, {
          action: 'sync',
          run: randomUUID(),
          grantsCredits,
          problem,
          lowers,
        }),
      )
    else
      unfinished.push({
        id: order.id,
        reason: `the provider has no such ${record}: check the API key`,
      })
  }
  return submit(parts, seller, events)
}
