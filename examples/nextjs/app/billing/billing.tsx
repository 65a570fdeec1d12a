'use client'
/**
 * A pricing and billing page. This file is yours: the words are in `texts`, and the colors at the top
 * of `styles`. The server checks every choice, so no edit here can sell what is not on offer.
 */
import { createBillingClient } from 'hookledger/client'
import type { BillingClientError, BillingSnapshot, Choice } from 'hookledger/client'
import { useEffect, useId, useRef, useState, useSyncExternalStore, type ReactNode } from 'react'

const client = createBillingClient({ prefix: '/api/billing' })
const locale = 'en'

const texts = {
  status: {
    confirming: 'Confirming',
    paused: 'Paused',
    lapsed: 'Payment failed',
    past_due: 'Payment failed',
    ending: 'Canceled',
    trialing: 'Trial',
    active: 'Active',
    granted: 'Active',
    ended: 'Ended',
    none: '',
  },
  loading: 'Loading…',
  signIn: 'Sign in to start',
  yourPlan: 'Your plan',
  free: 'Free',
  noPlan: 'No plan',
  access: 'Access',
  confirming: 'Your first payment is not confirmed yet. A bank debit can take several days.',
  paused: 'Your subscription is paused.',
  failed: (amount?: string) => `Your payment${amount ? ` of ${amount}` : ''} failed.`,
  lapsed: 'Your access has ended.',
  payBy: (day: string) => `Pay by ${day} to keep your access.`,
  accessUntil: (day: string) => `You have access until ${day}.`,
  ends: (day: string) => `Your plan ends on ${day}.`,
  ended: (day?: string) => `Your plan ended${day ? ` on ${day}` : ''}.`,
  trialEnds: (day: string) => `Your trial ends on ${day}.`,
  renews: (day: string) => `Renews on ${day}.`,
  nextCharge: (amount: string, day: string) => `Your next charge is ${amount} on ${day}.`,
  granted: 'You have access without a subscription.',
  none: 'Choose a plan to get more.',
  scheduled: (plan: string, day: string) => `Your plan changes to ${plan} on ${day}.`,
  unpaidChange: (plan: string) => `Your change to ${plan} applies once you complete its payment.`,
  pending: {
    action: 'We are updating your subscription.',
    payment: 'Your payment is being processed.',
  },
  checkout: {
    pending: 'We are confirming your purchase.',
    confirmed: 'Thank you for your purchase.',
  },
  retired: 'You have a price that is no longer on offer. If you switch, you cannot return to it.',
  others: 'You have further subscriptions, which you can manage in the billing portal.',
  readOnly: 'Only a manager of this account can change the plan or see invoices.',
  pay: 'Pay now',
  card: 'Update payment method',
  portal: 'Billing portal',
  review: 'Review billing',
  cancel: 'Cancel plan',
  resume: 'Resume plan',
  keep: 'Keep my plan',
  plans: 'Plans',
  extras: 'One-time purchases',
  period: 'Billing period',
  billed: (every: string) => ({ month: 'Monthly', year: 'Yearly' })[every] ?? `Every ${every}`,
  per: (every: string, perSeat: boolean) => (perSeat ? `per seat / ${every}` : `/ ${every}`),
  seats: 'Seats',
  seatCount: (count: number) => `${count} seats`,
  quantity: 'Quantity',
  total: (amount: string) => `${amount} in total`,
  earlierPrice: 'This is the price for new customers. You keep your earlier one.',
  tiered: 'Varies',
  tier: (from: number, to: number | null, price: string) =>
    `${to ? `${number(from)}–${number(to)}` : from > 1 ? `From ${number(from)}` : 'All'}: ${price}`,
  each: (amount: string) => `${amount} each`,
  included: 'included',
  volume: 'The tier that you reach applies to all units',
  unlimited: 'Unlimited',
  allowance: (amount: number, credit: string, every: string, perSeat: boolean) =>
    `${number(amount)} ${credit}${perSeat ? ' per seat' : ''}${every && ` every ${every}`}`,
  savesCard: 'Your card may be saved for top-ups, which stay off until you turn them on.',
  current: 'Current plan',
  choose: (name: string) => `Choose ${name}`,
  trial: (days: number) => `Start ${days}-day free trial`,
  switchTo: (name: string) => `Switch to ${name}`,
  update: 'Review change',
  inPortal: 'Change in the billing portal',
  buy: (name: string) => `Buy ${name}`,
  balances: 'Credits and usage',
  left: (credit: string) => `${credit} left`,
  used: (meter: string, day: string) => `${meter} used, resets on ${day}`,
  frozen: (amount: number) => `${number(amount)} more are frozen while a payment is disputed.`,
  debt: 'Credits that you had spent were taken back. New credits cover that first.',
  topUp: 'Automatic top-up',
  topUpTerms: (below: number, credit: string, what: string, most: number) =>
    `Below ${number(below)} ${credit}, we charge your saved card for ${what}, at most ${most} times a month.`,
  topUpNow: 'If your balance is already lower, the first charge happens now.',
  topUpState: {
    on: '',
    buying: 'We are topping up your balance.',
    at_limit: 'Top-up has reached its limit until next month.',
    stopped: 'Top-up has stopped. Check your payment method, then turn it on again.',
  },
  turnOn: 'Turn on top-up',
  invoices: 'Invoices',
  columns: ['Date', 'Amount', 'Status', 'Invoice'],
  invoiceState: { open: 'Due', lost: 'Charged back', uncollectible: 'Unpaid' } as Words,
  view: 'View',
  pdf: 'PDF',
  more: 'Show older invoices',
  unavailable: 'This could not be loaded. Please try again shortly.',
  changeTitle: (plan: string) => `Change to ${plan}`,
  cancelTitle: 'Cancel your plan?',
  dueToday: 'Due today',
  prorated: 'The difference for the rest of the period',
  newPeriod: 'The full new price, less your unused time',
  unbilled: 'Anything that is not billed yet',
  credited: 'Added to your balance',
  applies: 'Your access changes',
  accessEnds: 'Your access ends',
  now: 'Now',
  next: (day: string | null) => (day ? `Renews on ${day}` : 'Renews'),
  beforeTax: (amount: string) => `${amount} plus any tax`,
  atPlanPrice: 'At your plan’s price',
  resumes: 'This also withdraws your cancellation.',
  replaces: 'This withdraws the change that you scheduled.',
  stays: 'The scheduled change still applies on its date.',
  usageGrows: 'Usage is billed too, and can still grow before the charge.',
  negative: (credit: string) => `Your ${credit} will fall below zero.`,
  losses: {
    paid_time: 'You give up time that you have paid for.',
    discount: 'Your discount ends.',
  } as Words,
  resumeTerms: (day: string) => `Nothing is due today. Your plan renews on ${day}.`,
  keepTerms: 'Nothing is due today. Your plan renews at its present price.',
  feedback: 'Why are you leaving? (optional)',
  confirm: 'Confirm',
  confirmPay: (amount: string) => `Confirm and pay ${amount}`,
  back: 'Go back',
  problem: 'That did not work. Please try again, or contact support.',
  problems: {
    network: 'We got no response. Try again: you will not be charged twice.',
    declined: 'Your payment was declined. Update your payment method and try again.',
    no_payment_method: 'Add a payment method first.',
    unpaid: 'An earlier payment must be settled first.',
    would_lose: 'This change would affect terms that you already have. Please contact support.',
    HKL_BUYER_STALE: 'Your account or the amount has changed. Please review it again.',
    HKL_BUYER_RATE_LIMITED: 'Too many requests. Please wait a minute.',
    HKL_BILLING_SUBSCRIBED: 'You already have a plan.',
    HKL_BILLING_UNSUPPORTED: 'This change is not possible here. Please use the billing portal.',
    HKL_BILLING_UNAVAILABLE: 'Our payment provider is not responding. Please try again shortly.',
    HKL_API_NOT_SIGNED_IN: 'Please sign in again.',
  } as Words,
}

type Words = Record<string, string | undefined>
type Account = NonNullable<BillingSnapshot['account']>
type Offer = NonNullable<BillingSnapshot['offers']>['offers'][number]
type Price = Offer['prices'][number]
type Item = NonNullable<Account['plan']>['items'][number]
type Quote = Awaited<ReturnType<typeof client.quote>>
type Action = Awaited<ReturnType<typeof client.change>>

interface PageProps {
  /** Where a visitor goes to sign in. */
  signInUrl?: string
  /** The bullet points of each product, and of `free`. Default: its entitlements and credits. */
  features?: Record<string, string[]>
}

const unloaded: BillingSnapshot = { errors: {} }

/** The account and the offers, kept current. Use it for display only: the server enforces access. */
export function useBilling() {
  return { client, ...useSyncExternalStore(client.subscribe, client.snapshot, () => unloaded) }
}

/** The whole page: the plan, balances, the offers and invoices. */
export function Billing(props: PageProps) {
  const { account, errors, checkout } = useBilling()
  useEffect(() => client.subscribe(() => {}, { invoices: true }), [])
  return (
    <Frame>
      {checkout && <Note tone="good">{texts.checkout[checkout]}</Note>}
      {account === undefined && errors.account && <Note tone="bad">{texts.unavailable}</Note>}
      {account && <Plan account={account} />}
      {account && <Balances account={account} />}
      <Offers {...props} />
      {account?.canManage && <Invoices />}
    </Frame>
  )
}

/** Only the offers, for a public page. */
export function Pricing(props: PageProps) {
  return (
    <Frame>
      <Offers {...props} />
    </Frame>
  )
}

/** For your layout. It shows nothing unless a payment needs attention. */
export function BillingBanner({ href = '/billing' }: { href?: string }) {
  const { account } = useBilling()
  if (!account) return null
  const text = hasFailed(account)
    ? outlook(account)
    : account.unpaidChange
      ? texts.unpaidChange(describe(account.unpaidChange.items))
      : account.topUps.some(({ state }) => state === 'stopped') && texts.topUpState.stopped
  if (!text) return null
  return (
    <Frame>
      <Note tone="bad" action={<a href={href}>{texts.review}</a>}>
        {text}
      </Note>
    </Frame>
  )
}

function Plan({ account }: { account: Account }) {
  const { offers } = useBilling()
  const { status, plan, scheduled, unpaidChange, pending, canManage } = account
  const can: Partial<Account['can']> = canManage ? account.can : {}
  const [ask, dialog] = useQuestion()
  const isOffered = offers?.offers.some((o) => o.prices.some(({ price }) => price === plan?.price))
  const without = status === 'granted' ? texts.access : offers?.free ? texts.free : texts.noPlan
  const [{ url } = { url: null }] = openInvoices()
  const pay = can.pay && (
    <Leave primary to={async () => (url ? { url } : client.portal())}>
      {texts.pay}
    </Leave>
  )
  const keep = can.keep && (
    <button
      onClick={() =>
        ask({
          title: texts.keep,
          text: texts.keepTerms,
          act: ({ revision }) => client.keep({ revision }),
        })
      }
    >
      {texts.keep}
    </button>
  )
  const resume = () =>
    ask({
      title: texts.resume,
      text: plan?.periodEnd ? texts.resumeTerms(date(plan.periodEnd)) : texts.keepTerms,
      act: ({ revision }) => client.resume({ revision }),
    })
  const cancel = () =>
    ask({
      title: texts.cancelTitle,
      quoted: { cancel: true },
      act: ({ revision, feedback }) => client.cancel({ revision, feedback }),
    })
  return (
    <section className="hl-card" aria-label={texts.yourPlan} data-status={status}>
      <h2 className="hl-muted">{texts.yourPlan}</h2>
      <p className="hl-row" role="status">
        <strong className="hl-title">{plan ? describe(plan.items) : without}</strong>
        {status !== 'none' && (
          <span
            className={`hl-badge ${hasFailed(account) ? 'hl-bad' : status === 'active' ? 'hl-good' : ''}`}
          >
            {texts.status[status]}
          </span>
        )}
      </p>
      {hasFailed(account) || status === 'confirming' ? (
        <Note tone={hasFailed(account) ? 'bad' : undefined} action={pay}>
          {outlook(account)}
        </Note>
      ) : (
        <p>{outlook(account)}</p>
      )}
      {unpaidChange && (
        <Note
          tone="bad"
          action={
            <>
              {pay}
              {keep}
            </>
          }
        >
          {texts.unpaidChange(describe(unpaidChange.items))}
        </Note>
      )}
      {scheduled && (
        <Note action={keep}>{texts.scheduled(describe(scheduled.items), date(scheduled.at))}</Note>
      )}
      {pending && status !== 'confirming' && <Note>{texts.pending[pending]}</Note>}
      {plan && isOffered === false && <p className="hl-muted">{texts.retired}</p>}
      {account.otherSubscriptions > 0 && <p className="hl-muted">{texts.others}</p>}
      {!canManage && <p className="hl-muted">{texts.readOnly}</p>}
      <div className="hl-row">
        {can.resume && (
          <button className="hl-primary" onClick={resume}>
            {texts.resume}
          </button>
        )}
        {can.portal && (
          <Leave to={() => client.portal({ flow: 'payment_method' })}>{texts.card}</Leave>
        )}
        {can.portal && <Leave to={() => client.portal()}>{texts.portal}</Leave>}
        {can.cancel && <button onClick={cancel}>{texts.cancel}</button>}
      </div>
      {dialog}
    </section>
  )
}

/** What happens next, in one or two sentences. */
function outlook({ status, plan, accessUntil }: Account): string {
  const { upcoming } = client.snapshot()
  const open = openInvoices()
  const owed = open.reduce((sum, { amount }) => sum + amount, 0)
  const failed = texts.failed(open[0] && money(owed, open[0]))
  const until = accessUntil ? date(accessUntil) : undefined
  const lasts = until && Date.parse(accessUntil ?? '') > Date.now() && texts.accessUntil(until)
  const charge = upcoming && texts.nextCharge(money(upcoming.amount, upcoming), date(upcoming.at))
  const sentences = {
    confirming: [texts.confirming],
    paused: [texts.paused, lasts],
    lapsed: [failed, texts.lapsed],
    past_due: [failed, until && texts.payBy(until)],
    ending: [until && texts.ends(until)],
    trialing: [plan?.trialEnd && texts.trialEnds(date(plan.trialEnd)), charge],
    active: [charge || (plan?.periodEnd && texts.renews(date(plan.periodEnd)))],
    granted: [lasts || texts.granted],
    ended: [texts.ended(until)],
    none: [texts.none],
  }
  return sentences[status].filter(Boolean).join(' ')
}

function Balances({ account }: { account: Account }) {
  const { offers } = useBilling()
  const balances = Object.entries(account.balances)
  const usage = Object.entries(account.usage).filter(([, { used, billable }]) => used || billable)
  const offered = account.can.topUp ? (offers?.offers ?? []).filter(({ topUp }) => topUp) : []
  const topUps = new Set([...account.topUps, ...offered].map(({ product }) => product))
  if (balances.length + usage.length === 0) return null
  return (
    <section className="hl-card" aria-label={texts.balances}>
      <h2 className="hl-muted">{texts.balances}</h2>
      <div className="hl-grid">
        {balances.map(([credit, balance]) => (
          <div key={credit}>
            <p>
              <strong className="hl-title">{number(balance)}</strong> {texts.left(credit)}
            </p>
            {balance < 0 && <p className="hl-muted">{texts.debt}</p>}
            {account.frozen[credit] && (
              <p className="hl-muted">{texts.frozen(account.frozen[credit])}</p>
            )}
          </div>
        ))}
        {usage.map(([meter, { used, periodEnd }]) => (
          <p key={meter}>
            <strong className="hl-title">{number(used)}</strong>{' '}
            {texts.used(meter, date(periodEnd))}
          </p>
        ))}
      </div>
      {[...topUps].map((product) => (
        <TopUp key={product} account={account} product={product} />
      ))}
    </section>
  )
}

/** The text beside the switch is what the buyer agrees to. */
function TopUp({ account, product }: { account: Account; product: string }) {
  const offer = useBilling().offers?.offers.find((each) => each.product === product)
  const [ask, dialog] = useQuestion()
  const { run, error } = useRun()
  const stored = account.topUps.find((each) => each.product === product)
  const isOn = stored !== undefined && stored.state !== 'stopped'
  const rule = isOn ? stored : offer?.topUp
  if (!rule) return null
  const [price] = offer?.prices ?? []
  const units = (isOn ? stored.quantity : offer?.quantity?.min) ?? 1
  const cost = price?.amount ? ` (${texts.beforeTax(money(price.amount * units, price))})` : ''
  const terms = texts.topUpTerms(rule.below, rule.credit, nameOf(product) + cost, rule.maxPerMonth)
  const toggle = () =>
    isOn
      ? run(() => client.topUp({ product, on: false }))
      : ask({
          title: texts.turnOn,
          text: `${terms} ${texts.topUpNow}`,
          act: async ({ revision }) => void (await client.topUp({ product, on: true, revision })),
        })
  return (
    <>
      <label className="hl-switch">
        <input
          type="checkbox"
          role="switch"
          checked={isOn}
          disabled={!account.canManage}
          onChange={toggle}
        />
        <span>
          <strong>{texts.topUp}</strong>
          <br />
          <span className="hl-muted">{terms}</span>
        </span>
      </label>
      {stored && stored.state !== 'on' && (
        <Note tone={isOn ? undefined : 'bad'}>{texts.topUpState[stored.state]}</Note>
      )}
      {error && <Note tone="bad">{error}</Note>}
      {dialog}
    </>
  )
}

function Offers(props: PageProps) {
  const { offers, account, errors } = useBilling()
  const [picked = account?.plan ? periodOf(account.plan) : '', pick] = useState<string>()
  const [ask, dialog] = useQuestion()
  const group = useId()
  if (!offers) return <Note>{errors.offers ? texts.unavailable : texts.loading}</Note>
  const all = offers.offers.flatMap((offer) => offer.prices.map((price) => ({ offer, price })))
  const periods = [...new Set(all.map(({ price }) => periodOf(price)))].filter(Boolean)
  const period = periods.includes(picked) ? picked : periods[0]
  // A plan without a price for this period shows its first one.
  const plans = offers.offers.flatMap((offer) => {
    const own = all.filter((each) => each.offer === offer && each.price.interval)
    const matching = own.filter(({ price }) => periodOf(price) === period)
    return matching.length > 0 ? matching : own.slice(0, 1)
  })
  const extras = all.filter(({ price }) => !price.interval)
  const cards = (some: typeof all) =>
    some.map((each) => (
      <OfferCard key={each.price.price + account?.revision} ask={ask} {...each} {...props} />
    ))
  return (
    <>
      {plans.length > 0 && (
        <section aria-label={texts.plans}>
          <div className="hl-row hl-apart">
            <h2>{texts.plans}</h2>
            {periods.length > 1 && (
              <div className="hl-periods" role="radiogroup" aria-label={texts.period}>
                {periods.map((each) => (
                  <label key={each}>
                    <input
                      type="radio"
                      name={group}
                      checked={each === period}
                      onChange={() => pick(each)}
                    />
                    {texts.billed(each)}
                  </label>
                ))}
              </div>
            )}
          </div>
          <div className="hl-grid">
            {offers.free && !account?.plan && (
              <div className="hl-card">
                <h3>{texts.free}</h3>
                {plans[0] && (
                  <p>
                    <strong className="hl-price">{money(0, plans[0].price)}</strong>
                  </p>
                )}
                <List lines={props.features?.['free'] ?? featuresOf(offers.free)} />
                {account === null && <SignIn {...props} />}
              </div>
            )}
            {cards(plans)}
          </div>
        </section>
      )}
      {extras.length > 0 && (
        <section aria-label={texts.extras}>
          <h2>{texts.extras}</h2>
          <div className="hl-grid hl-narrow">{cards(extras)}</div>
        </section>
      )}
      {dialog}
    </>
  )
}

function OfferCard({
  offer,
  price,
  ask,
  ...props
}: PageProps & { offer: Offer; price: Price; ask(question: Question): void }) {
  const { account, checkout } = useBilling()
  const { product } = offer
  const period = periodOf(price)
  const plan = period && !account?.can.checkout ? account?.plan : undefined
  const { min = 1, max = 1 } = offer.quantity ?? {}
  const held = (name: string) => plan?.items.find((each) => each.product === name)?.quantity ?? 0
  // The seller may have agreed on a number outside the offer's range. It stays while the product does.
  const agreed = (name: string) => (plan?.product === product && held(name)) || undefined
  const [typed, setTyped] = useState<Words>({})
  const { run, error, isBusy } = useRun()

  const beside = <P extends Offer['with'][number]>(some: readonly P[]) =>
    some.flatMap((each) => {
      const found =
        each.prices.find((o) => periodOf(o) === period) ?? (each.meter && each.prices[0])
      return found ? { ...each, price: found } : []
    })
  const addOns = beside(offer.addOns).map((each) => ({
    ...each,
    quantity: Number(
      typed[each.product] ?? agreed(each.product) ?? Math.min(held(each.product), each.max),
    ),
  }))
  const nearest = Math.min(Math.max(plan?.quantity ?? 1, min), max)
  const quantity = offer.quantity ? Number(typed[product] ?? agreed(product) ?? nearest) : 1
  const isOwn = plan?.product === product && periodOf(plan) === period
  // A subscriber on a retired price keeps it when only the seats change.
  const keepsPrice =
    isOwn && (plan.price === price.price || !offer.prices.some((o) => o.price === plan.price))
  const isRetired = keepsPrice && plan.price !== price.price
  const isCurrent =
    keepsPrice &&
    (!offer.quantity || quantity === plan.quantity) &&
    addOns.every((o) => o.quantity === held(o.product))
  const choice: Choice = {
    product,
    ...(!keepsPrice && { price: price.price }),
    ...(offer.quantity && { quantity }),
    addOns: Object.fromEntries(
      addOns.filter((o) => o.quantity !== held(o.product)).map((o) => [o.product, o.quantity]),
    ),
  }
  const submit = () => {
    if (!plan) return run(() => client.checkout(choice).then(leave))
    if (!account?.can.change) return run(() => client.portal().then(leave))
    const items = [{ price, quantity }, ...addOns].map((o) => ({
      ...o.price,
      quantity: o.quantity,
    }))
    return ask({
      title: texts.changeTitle(describe(items.filter((o) => o.quantity > 0))),
      quoted: choice,
      act: ({ revision, dueNow }) => client.change({ ...choice, revision, dueNow }),
    })
  }

  const name = nameOf(product)
  const trialDays = account?.trials.includes(product) ? price.trialDays : null
  const start = !period ? texts.buy(name) : trialDays ? texts.trial(trialDays) : texts.choose(name)
  const change = !account?.can.change ? texts.inPortal : isOwn ? texts.update : texts.switchTo(name)
  const isInGoodStanding = ['active', 'trialing', 'ending'].includes(account?.status ?? '')
  const isAllowed = plan
    ? isInGoodStanding && account?.can.portal && !isCurrent
    : !period || account?.can.checkout
  const perSeat = period !== '' && offer.quantity?.max !== 1
  const count = (of: string, value: number, least: number, most: number) =>
    most === 1 ? (
      <input
        type="checkbox"
        checked={value > 0}
        onChange={({ target }) => setTyped({ ...typed, [of]: target.checked ? '1' : '0' })}
      />
    ) : (
      <input
        type="number"
        required
        {...(value !== agreed(of) && { min: least, max: most })}
        value={typed[of] ?? value}
        onChange={({ target }) => setTyped({ ...typed, [of]: target.value })}
      />
    )
  return (
    <form
      className={`hl-card ${keepsPrice ? 'hl-current' : ''}`}
      aria-label={name}
      onSubmit={(event) => (event.preventDefault(), submit())}
    >
      <h3>{name}</h3>
      <p>
        <strong className="hl-price">
          {price.amount === null ? texts.tiered : money(price.amount, price)}
        </strong>{' '}
        {period && <span className="hl-muted">{texts.per(period, perSeat)}</span>}
      </p>
      {isRetired && <p className="hl-muted">{texts.earlierPrice}</p>}
      <List
        lines={[
          ...(props.features?.[product] ?? featuresOf(offer, period, perSeat)),
          ...tiersOf(price),
          ...beside(offer.with).map((each) => priceLine(each.price)),
        ]}
      />
      {max > min && (
        <label className="hl-field">
          {period ? texts.seats : texts.quantity}
          {count(product, quantity, min, max)}
        </label>
      )}
      {quantity > 1 && price.amount !== null && !isRetired && (
        <p className="hl-muted">{texts.total(money(price.amount * quantity, price))}</p>
      )}
      {addOns.map((each) => (
        <label className="hl-field" key={each.product}>
          {priceLine(each.price)}
          {count(each.product, each.quantity, 0, each.max)}
        </label>
      ))}
      {offer.topUp && <p className="hl-muted">{texts.savesCard}</p>}
      {error && <Note tone="bad">{error}</Note>}
      {account === null && <SignIn {...props} />}
      {account?.canManage && (
        <button
          className="hl-primary"
          disabled={!isAllowed || checkout === 'pending'}
          aria-busy={isBusy}
        >
          {isCurrent ? texts.current : plan && isInGoodStanding ? change : start}
        </button>
      )}
    </form>
  )
}

function Invoices() {
  const { invoices: page, errors } = useBilling()
  const { run, error } = useRun()
  if (!page?.invoices.length && !errors.invoices) return null
  return (
    <section className="hl-card" aria-label={texts.invoices}>
      <h2 className="hl-muted">{texts.invoices}</h2>
      {page && (
        <table>
          <thead>
            <tr>
              {texts.columns.map((column) => (
                <th key={column}>{column}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {page.invoices.map((each) => (
              <tr key={each.id}>
                <td>{date(each.date)}</td>
                <td>{money(each.amount, each)}</td>
                <td>{texts.invoiceState[each.state] ?? capitalized(each.state)}</td>
                <td>
                  {each.url && <a href={each.url}>{texts.view}</a>}{' '}
                  {each.pdf && <a href={each.pdf}>{texts.pdf}</a>}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {(errors.invoices || error) && <Note>{texts.unavailable}</Note>}
      {page?.cursor && (
        <button onClick={() => run(() => client.invoices({ cursor: page.cursor }))}>
          {texts.more}
        </button>
      )}
    </section>
  )
}

/** What a dialog asks before an action. */
interface Question {
  title: string
  text?: string
  quoted?: Choice | { cancel: true }
  act(agreed: {
    revision?: string | undefined
    dueNow: number | null
    feedback: string
  }): Promise<Action | void>
}

function useQuestion(): [(question: Question) => void, ReactNode] {
  const [question, ask] = useState<Question>()
  return [ask, question && <Confirmation {...question} onClose={() => ask(undefined)} />]
}

function Confirmation({ title, text, quoted, act, onClose }: Question & { onClose(): void }) {
  // The buyer agrees on the account as it was when the dialog opened.
  const [{ account }] = useState(client.snapshot)
  const revision = account?.revision
  const [quote, setQuote] = useState<Quote>()
  const [feedback, setFeedback] = useState('')
  const { run, error, code, isBusy } = useRun()
  const dialog = useRef<HTMLDialogElement>(null)
  const heading = useId()
  const isCancel = quoted !== undefined && 'cancel' in quoted
  const fetchQuote = async () => {
    setQuote(undefined)
    const fetched = quoted && (await client.quote({ ...quoted, revision }))
    if (fetched?.refusal) throw fetched.refusal
    setQuote(fetched)
  }
  useEffect(() => {
    if (dialog.current?.open) return
    dialog.current?.showModal()
    void run(fetchQuote)
    // eslint-disable-next-line react-hooks/exhaustive-deps -- It runs once, when the dialog opens.
  }, [])
  const confirm = async () => {
    const result = await act({ revision, dueNow: quote?.dueNow ?? null, feedback }).catch(
      async (failure: BillingClientError) => {
        if (failure.code === 'HKL_BUYER_STALE') await fetchQuote()
        throw failure
      },
    )
    if (result?.status === 'refused') throw result
    dialog.current?.close()
    if (result?.status === 'needs_payment') leave(result)
  }
  return (
    <dialog
      ref={dialog}
      aria-labelledby={heading}
      onClose={onClose}
      onCancel={(event) => isBusy && event.preventDefault()}
    >
      <div className="hl-card">
        <h2 id={heading}>{title}</h2>
        <div className="hl-terms" aria-live="polite">
          {text && <p>{text}</p>}
          {quoted && !quote && !error && <p>{texts.loading}</p>}
          {quote && account && <Terms quote={quote} account={account} isCancel={isCancel} />}
        </div>
        {isCancel && (
          <label>
            {texts.feedback}
            <textarea
              maxLength={500}
              rows={2}
              value={feedback}
              onChange={({ target }) => setFeedback(target.value)}
            />
          </label>
        )}
        {error && (
          <Note
            tone="bad"
            action={
              /UNSUPPORTED|declined|no_payment|unpaid/.test(code) && (
                <Leave to={() => client.portal()}>{texts.portal}</Leave>
              )
            }
          >
            {error}
          </Note>
        )}
        <div className="hl-row hl-end">
          <button onClick={() => dialog.current?.close()}>{texts.back}</button>
          <button
            className="hl-primary"
            disabled={quoted && !quote}
            aria-busy={isBusy}
            onClick={() => run(confirm)}
          >
            {isCancel
              ? texts.cancel
              : quote?.dueNow
                ? texts.confirmPay(money(quote.dueNow, quote))
                : texts.confirm}
          </button>
        </div>
      </div>
    </dialog>
  )
}

function Terms({
  quote,
  account,
  isCancel,
}: {
  quote: Quote
  account: Account
  isCancel: boolean
}) {
  const { dueNow, credited, effectiveAt, next } = quote
  const unknown = isCancel ? texts.unbilled : next?.at ? texts.prorated : texts.newPeriod
  const rows = [
    [texts.dueToday, dueNow === null ? unknown : money(dueNow, quote)],
    [texts.credited, credited && money(credited, quote)],
    [
      isCancel ? texts.accessEnds : texts.applies,
      quote.when === 'now' ? texts.now : effectiveAt && date(effectiveAt),
    ],
    next
      ? [
          texts.next(next.at && date(next.at)),
          next.amount === null ? texts.atPlanPrice : texts.beforeTax(money(next.amount, quote)),
        ]
      : [],
  ].filter(([, value]) => value)
  const notes = [
    quote.resumes && texts.resumes,
    account.scheduled && (quote.keepsSchedule ? texts.stays : texts.replaces),
    Object.values(account.usage).some(({ billable }) => billable) && texts.usageGrows,
    ...Object.entries(quote.balances).map(([credit, after]) => after < 0 && texts.negative(credit)),
    ...quote.losses.map(({ kind }) => texts.losses[kind]),
  ].filter(Boolean)
  return (
    <>
      <dl>
        {rows.map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      {notes.length > 0 && <p className="hl-muted">{notes.join(' ')}</p>}
    </>
  )
}

/** Runs one request at a time, and turns its failure into a text. */
function useRun() {
  const running = useRef(false)
  const [state, setState] = useState({ isBusy: false, code: '', error: '' })
  const run = async (work: () => Promise<unknown>) => {
    if (running.current) return
    running.current = true
    setState({ isBusy: true, code: '', error: '' })
    const failure = await work().then(
      () => ({ code: '', error: '' }),
      ({ code, message }: BillingClientError) => ({
        code,
        error: code === 'HKL_BUYER_REFUSED' ? message : (texts.problems[code] ?? texts.problem),
      }),
    )
    running.current = false
    setState({ isBusy: false, ...failure })
  }
  return { run, ...state }
}

/** A button that leads to a page of the provider. */
function Leave({
  to,
  primary,
  children,
}: {
  to(): Promise<{ url: string }>
  primary?: boolean
  children: string
}) {
  const { run, error, isBusy } = useRun()
  return (
    <>
      <button
        className={primary ? 'hl-primary' : ''}
        aria-busy={isBusy}
        onClick={() => run(() => to().then(leave))}
      >
        {children}
      </button>
      {error && <span role="alert">{error}</span>}
    </>
  )
}

function Note({
  tone,
  action,
  children,
}: {
  tone?: 'good' | 'bad' | undefined
  action?: ReactNode
  children: string
}) {
  return (
    <div className={`hl-note hl-row ${tone ? `hl-${tone}` : ''}`}>
      <p role={tone === 'bad' ? 'alert' : 'status'}>{children}</p>
      {action}
    </div>
  )
}

function SignIn({ signInUrl = '/sign-in' }: PageProps) {
  return (
    <a className="hl-primary" href={signInUrl}>
      {texts.signIn}
    </a>
  )
}

function List({ lines }: { lines: string[] }) {
  return (
    <ul>
      {lines.map((line) => (
        <li key={line}>{line}</li>
      ))}
    </ul>
  )
}

function Frame({ children }: { children: ReactNode }) {
  return (
    <div className="hl">
      <style>{styles}</style>
      {children}
    </div>
  )
}

const leave = ({ url }: { url: string }) => window.location.assign(url)
const hasFailed = ({ status }: Account) => status === 'past_due' || status === 'lapsed'
const openInvoices = () =>
  client.snapshot().invoices?.invoices.filter(({ state }) => state === 'open') ?? []
const number = (value: number) => value.toLocaleString(locale)
const date = (time: string) => new Date(time).toLocaleDateString(locale, { dateStyle: 'medium' })
const capitalized = (text: string) => text.charAt(0).toUpperCase() + text.slice(1)

/** `month`, `3 months`, or nothing for a one-time price. */
function periodOf({ interval, intervalCount }: Pick<Item, 'interval' | 'intervalCount'>): string {
  return (intervalCount ?? 1) > 1 ? `${intervalCount} ${interval}s` : (interval ?? '')
}

/** A unit of usage can cost a fraction of a cent. */
function money(amount: number, { currency, exponent }: { currency: string; exponent: number }) {
  return (amount / 10 ** exponent).toLocaleString(locale, {
    style: 'currency',
    currency,
    maximumFractionDigits: 8,
  })
}

function productOf(name: string) {
  const offers = client.snapshot().offers?.offers ?? []
  return offers
    .flatMap((each) => [each, ...each.addOns, ...each.with])
    .find(({ product }) => product === name)
}

const nameOf = (product: string) => capitalized(productOf(product)?.name ?? product)

/** Such as "Pro + Archive (3 seats, yearly)". */
function describe(items: readonly Item[]): string {
  const { offers, account } = client.snapshot()
  const isPlan = ({ product }: Item) =>
    product === account?.plan?.product || offers?.offers.some((o) => o.product === product)
  const plan = items.find(isPlan) ?? items[0]
  if (!plan) return texts.noPlan
  const addOns = items
    .filter((item) => item !== plan && !productOf(item.product)?.meter)
    .map(({ product, quantity }) => ` + ${quantity > 1 ? `${quantity} × ` : ''}${nameOf(product)}`)
  const terms = [
    plan.quantity > 1 && texts.seatCount(plan.quantity),
    plan.interval && texts.billed(periodOf(plan)).toLowerCase(),
  ].filter(Boolean)
  return nameOf(plan.product) + addOns.join('') + (terms.length > 0 ? ` (${terms.join(', ')})` : '')
}

function featuresOf(
  of:
    | Pick<Offer, 'entitlements' | 'flat' | 'credits'>
    | NonNullable<NonNullable<BillingSnapshot['offers']>['free']>,
  period = '',
  perSeat = false,
): string[] {
  return [
    ...Object.entries(of.credits).map(([credit, rule]) => {
      const { amount, every = period } = typeof rule === 'number' ? { amount: rule } : rule
      return texts.allowance(amount, credit, every, perSeat)
    }),
    ...Object.entries(of.entitlements).map(([name, limit]) =>
      limit === 1
        ? capitalized(name)
        : limit >= 1e15
          ? `${texts.unlimited} ${name}`
          : texts.allowance(limit, name, '', perSeat && 'flat' in of && !of.flat.includes(name)),
    ),
  ]
}

function tiersOf(price: Price): string[] {
  const lines = (price.tiers ?? []).map(({ upTo, unitAmount, flatAmount }, index, tiers) => {
    const parts = [
      flatAmount && money(flatAmount, price),
      unitAmount && texts.each(money(unitAmount, price)),
    ]
    return texts.tier(
      (tiers[index - 1]?.upTo ?? 0) + 1,
      upTo,
      parts.filter(Boolean).join(' + ') || texts.included,
    )
  })
  return price.tiersMode === 'volume' ? [...lines, texts.volume] : lines
}

function priceLine(price: Price): string {
  const every = price.interval ? ` ${texts.per(periodOf(price), false)}` : ''
  const cost =
    price.amount === null ? tiersOf(price).join('. ') : money(price.amount, price) + every
  return `${nameOf(price.product)} (${cost || texts.tiered})`
}

// The colors follow the `color-scheme` of your page: set it to `light dark` to follow the system.
const styles = `
.hl {
  --hl-text: light-dark(#17181c, #f1f2f4);
  --hl-muted: light-dark(#585d68, #a6abb7);
  --hl-surface: light-dark(#ffffff, #1b1d22);
  --hl-subtle: light-dark(#f2f3f6, #282b33);
  --hl-line: light-dark(#dcdee4, #383c46);
  --hl-accent: light-dark(#4338ca, #a5b0ff);
  --hl-on-accent: light-dark(#ffffff, #14152b);
  --hl-good: light-dark(#11602f, #86e0a8);
  --hl-bad: light-dark(#a11a1a, #ffb0ab);
  display: grid; grid-template-columns: minmax(0, 1fr); gap: 1.5rem; line-height: 1.5; overflow-wrap: anywhere;
}
.hl * { box-sizing: border-box; margin: 0; }
.hl :focus-visible, .hl-periods label:has(:focus-visible) { outline: 2px solid var(--hl-accent); outline-offset: 2px; }
.hl section, .hl-card, .hl-terms { display: flex; flex-direction: column; gap: 0.875rem; }
.hl-card { padding: 1.25rem; border: 1px solid var(--hl-line); border-radius: 0.875rem; background: var(--hl-surface); color: var(--hl-text); }
.hl-current { border-color: var(--hl-accent); box-shadow: 0 0 0 1px var(--hl-accent); }
.hl-grid { display: grid; gap: 1rem; grid-template-columns: repeat(auto-fit, minmax(min(15rem, 100%), 1fr)); }
.hl-narrow { grid-template-columns: repeat(auto-fill, minmax(min(17rem, 100%), 1fr)); }
.hl-row { display: flex; flex-wrap: wrap; gap: 0.625rem; align-items: center; }
.hl-row:empty { display: none; }
.hl-apart { justify-content: space-between; }
.hl-end { justify-content: flex-end; }
.hl h2, .hl h3 { font-size: 1.125rem; font-weight: 600; }
.hl .hl-muted { color: var(--hl-muted); font-size: 0.875rem; }
.hl-title { font-size: 1.375rem; font-weight: 650; letter-spacing: -0.01em; }
.hl-price { font-size: 1.875rem; font-weight: 650; letter-spacing: -0.02em; line-height: 1.1; }
.hl-badge, .hl-note { background: var(--hl-subtle); color: var(--hl-text); }
.hl-badge { padding: 0.125rem 0.625rem; border-radius: 1rem; font-size: 0.8125rem; font-weight: 600; }
.hl-note { padding: 0.75rem 1rem; border-radius: 0.625rem; }
.hl-note p { flex: 1 1 14rem; }
.hl-good { color: var(--hl-good); }
.hl-bad { color: var(--hl-bad); }
.hl-good, .hl-bad { background: color-mix(in srgb, currentColor 10%, var(--hl-surface)); }
.hl ul { flex: 1; padding: 0 0 0 1.125rem; list-style: disc; font-size: 0.9375rem; }
.hl li + li { margin-top: 0.25rem; }
.hl li::marker { color: var(--hl-accent); }
.hl a { color: var(--hl-accent); text-decoration: underline; }
.hl :is(button, a, input, textarea) { font: inherit; }
.hl :is(button, textarea), .hl [type=number], .hl .hl-primary { padding: 0.5rem 0.875rem; border: 1px solid var(--hl-line); border-radius: 0.5rem; background: var(--hl-surface); color: var(--hl-text); }
.hl button, .hl .hl-primary { min-height: 2.625rem; font-size: 0.9375rem; font-weight: 550; text-align: center; text-decoration: none; cursor: pointer; }
.hl .hl-primary { border-color: transparent; background: var(--hl-accent); color: var(--hl-on-accent); }
.hl :is(button:enabled, a):hover { filter: brightness(0.95); }
.hl button:disabled { background: var(--hl-subtle); color: var(--hl-muted); cursor: default; }
.hl button[aria-busy=true] { opacity: 0.7; cursor: progress; }
.hl textarea { display: block; width: 100%; margin-top: 0.25rem; }
.hl [type=number] { flex: none; width: 5.5rem; }
.hl [type=checkbox] { flex: none; width: 1.5rem; height: 1.5rem; accent-color: var(--hl-accent); }
.hl-field { display: flex; gap: 0.75rem; align-items: center; justify-content: space-between; font-size: 0.9375rem; }
.hl-switch { display: flex; gap: 0.75rem; padding-top: 1rem; border-top: 1px solid var(--hl-line); }
.hl [role=switch] { appearance: none; width: 2.625rem; border: 1px solid transparent; border-radius: 1rem; cursor: pointer; background: radial-gradient(circle, var(--hl-surface) 0.5rem, transparent 0.55rem) left / 1.375rem no-repeat var(--hl-muted); }
.hl [role=switch]:checked { background-color: var(--hl-accent); background-position: right; }
.hl-periods { display: flex; flex-wrap: wrap; padding: 0.25rem; border-radius: 0.625rem; background: var(--hl-subtle); color: var(--hl-text); }
.hl-periods label { position: relative; padding: 0.375rem 0.875rem; border-radius: 0.4375rem; font-size: 0.9375rem; }
.hl-periods label:has(:checked) { background: var(--hl-surface); box-shadow: 0 0 0 1px var(--hl-line); font-weight: 600; }
.hl-periods input { position: absolute; inset: 0; width: 100%; height: 100%; opacity: 0; cursor: pointer; }
.hl table { width: 100%; border-collapse: collapse; font-size: 0.875rem; overflow-wrap: normal; }
.hl :is(th, td) { padding: 0.625rem 0.5rem 0.625rem 0; text-align: start; }
.hl :is(th, td):last-child { padding-right: 0; text-align: end; }
.hl td { border-top: 1px solid var(--hl-line); }
.hl dialog { width: 30rem; max-width: calc(100vw - 1.5rem); margin: auto; padding: 0; border: 0; background: none; }
.hl dialog::backdrop { background: #0009; }
.hl dl div { display: flex; gap: 1rem; justify-content: space-between; padding: 0.5rem 0; border-bottom: 1px solid var(--hl-line); }
.hl dd { font-weight: 600; text-align: end; }
`
