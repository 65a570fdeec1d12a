/** The routes of a signed-in buyer. Each body is an allow list, and none names a subject, a URL or a timing. */
import * as z from 'zod'
import type { Action } from '../../billing/calls/action-operations.ts'
import { invoices as invoicesOf, withReturns } from '../../billing/calls/reads/invoices.ts'
import { topUpCost } from '../../billing/calls/reads/statement.ts'
import { sellersOf } from '../../billing/calls/sellers.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { suggestion } from '../../base/core/unknown-options.ts'
import { badInput } from './choices.ts'
import {
  actorOf,
  agreedAccount,
  besidePlan,
  changeOf,
  chosenBy,
  decidedQuantity,
  managedAccount,
  once,
  planIn,
  pricesOf,
  refuseDuplicates,
  stale,
  type Visit,
} from './consent.ts'
import type { Choice } from './options.ts'
import { pageStatement } from './page-statement.ts'

/** By default, a route needs a manager and counts toward the rate limit. */
export interface Route {
  readonly admitsMembers?: true
  /** True if it never calls the provider. */
  readonly isLocal?: true
  /** @throws HookledgerError HKL_API_INPUT_INVALID */
  accept(input: unknown): (visit: Visit) => Promise<unknown>
}

function route<Body>(
  shape: z.ZodType<Body>,
  run: (visit: Visit, body: Body) => Promise<unknown>,
): Route {
  return {
    accept(input) {
      const { data, error } = shape.safeParse(input)
      const [issue] = error?.issues ?? []
      if (issue === undefined) return (visit) => run(visit, data as Body)
      const near =
        issue.code === 'unrecognized_keys' && shape instanceof z.ZodObject
          ? suggestion(issue.keys[0] ?? '', Object.keys(shape.shape))
          : ''
      throw badInput(`${issue.path.join('.') || 'request'}: ${issue.message}${near}`)
    },
  }
}

const name = z.string().regex(/^[^\p{Cc}\p{Cs}]{1,255}$/u, 'must be text of 1 to 255 characters')
const nothing = z.strictObject({})
const agreed = z.strictObject({ revision: name })
const keyed = agreed.extend({ key: name })
const choice = {
  product: name,
  price: name.optional(),
  quantity: z.int().min(1, 'must be at least 1: to stop paying, cancel the plan').optional(),
  shownQuantity: z.int().min(1).optional(),
  addOns: z.record(name, z.int().min(0)).optional(),
}

const changed = { ...choice, promotionCode: name.optional() }
const quoted = z.int().min(0).nullable()
const accepted = keyed.extend({ ...changed, dueNow: quoted, dueNext: quoted.optional() })
const topUpSwitch = agreed.extend({
  product: name,
  on: z.boolean(),
  amount: z.int().min(0).optional(),
})

/** By method and path. */
export const routes: Readonly<Record<string, Route | undefined>> = {
  'GET /account': {
    ...route(nothing, pageAccount),
    admitsMembers: true,
    isLocal: true,
  },
  'GET /statement': route(nothing, pageStatement),
  'GET /invoices': route(z.strictObject({ cursor: name.optional() }), invoices),
  'POST /checkout': route(agreed.extend(choice), checkout),
  'POST /confirm': {
    ...route(agreed.partial().extend({ id: name }), ({ billing, buyer }, { id }) =>
      billing.confirm({ subject: buyer.subject, id }),
    ),
    admitsMembers: true,
  },
  'POST /quote': route(
    z.union([agreed.extend(changed), agreed.extend({ cancel: z.literal(true) })]),
    async (visit, body) => {
      const account = await agreedAccount(visit, body)
      const { subject } = visit.buyer
      return visit.billing.quote(
        'cancel' in body
          ? { subject, subscription: planIn(account).order, cancel: true }
          : await changeOf(visit, account, body),
      )
    },
  ),
  'POST /change': route(accepted, change),
  'POST /cancel': route(keyed.extend({ feedback: z.string().max(500).optional() }), (visit, body) =>
    once(visit, body, 'cancel', (request) =>
      visit.billing.cancel({ ...request, feedback: body.feedback?.trim() || undefined }),
    ),
  ),
  'POST /resume': route(keyed, (visit, body) =>
    once(visit, body, 'resume', (request) => visit.billing.resume(request)),
  ),
  'POST /keep': route(keyed, (visit, body) =>
    once(visit, body, 'keep the plan', async (request, account) => {
      const { product, quantity } = planIn(account)
      const { billing, parts } = visit
      const isUsage = parts.config.billing?.catalogue.products.get(product)?.meter
      const kept = { ...request, product, quantity: isUsage ? undefined : quantity }
      const { changesItems, keepsSchedule } = await billing.quote(kept)
      // If the change has applied since the last webhook, asking for the stored plan would be a new one.
      if (changesItems) throw stale()
      // The call would leave a schedule that was made at the provider in place, and report success.
      if (keepsSchedule && account.unpaidChange === null)
        return { status: 'refused', code: 'would_lose' } as Action
      return billing.change(kept)
    }),
  ),
  'POST /portal': route(
    agreed.extend({ flow: z.literal('payment_method').optional() }),
    async (visit, body) => {
      const { billing, buyer, page } = visit
      const { plan } = await agreedAccount(visit, body)
      return billing.portal({
        subject: buyer.subject,
        subscription: plan?.order,
        returnUrl: page.href,
        flow: body.flow,
      })
    },
  ),
  'POST /top-up': route(topUpSwitch, topUp),
}

const mostPurchases = 20

type Agreed = z.infer<typeof agreed>

/** A quantity whose function fails is left out, so that the buyer can still pay or cancel. Choosing it reports the error. */
async function pageAccount(visit: Visit): Promise<unknown> {
  const { options, buyer } = visit
  const canManage = buyer.canManage === true
  const decided = options.offers
    .filter(({ quantity }) => canManage && typeof quantity === 'function')
    .map(async (offer) => [offer.product, await decidedQuantity(offer, buyer).catch(() => {})])
  return {
    ...(await managedAccount(visit)),
    canManage,
    ...(decided.length > 0 && { quantities: Object.fromEntries(await Promise.all(decided)) }),
  }
}

/** A one-time checkout usually has no invoice, so the first page also lists the latest purchases. */
async function invoices(
  visit: Visit,
  { cursor }: { readonly cursor?: string | undefined },
): Promise<unknown> {
  const { billing, parts } = visit
  const { subject } = visit.buyer
  const { plan } = await managedAccount(visit)
  const page = await invoicesOf(parts, { subject, cursor }, plan?.order)
  if (cursor !== undefined) return page
  const latest = (await billing.overview(subject)).purchases.slice(0, mostPurchases)
  return { ...page, purchases: await withReturns(parts, latest, ({ order }) => order) }
}

async function checkout(visit: Visit, body: Agreed & Choice): Promise<unknown> {
  const { billing, parts, options, buyer, page } = visit
  const { can, plan } = await agreedAccount(visit, body)
  const shelf = await visit.shelf()
  const checked = await chosenBy(visit, shelf, body)
  const { offer, price, choice: chosen } = checked
  const beside = plan && (await besidePlan(visit, shelf, plan))(offer.product)
  if (price.interval !== null && !can.checkout && beside !== 'available')
    throw new HookledgerError(
      'HKL_BILLING_SUBSCRIBED',
      'a buyer with a plan tried to start another',
    )
  if (price.interval !== null && !can.checkout) await refuseDuplicates(visit, checked)
  const [seller] = sellersOf(parts.config, price.source)
  // A subscriber was shown the price in the subscription's currency, if it has that.
  const shown = plan && (await visit.shelf(await pricesOf(visit, plan))).prices
  const { currency, amount } = shown?.find((each) => each.price === price.price) ?? price
  const returned = new URL(page)
  returned.searchParams.set('checkout', 'returned')
  return billing.checkout({
    ...chosen,
    subject: buyer.subject,
    successUrl: returned.href,
    cancelUrl: page.href,
    saveCard: offer.topUp !== null && seller?.adapter.purchases !== undefined,
    params: {
      ...(buyer.email && { customer_email: buyer.email }),
      ...(currency !== price.currency && amount !== null && { currency: currency.toLowerCase() }),
      ...(await options.checkoutParams?.(buyer, chosen)),
    },
  })
}

function change(visit: Visit, body: z.infer<typeof accepted>): Promise<Action> {
  const { billing } = visit
  const { product, price, quantity, addOns = {}, promotionCode } = body
  const named = [product, price, quantity, ...Object.entries(addOns).sort().flat(), promotionCode]
  const intent = `change to ${named.filter((each) => each !== undefined).join(' ')}`
  return once(visit, body, intent, async (request, account) => {
    const wanted = await changeOf(visit, account, body)
    const { dueNow, next, refusal } = await billing.quote(wanted)
    const isAgreed = dueNow === null ? body.dueNow === null : dueNow <= (body.dueNow ?? 0)
    // In a trial or at the period's end nothing is due now, so only the renewal shows that a price has risen.
    const hasRisen = next !== null && (next.amount ?? Infinity) > (body.dueNext ?? Infinity)
    if (!isAgreed || hasRisen) throw stale()
    // A refused quote has no amount, so nothing may be charged if its cause has just gone.
    if (refusal !== null) return { status: 'refused', code: refusal.code } as Action
    return billing.change({ ...request, ...wanted })
  })
}

/** A rule can be turned off even after its offer has gone. */
async function topUp(visit: Visit, body: z.infer<typeof topUpSwitch>): Promise<unknown> {
  const { billing, parts, options, buyer } = visit
  const { product, on } = body
  const { topUps } = await agreedAccount(visit, body)
  const by = { subject: buyer.subject, actor: actorOf(buyer) }
  const rule = options.offers.find((each) => each.product === product)?.topUp
  const { credit } = topUps.find((each) => each.product === product) ?? {}
  if (!on && credit !== undefined) return billing.removeTopUp({ ...by, credit })
  if (rule === undefined) throw badInput('top-up is not on offer for the product')
  if (!on) return { removed: false }
  const { quantity } = await chosenBy(visit, await visit.shelf(), { product })
  if (body.amount !== undefined) {
    const cost = await topUpCost(parts, buyer.subject, { product, quantity })
    if (cost?.amount !== body.amount) throw stale()
  }
  if (topUps.some((each) => each.credit === rule.credit && each.state === 'stopped'))
    await billing.removeTopUp({ ...by, credit: rule.credit })
  await billing.setTopUp({ ...by, ...rule, product, quantity })
  return {}
}
