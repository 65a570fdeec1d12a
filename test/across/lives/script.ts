/** A life as plain data: a generated catalogue and a list of steps. Any subset of the steps can be played. */
import type { Product } from '../../../src/billing/rules/options.ts'
import { seededRandom } from '../../support/seeded-random.ts'

const providers = ['flexible', 'classic', 'polar', 'paddle', 'flexible', 'lemon', 'polar'] as const
export const plans = ['basic', 'pro', 'max'] as const

export type Plan = (typeof plans)[number]
export type Interval = 'month' | 'year'

/** The features of a shop. Each optional one can be left out when a life is shrunk. */
export interface Shop {
  /** `flexible` and `classic` are Stripe's billing modes. */
  readonly provider: (typeof providers)[number]
  readonly credits?: boolean
  readonly expires?: 'period' | 'renewal'
  readonly monthlyCredits?: boolean
  readonly packDays?: number
  /** All plans have one metered price, each has its own, or only `pro` has one. */
  readonly meter?: 'shared' | 'own' | 'pro'
  readonly included?: number
  readonly tiers?: 'graduated' | 'volume'
  readonly trial?: boolean
  readonly graceDays?: number
  /** How a subscriber on Stripe pays after the checkout. Default: by card. */
  readonly paysBy?: 'debit' | 'invoice'
  /** The buyer on Stripe pays in euros: by a second currency of each price, or by prices that are listed after those in dollars. */
  readonly euros?: 'options' | 'ids'
  /** Stripe's prices include tax. */
  readonly inclusiveTax?: boolean
  /** The page also offers `support`, in a group of its own or in none. */
  readonly support?: 'grouped' | 'ungrouped'
  /** The buyer subscribes on the page, and the server decides the seats. */
  readonly serverSeats?: boolean
  /** The seed of Stripe's answers to its open questions. Default: the believed ones. */
  readonly answers?: number
  /** What has Stripe's shapes from before 2025-03-31: only the events, or the responses too. */
  readonly older?: 'events' | 'all'
  /** The first subscription comes from a Payment Link, which has a reference and no tag. */
  readonly link?: boolean
  /** Checkout makes an invoice for each pack. */
  readonly receipts?: boolean
  /** The shop had `orders` before it added billing, and keeps them. Its `creates` declines every sale. */
  readonly orders?: boolean
  /** `pro` is also listed by its product's id, and that product has a fee: on Stripe's Payment Link, or as a charge on Paddle. */
  readonly fee?: boolean
  /** At the end of the life, the shop adds this provider. */
  readonly movesTo?: 'flexible' | 'polar' | 'paddle'
  /** How the subscriber gets there. Default: not at all. */
  readonly movesBy?: 'import' | 'checkout'
  /** The shop then removes the old source, and repairs what it leaves behind. */
  readonly retires?: boolean
  /** A mover charges back the last payment at the old source. */
  readonly chargesBack?: boolean
}

export interface Choice {
  readonly plan?: Plan
  readonly interval?: Interval
  readonly quantity?: number
  readonly servers?: number
  readonly coupon?: keyof typeof coupons
  readonly prorate?: 'next_invoice' | 'none'
}

/** `do` names a function of `steps.ts`. */
export interface Step extends Choice {
  readonly do: string
  readonly when?: 'now' | 'period_end'
  readonly resume?: boolean
  readonly endTrial?: boolean
  /** Repeats a change that is refused for its losses, and accepts them. */
  readonly insists?: boolean
  readonly amount?: number
  readonly share?: number
  readonly hours?: number
  /** Counts back from the newest sale. */
  readonly nth?: number
  /** For `failRefund` and `cancelPause`: the app makes the call. With `again`, support repeats the refund. */
  readonly byApp?: boolean
  readonly again?: boolean
  readonly won?: boolean
  readonly byTeam?: boolean
  readonly webhooks?: 'lost' | 'reversed' | 'twice'
}

export interface Script {
  readonly shop: Shop
  readonly steps: readonly Step[]
}

export interface Price {
  readonly id: string
  readonly product: string
  readonly interval: Interval | 'once'
  /** Cents for one unit. */
  readonly amount: number
  readonly kind: 'plan' | 'addOn' | 'usage' | 'once'
}

export const coupons = {
  tenth: { percentOff: 10, duration: 'forever' },
  half: { percentOff: 50, months: 2 },
  loyal: { percentOff: 30, duration: 'forever' },
  first: { percentOff: 100, months: 1 },
} as const

export const tokensOf: Record<string, number> = { basic: 1000, pro: 4000, max: 9000, pack: 500 }
export const trialTokens = 50

const recurring: [string, number, Price['kind']][] = [
  ['basic', 1000, 'plan'],
  ['pro', 3000, 'plan'],
  ['max', 9000, 'plan'],
  ['servers', 500, 'addOn'],
  ...plans.map((plan): [string, number, 'usage'] => [`${plan}Events`, 5, 'usage']),
]

/** Ids are numbers, because Lemon Squeezy has no others. */
export const prices: readonly Price[] = [
  ...recurring.flatMap(([product, amount, kind]) => [
    { product, kind, interval: 'month' as const, amount },
    { product, kind, interval: 'year' as const, amount: kind === 'usage' ? amount : amount * 10 },
  ]),
  { product: 'pack', kind: 'once', interval: 'once', amount: 1000 } as const,
  { product: 'course', kind: 'once', interval: 'once', amount: 5000 } as const,
  { product: 'support', kind: 'addOn', interval: 'month', amount: 700 } as const,
  { product: 'fee', kind: 'once', interval: 'once', amount: 2500 } as const,
].map((price, at) => ({ ...price, id: String(7001 + at) }))

export const priceOf = (product: string, interval: string): Price =>
  prices.find((each) => each.product === product && each.interval === interval)!

export const priceById = (id: unknown): Price => prices.find((each) => each.id === String(id))!

/** The provider's product that has the fee. */
export const productOfFee = `pro_${priceOf('pro', 'month').id}`

export const isStripe = ({ provider }: Shop): boolean => ['flexible', 'classic'].includes(provider)

/** The product whose metered price comes with a plan. */
export function meterOf({ meter }: Shop, plan: string): string | undefined {
  if (meter === 'shared') return 'proEvents'
  return meter === 'own' || meter === plan ? `${plan}Events` : undefined
}

/** Odd releases sell one more product, so that two deployments are a change and its rollback. */
export function productsOf(
  shop: Shop,
  release: number,
  sources: readonly string[] = ['shop'],
): Record<string, Product> {
  const idsAt = (source: string, product: string) =>
    prices
      .filter((each) => each.product === product)
      .flatMap(({ id, kind }) =>
        source === 'shop' && shop.euros === 'ids' && kind !== 'once' ? [`usd${id}`, id] : id,
      )
  const ids = (product: string) =>
    Object.fromEntries(
      sources.map((source) => {
        const hasFee = shop.fee && source === 'shop' && product === 'pro'
        return [source, [...idsAt(source, product), ...(hasFee ? [productOfFee] : [])]]
      }),
    )
  const expiry = shop.packDays && { expires: { days: shop.packDays } }
  const products: Record<string, Product> = {
    servers: { ids: ids('servers'), entitlements: { servers: 1 } },
    pack: { ids: ids('pack'), credits: { tokens: { amount: tokensOf['pack']!, ...expiry } } },
    ...(shop.support && {
      support: {
        ids: ids('support'),
        entitlements: ['support'],
        ...(shop.support === 'grouped' && { group: 'support' }),
      },
    }),
    ...(release % 2 === 1 && { course: { ids: ids('course'), entitlements: ['course'] } }),
  }
  for (const plan of plans) {
    const meter = meterOf(shop, plan)
    const tokens = {
      amount: tokensOf[plan]!,
      trial: plan === 'max' ? { flat: trialTokens } : trialTokens,
      ...(shop.expires && { expires: shop.expires }),
      ...(shop.monthlyCredits && { every: 'month' as const }),
    }
    products[plan] = {
      ...{ ids: ids(plan), group: 'plan', entitlements: { [plan]: 1 } },
      ...(shop.credits && { credits: { tokens } }),
      ...(shop.trial && isStripe(shop) && { trialDays: 14 }),
      ...(meter && (isStripe(shop) ? { with: [meter] } : { meter: 'events' })),
    }
    if (meter && isStripe(shop)) products[meter] = { ids: ids(meter), meter: 'events' }
  }
  return products
}

const corrections = [
  'refund',
  'dashboardRefund',
  'failRefund',
  'dispute',
  'chargeBack',
  'closeDispute',
  'move',
  'merge',
  'dashboardEnd',
  'restore',
  'rollback',
  'collect',
]

/** An ordinary life has no refund, dispute, correction by support, restore or rollback. */
export const isOrdinary = ({ steps }: Script): boolean =>
  !steps.some((step) => corrections.includes(step.do))

export function generate(seed: number): Script {
  const random = seededRandom(Math.imul(seed, 0x9e3779b1))
  const pick = <const T>(...values: T[]): T => values[Math.floor(random() * values.length)]!
  const maybe = <const T>(chance: number | boolean, ...values: T[]): T | undefined =>
    random() < Number(chance) ? pick(...values) : undefined
  const provider = providers[seed % providers.length]!
  const onStripe = isStripe({ provider })
  const hasItems = onStripe || provider === 'paddle'
  const canSchedule = onStripe || provider === 'polar'
  const shop = {
    provider,
    credits: maybe(provider === 'lemon' ? 0.4 : 0.85, true),
    expires: maybe(0.5, 'period', 'renewal'),
    monthlyCredits: maybe(0.25, true),
    packDays: maybe(0.3, 45),
    meter: maybe(canSchedule && 0.6, 'shared', 'own', 'pro'),
    included: maybe(onStripe && 0.3, 100),
    tiers: maybe(canSchedule && 0.25, 'graduated', 'volume'),
    trial: maybe(0.2, true),
    graceDays: maybe(0.3, 0, 7),
    paysBy: maybe(onStripe && 0.25, 'debit', 'invoice'),
  }
  const seats = () => pick(1, 2, 3, 5, 8)
  const coupon = (chance: number | false) => maybe(chance, 'tenth', 'half', 'first')
  const target = () =>
    pick<object>(
      { plan: pick(...plans), quantity: maybe(hasItems && 0.3, seats()) },
      { plan: pick(...plans) },
      { quantity: seats() },
      { quantity: seats() },
      { interval: pick('year', 'year', 'month') },
      hasItems ? { servers: pick(0, 1, 3) } : { plan: pick(...plans) },
    )
  const prorate = () =>
    provider === 'lemon' && shop.credits
      ? 'none'
      : maybe(0.35, 'next_invoice', 'next_invoice', provider === 'polar' ? undefined : 'none')
  const subscribe = () => ({
    plan: pick(...plans),
    interval: maybe(0.15, 'year'),
    quantity: maybe(0.5, seats()),
    servers: maybe(hasItems && 0.2, 2),
    coupon: coupon(canSchedule && 0.25),
  })
  const change = () => {
    const to = { ...target(), resume: maybe(0.3, true), insists: maybe(0.5, true) }
    if (maybe(canSchedule && 0.3, true)) return { ...to, when: 'period_end' }
    return {
      ...to,
      prorate: 'interval' in to ? undefined : prorate(),
      coupon: coupon(onStripe && 0.1),
      endTrial: maybe(canSchedule && shop.trial === true && 0.3, true),
    }
  }
  const refund = () => ({ nth: maybe(0.4, 1, 2), share: maybe(0.5, 0.25, 0.5) })
  const menu: [name: string, weight: number | boolean, fields?: () => object][] = [
    ['change', 14, change],
    ['wait', 8, () => ({ hours: pick(2, 49, 125, 220, 410) })],
    ['renewal', 7, () => ({ hours: pick(0.4, 3, 3, 110) })],
    ['report', shop.meter ? 9 : 0, () => ({ amount: pick(700, 1100, 5000) })],
    ['spend', 4, () => ({ share: pick(0.3, 0.9, 1) })],
    ['hold', 1, () => ({ share: pick(0.3, 0.9) })],
    ['cancel', 3, () => ({ when: maybe(provider !== 'lemon' && 0.3, 'now') })],
    ['portalChange', 3, () => ({ ...target(), prorate: maybe(0.4, 'next_invoice') })],
    ['dashboardSchedule', onStripe && 2, () => ({ quantity: 20, coupon: maybe(0.5, 'tenth') })],
    ['subscribe', 3, subscribe],
    ['pack', 2, () => ({ byTeam: maybe(0.4, true) })],
    ['declineCard', 3],
    ['fixCard', 3],
    ['setTopUp', onStripe && 3],
    ['buy', onStripe],
    ['discountCustomer', onStripe],
    ['extendTrial', onStripe && shop.trial === true],
    ...['resume', 'portalCancel', 'portalResume', 'unspend', 'redeploy', 'reconcile', 'race'].map(
      (name): [string, number] => [name, 1],
    ),
    ['pause', !onStripe],
    ['refund', 3, refund],
    ['dashboardRefund', 2, refund],
    ['dispute', provider !== 'lemon' && 2, () => ({ nth: maybe(0.4, 1) })],
    ['closeDispute', provider !== 'lemon' && 3, () => ({ won: maybe(0.5, true) })],
    ['move', 2],
    ['merge', 2, () => ({ byTeam: maybe(0.6, true) })],
    ['dashboardEnd', 1],
  ]
  // Each life leaves out some kinds of steps, so that the others meet more often.
  const hasCorrections = random() < 0.6
  const offered = menu
    .filter(
      ([name], at) =>
        (at < 4 || random() < 0.65) && (hasCorrections || !corrections.includes(name)),
    )
    .flatMap((entry) => Array.from({ length: Number(entry[1]) }, () => entry))
  const steps = Array.from({ length: pick(10, 14, 18) }, () => {
    const [name, , fields] = pick(...offered)
    return {
      do: name,
      ...fields?.(),
      webhooks: maybe(0.16, 'lost', 'reversed', 'reversed', 'twice'),
    }
  })
  // These are drawn last, so that a seed keeps the steps that it had without them.
  const priced = {
    euros: maybe(onStripe && 0.4, 'options', 'ids'),
    inclusiveTax: maybe(onStripe && 0.3, true),
  }
  for (const name of ['movePrice', 'sendInvoice', 'pauseCollection'])
    if (maybe(onStripe && 0.35, true))
      steps.splice(Math.floor(random() * steps.length), 0, { do: name, webhooks: undefined })
  const page = { support: maybe(0.6, 'grouped', 'ungrouped'), serverSeats: maybe(0.4, true) }
  if (page.support)
    steps.splice(Math.floor(random() * steps.length), 0, {
      do: 'chooseSupport',
      webhooks: undefined,
    })
  // The library's calls need a `subscription` once there are two, so only these steps follow the second.
  const besideSupport = ['pageChange', 'pageCancel', 'renewal', 'declineCard', 'dashboardEnd']
  const next: Record<string, string> = {
    pageCancel: pick('pageResume', 'renewal'),
    declineCard: 'renewal',
    dashboardEnd: 'subscribe',
  }
  if (page.support && maybe(0.7, true)) {
    const chosen = [pick(...besideSupport), pick(...besideSupport)]
    for (const name of ['addSupport', ...chosen.flatMap((each) => [each, next[each] ?? []].flat())])
      steps.push({
        do: name,
        ...(name === 'pageChange' && { plan: pick(...plans) }),
        webhooks: maybe(0.16, 'lost', 'reversed', 'twice'),
      })
  }
  const stripe = {
    answers: maybe(onStripe && 0.8, seed),
    older: maybe(provider === 'classic' && 0.6, 'events', 'all'),
    link: maybe(onStripe && 0.5, true),
    receipts: maybe(onStripe && 0.5, true),
    orders: maybe(onStripe && 0.4, true),
  }
  const mishaps = [
    maybe(onStripe && 0.4, { do: 'restore', hours: pick(2, 26) }),
    maybe(onStripe && (stripe.orders ? 0.7 : 0.2), { do: 'rollback', hours: pick(5, 120, 400) }),
    maybe(onStripe && 0.3, { do: 'collect' }),
  ]
  const insert = (step: { do: string }, webhooks?: 'lost' | 'reversed' | 'twice'): void => {
    const last = steps.findIndex((each) => each.do === 'addSupport')
    const at = Math.floor(random() * (last < 0 ? steps.length : last))
    steps.splice(at, 0, { ...step, webhooks })
  }
  for (const step of mishaps) if (step) insert(step)
  const failure = {
    do: 'failRefund',
    ...refund(),
    byApp: maybe(0.5, true),
    again: maybe(0.4, true),
  }
  if (maybe(onStripe && hasCorrections && 0.7, true))
    insert(failure, maybe(0.3, 'lost', 'reversed', 'twice'))
  if (maybe(hasCorrections && 0.4, true)) {
    const year = { do: 'subscribe', plan: pick(...plans), interval: 'year' }
    const canceled = [
      { do: pick('portalCancel', 'cancel') },
      { do: 'dashboardRefund', share: maybe(0.2, 0.25) },
    ]
    const refunded = [
      { do: 'dashboardEnd' },
      year,
      ...(pick(true, false) ? canceled : canceled.reverse()),
      { do: 'reconcile' },
    ]
    const last = steps.findIndex((each) => each.do === 'addSupport')
    const at = Math.floor(random() * (last < 0 ? steps.length : last))
    steps.splice(at, 0, ...refunded.map((step) => ({ ...step, webhooks: undefined })))
  }
  // Paddle has no `trialDays`, and each provider has its own kind of meter.
  const targets = (['flexible', 'polar', 'paddle'] as const).filter((to) =>
    onStripe ? to === 'polar' || (to === 'paddle' && !shop.trial) : to !== provider,
  )
  const movesTo = maybe(!shop.meter && 0.7, ...targets)
  const move = movesTo && {
    movesTo,
    movesBy: maybe(0.65, 'import', 'checkout', 'checkout'),
    retires: maybe(0.7, true),
  }
  const fee = maybe((stripe.link === true || provider === 'paddle') && 0.5, true)
  const unpaid = [
    maybe(provider === 'paddle' && fee === true, { do: 'chargeFee' }),
    maybe(onStripe && 0.5, { do: 'holdDraft' }),
    maybe(provider === 'flexible' && 0.5, { do: 'pauseUnpaid' }),
    maybe(provider === 'paddle' && 0.5, { do: 'cancelPause', byApp: maybe(0.5, true) }),
    maybe(hasCorrections && provider !== 'lemon' && 0.4, { do: 'chargeBack' }),
  ]
  for (const step of unpaid) if (step) insert(step)
  if (maybe(hasCorrections && 0.4, true)) {
    const last = steps.findIndex((each) => each.do === 'addSupport')
    const left = [{ do: 'portalCancel' }, { do: 'dashboardRefund' }, { do: 'reconcile' }]
    const at = Math.floor(random() * (last < 0 ? steps.length : last))
    steps.splice(at, 0, ...left.map((step) => ({ ...step, webhooks: undefined })))
  }
  if (maybe(onStripe && 0.4, true)) insert({ do: 'repeatTopUp' })
  if (maybe(0.3, true)) insert({ do: 'sync' })
  const chargesBack = maybe(move?.movesBy !== undefined && provider !== 'lemon' && 0.4, true)
  // JSON drops the undefined fields.
  return JSON.parse(
    JSON.stringify({
      shop: { ...shop, ...priced, ...page, ...stripe, ...move, fee, chargesBack },
      steps: [{ do: 'subscribe', ...subscribe() }, ...steps],
    }),
  )
}
