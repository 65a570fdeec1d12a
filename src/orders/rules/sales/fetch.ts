/** Fetches a sale and decides whose it is: a row's, billing's, or one that `creates` accepts. No lock is held. */
import { HookledgerError, RetryAfter } from '../../../core/errors.ts'
import { formatMoney, money } from '../../../core/money.ts'
import { RecordsError } from '../../../workflow/records.ts'
import { otherAccount } from '../route/accounts.ts'
import { checkedPayment, paymentJson } from '../route/read-report.ts'
import type { ProviderSale } from '../options/payments.ts'
import { failure } from '../options/payment-records.ts'
import { namedOrder } from '../route/find-order.ts'
import { createsFromMs, type OrdersSetup } from '../options/setup.ts'
import type { SaleParts, Terms } from './events.ts'
import type { Sale, SaleConditions } from '../options/sale.ts'

export interface FetchedSale extends ProviderSale {
  readonly sale: Sale
}

/** Null if the provider does not know the id. `account` is undefined for the source's own. @throws RecordsError */
export async function fetchSale(
  { sources }: OrdersSetup,
  { source, account, id }: { source: string; account?: string | undefined; id: string },
  signal: AbortSignal,
): Promise<FetchedSale | 'unpaid' | null> {
  const payments = sources.get(source)?.payments
  if (payments?.sale === undefined)
    throw new RecordsError('garbage', `source "${source}" cannot fetch sales: set its API key`)
  try {
    const found = await payments.sale(id, signal, account)
    if (found === null || found === 'unpaid') return found
    const sale = { ...found.sale, source, account: account ?? null }
    return { ...found, sale, payments: found.payments.map(checkedPayment) }
  } catch (error) {
    throw error instanceof RetryAfter ? error : failure('sale', error)
  }
}

/** Null if the provider does not know the event. */
export async function fetchReturns(
  { sources }: OrdersSetup,
  { source, account, id: event }: Parameters<typeof fetchSale>[1],
  signal: AbortSignal,
): Promise<SaleParts | null> {
  try {
    const found = await sources.get(source)?.payments.returns?.fetch(event, signal, account)
    const returned = found?.map(({ id, refunds, disputes }) =>
      paymentJson(checkedPayment({ id, refunds, disputes })),
    )
    return returned
      ? { reason: 'a deployment without creates received the event', returned, parts: [] }
      : null
  } catch (error) {
    throw failure('returns.fetch', error)
  }
}

/**
 * The result has no parts if the sale is not for `orders`.
 *
 * @param eventAt the time of the event that reported the payment, which for a debit is days after its charge
 */
export async function judgeSale(
  setup: OrdersSetup,
  found: FetchedSale,
  eventAt: Date | null,
  isLate = false,
): Promise<SaleParts> {
  const { sale, due, metadata } = found
  const none = (reason: string): SaleParts => ({ reason, parts: [] })
  const paidAt = eventAt ?? sale.paidAt
  const payments = found.payments.map((each) => ({
    ...each,
    paidAt,
    metadata: { ...metadata, ...each.metadata },
  }))
  const named = (payments.length > 0 ? payments : [{ id: sale.id, metadata }]).map((each) =>
    namedOrder(setup, each, sale.source, sale.account ?? undefined),
  )
  if (named.some((each) => each !== undefined)) {
    // Only an invoice's metadata is missing from the events of its payments.
    const own = sale.invoice === null ? [] : payments.filter((_, index) => named[index])
    const parts = own.map((each) => ({ payment: paymentJson(each) }))
    const reason = 'a tag or idOf names the order of the sale'
    const [row, problem] = [named.find(Boolean), whyUntracked(found)]
    return {
      reason,
      parts,
      ...(parts.length > 0 && setup.options.fetchSale && { sale: paymentJson(sale) }),
      ...(row && problem && { uncounted: { row, sale: sale.id, reason: problem } }),
    }
  }
  const fromMs = createsFromMs(setup)
  if (paidAt.getTime() < fromMs) return none('the sale was paid before createsFrom')
  if (await isBillings(setup, found)) return none('the sale belongs to billing')
  const conditions = await askCreates(setup, sale)
  if (conditions === null) return none('creates declined the sale')
  const seller =
    conditions.account &&
    otherAccount(setup.sources, { name: sale.source, account: conditions.account })
  const terms: Terms = {
    order: sale.id,
    names: [sale.invoice, sale.checkout].filter((id) => id !== null),
    total: String(due.amount),
    currency: due.currency,
    payments: payments.length,
    paidMs: paidAt.getTime(),
    refusal:
      [shortfall(found, conditions), whyUntracked(found)].filter(Boolean).join('; ') || undefined,
    doubt: found.createdAt.getTime() < fromMs ? begunEarlier : isLate ? takenEarlier : undefined,
    isForeign: (seller ?? null) !== sale.account,
  }
  if (terms.isForeign) {
    const payment = payments[0] && paymentJson({ id: payments[0].id })
    return { reason: 'creates names another account', parts: [{ terms, payment }] }
  }
  const parts = payments.map((each) => ({
    terms,
    payment: paymentJson({ ...each, metadata: undefined }),
  }))
  return {
    reason: `creates accepted sale ${sale.id}`,
    sale: paymentJson(sale),
    parts: parts.length > 0 ? parts : [{ terms }],
  }
}

const begunEarlier =
  'the sale began before createsFrom, so the previous webhook may have fulfilled it'
const takenEarlier = 'a deployment without creates received the sale, and may have fulfilled it'

/** Billing sells only on the source's own account. */
async function isBillings({ catalogueIds }: OrdersSetup, found: FetchedSale): Promise<boolean> {
  const { source, account, metadata } = found.sale
  if (account !== null) return false
  if (metadata['hookledger'] !== undefined) return true
  const listed = catalogueIds(source)
  return listed.length > 0 && (await found.catalogueIds()).some((id) => listed.includes(id))
}

function whyUntracked({ untracked }: FetchedSale): string | undefined {
  if (!untracked?.amount) return undefined
  return `${formatMoney(untracked)} was paid by a charge that orders cannot record: check its refunds and disputes at the provider`
}

/** An invoice counts as paid once a credit note has canceled the rest of it, and it still lists every item. */
function shortfall(
  { sale: { total }, canceled }: FetchedSale,
  { minimum }: SaleConditions,
): string | undefined {
  if (canceled?.amount)
    return `credit notes canceled ${formatMoney(canceled)} of the total of ${formatMoney(total)}`
  return minimum && (minimum.currency !== total.currency || minimum.amount > total.amount)
    ? `the sale is for ${formatMoney(total)}, and the minimum is ${formatMoney(minimum)}`
    : undefined
}

/** Null if it declines. Neither its result nor its error's message is quoted, because both may name the buyer. */
async function askCreates({ options }: OrdersSetup, sale: Sale): Promise<SaleConditions | null> {
  const failed = (problem: string, cause?: unknown): HookledgerError =>
    new HookledgerError('HKL_ORDER_CREATES_FAILED', `orders.creates ${problem}`, { cause })
  let result: unknown
  try {
    // A copy keeps the function from changing what is stored.
    result = await options.creates?.(structuredClone(sale))
  } catch (error) {
    const { name, code } = Object(error) as Record<string, unknown>
    if (name === 'RetryAfter') throw error
    const words = [name, code].filter((each) => typeof each === 'string' && /^\w{1,60}$/.test(each))
    throw failed(
      `threw ${words.join(' ') || 'an error'} for sale ${sale.id}: correct it, and the sale is retried`,
      error,
    )
  }
  if (typeof result === 'boolean') return result ? {} : null
  const conditions = checkedConditions(result)
  if (conditions !== undefined) return conditions
  throw failed(
    `has an invalid result for sale ${sale.id}: return true, false or { account, minimum }, where account is a string or null, and minimum is money(minorUnits, currency)`,
  )
}

/** An array or a row that was returned by mistake must not accept the sale. */
function checkedConditions(result: unknown): SaleConditions | undefined {
  if (typeof result !== 'object' || result === null) return undefined
  const keys = Object.keys(result)
  if (keys.length === 0 || keys.some((key) => key !== 'account' && key !== 'minimum'))
    return undefined
  const { account, minimum } = result as SaleConditions
  if (account != null && (typeof account !== 'string' || account === '')) return undefined
  try {
    return {
      account,
      minimum: minimum === undefined ? minimum : money(minimum.amount, minimum.currency),
    }
  } catch {
    return undefined
  }
}
