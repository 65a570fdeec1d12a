/** One price of one product, with its quantity, its add-ons and its button. */
import { totalOf, type Choice } from 'hookledger/client'
import { useContext, useState } from 'react'
import { Features, Heading, priceLine, PriceTag, tiersOf } from './card-content'
import { cancellation, type Question } from './dialog'
import { daysOf, money, periodOf, shortMoney } from './format'
import {
  carried,
  client,
  Copy,
  useBilling,
  useNames,
  type Account,
  type Offer,
  type Price,
  type Shelf,
} from './state'
import { texts, type Words } from './texts'
import { leave, Note, useRun } from './ui'

interface CardProps {
  offer: Offer
  price: Price
  ask(question: Question): void
}

type Plan = Account['plan'] | undefined

const unitsIn = (plan: Plan, product: string) =>
  plan?.items.find((each) => each.product === product)?.quantity ?? 0

/** What the buyer has picked on a card. It starts from what the plan has. */
function useChoice({ offer, price }: CardProps) {
  const { account, shelf } = useBilling()
  const [typed, setTyped] = useState<Words>({})
  const { product } = offer
  const period = periodOf(price)
  const plan = period && !account?.can.checkout && !offer.beside ? account?.plan : undefined
  const { min = 1, max = 1 } = offer.quantity ?? {}
  const held = (name: string) => unitsIn(plan, name)
  const isCarried = offer.prices.some((each) => each.price === carried('price'))
  const wanted = (name: string) => Math.max(0, (isCarried && parseInt(carried(name) ?? '')) || 0)
  const start = (name: string) => (plan ? held(name) : wanted(`addOn.${name}`))
  // The seller may have agreed on a number outside the offer's range. It stays while the product does.
  const agreed = (name: string) => (plan?.product === product && held(name)) || undefined
  const beside = <P extends Offer['with'][number]>(some: readonly P[]) =>
    some.flatMap((each) => {
      const local = each.prices.filter(({ currency }) => currency === price.currency)
      const found = local.find((o) => periodOf(o) === period) ?? (each.meter && local[0])
      return found ? { ...each, price: found } : []
    })
  const addOns = beside(offer.addOns).map((each) => ({
    ...each,
    quantity: Number(
      typed[each.product] ?? agreed(each.product) ?? Math.min(start(each.product), each.max),
    ),
  }))
  const decided = account?.quantities?.[product]
  const nearest = Math.min(Math.max(plan?.quantity ?? wanted('quantity'), min), max)
  const quantity = offer.quantity
    ? Number(typed[product] ?? agreed(product) ?? nearest)
    : (decided ?? 1)
  const isSameTerm = plan?.product === product && periodOf(plan) === period
  const keepsPrice = isSameTerm && (price.isOwn === true || !shelf?.isPriced)
  const changed = (from: Plan) =>
    addOns.filter((each) => each.quantity !== unitsIn(from, each.product))
  /** What leads to this card from a plan, which can change in another tab while a dialog is open. */
  const choiceFrom = (from: Plan): Choice => ({
    product,
    ...(!(keepsPrice && from?.price === plan.price) && { price: price.price }),
    ...(offer.quantity ? { quantity } : { shownQuantity: quantity }),
    addOns: Object.fromEntries(changed(from).map((each) => [each.product, each.quantity])),
  })
  const isValid =
    !offer.quantity ||
    quantity === agreed(product) ||
    (Number.isInteger(quantity) && quantity >= min && quantity <= max)
  const input = (of: string, value: number, least: number, most: number) =>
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
  const isCurrent =
    keepsPrice &&
    (!(offer.quantity || decided) || quantity === plan.quantity) &&
    !changed(plan).length
  const included = beside(offer.with)
  return {
    plan,
    choiceFrom,
    quantity,
    min,
    max,
    addOns,
    included,
    keepsPrice,
    isCurrent,
    isValid,
    input,
  }
}

export function OfferCard(props: CardProps) {
  const { offer, price, ask } = props
  const { account, shelf, checkout } = useBilling()
  const { products = {} } = useContext(Copy)
  const { nameOf, describe } = useNames()
  const { run, error, isBusy } = useRun()
  const {
    plan,
    choiceFrom,
    quantity,
    min,
    max,
    addOns,
    included,
    keepsPrice,
    isCurrent,
    isValid,
    input,
  } = useChoice(props)
  const [{ product }, offers = [], period] = [offer, shelf?.offers, periodOf(price)]
  const name = nameOf(product)

  const beside = period ? offer.beside : undefined
  const isDecided = account?.quantities?.[product] !== undefined

  // The offers are listed from lowest to highest.
  const stepFrom = (from: Plan) => {
    const rank = offers.findIndex((each) => each.product === from?.product)
    return rank < 0 ? 0 : offers.indexOf(offer) - rank
  }
  /** The server decides whether a change waits. This only names the reason. */
  const cause = ({ plan: from }: Account) => {
    const { waitsFor } = texts
    if (!from) return waitsFor.other
    if (stepFrom(from) < 0) return waitsFor.plan
    if (daysOf(price) < daysOf(from)) return waitsFor.period
    if (addOns.some((each) => each.quantity < unitsIn(from, each.product))) return waitsFor.addOns
    return quantity < from.quantity && max > 1 ? waitsFor.seats : waitsFor.other
  }
  const submit = () => {
    if (beside === 'alternative') return run(() => client.portal().then(leave))
    if (!plan) return run(() => client.checkout(choiceFrom(plan)).then(leave))
    if (!account?.can.change) return run(() => client.portal().then(leave))
    const items = [{ price, quantity }, ...addOns].map((o) => ({
      ...o.price,
      quantity: o.quantity,
    }))
    const losesPrice = !keepsPrice && offers.some((o) => o.prices.some((each) => each.isEarlier))
    return ask({
      title: texts.changeTitle(describe(items.filter((o) => o.quantity > 0))),
      ...(losesPrice && { text: texts.losesPrice }),
      done: texts.done.change,
      quoted: (present) => choiceFrom(present.plan),
      cause,
      act: ({ feedback: _, ...agreed }, present) =>
        client.change({ ...choiceFrom(present.plan), ...agreed }),
    })
  }

  const step = stepFrom(plan)
  const trialDays = period && (!account || account.trials.includes(product)) && price.trialDays
  const isInGoodStanding =
    ['active', 'trialing', 'ending'].includes(account?.status ?? '') && !plan?.isCollectionPaused
  const label = () => {
    if (beside)
      return { available: texts.add(name), held: texts.held, alternative: texts.inPortal }[beside]
    if (!plan)
      return !period ? texts.buy(name) : trialDays ? texts.trial(trialDays) : texts.choose(name)
    if (isCurrent) return texts.current
    if (!shelf?.isPriced) return texts.choose(name)
    if (isInGoodStanding && !account?.can.change) return texts.inPortal
    if (step !== 0) return (step > 0 ? texts.upgradeTo : texts.downgradeTo)(name)
    if (plan.product !== product) return texts.switchTo(name)
    return periodOf(plan) === period
      ? texts.update
      : texts.switchTo(texts.billed(period).toLowerCase())
  }
  const isAllowed = plan
    ? isInGoodStanding && account?.can.portal && shelf?.isPriced && !isCurrent
    : !period || account?.can.checkout || (beside && beside !== 'held')
  const isRecommended =
    products[product]?.recommended === true && step >= 0 && plan?.product !== product
  const hasFavorite = Object.values(products).some(({ recommended }) => recommended)
  const isPrimary = plan
    ? step > 0 || keepsPrice
    : isRecommended || (period !== '' && !hasFavorite && !beside)
  const perSeat = period !== '' && offer.quantity?.max !== 1
  const total = totalOf(price, quantity)
  const isFeatured = carried('price') ? carried('price') === price.price : isRecommended
  return (
    <form
      className={`hl-card ${(plan ? keepsPrice : isFeatured) ? 'hl-featured' : ''}`}
      aria-label={name}
      onSubmit={(event) => (event.preventDefault(), submit())}
    >
      <Heading name={name} badge={isRecommended && texts.recommended} />
      <PriceTag {...{ price, perSeat }} />
      <Features
        {...{ product, period, perSeat }}
        of={offer}
        more={[
          ...tiersOf(price),
          ...included.map((each) => priceLine(nameOf(each.product), each.price)),
          ...(trialDays && !plan && (beside || account?.canManage === false)
            ? [texts.trialOffer(trialDays)]
            : []),
        ]}
      />
      {max > min && (
        <label className="hl-field">
          {period ? texts.seats : texts.quantity}
          {input(product, quantity, min, max)}
        </label>
      )}
      {!isValid && <p className="hl-muted">{texts.range(min, max)}</p>}
      {isValid && (quantity > 1 || isDecided) && beside !== 'held' && (
        <p className="hl-muted">
          {texts.total(total !== null && money(total, price), quantity, perSeat)}
        </p>
      )}
      {addOns.map((each) => (
        <label className="hl-field" key={each.product}>
          {priceLine(nameOf(each.product), each.price)}
          {input(each.product, each.quantity, 0, each.max)}
        </label>
      ))}
      {beside === 'available' && <p className="hl-muted">{texts.separate}</p>}
      {offer.topUp && <p className="hl-muted">{texts.savesCard}</p>}
      {error && <Note tone="bad">{error}</Note>}
      {account === null && (
        <SignIn
          primary={isPrimary}
          label={label()}
          chosen={{
            plan: product,
            price: price.price,
            ...(max > min && { quantity: String(quantity) }),
            ...Object.fromEntries(
              addOns.flatMap((o) =>
                o.quantity ? [[`addOn.${o.product}`, String(o.quantity)]] : [],
              ),
            ),
          }}
        />
      )}
      {account?.canManage && (
        <button
          className={isPrimary ? 'hl-primary' : ''}
          disabled={!isAllowed || checkout === 'pending'}
          aria-busy={isBusy}
        >
          {label()}
        </button>
      )}
    </form>
  )
}

export function FreeCard({
  free,
  priced,
  ask,
}: {
  ask: CardProps['ask']
  free: NonNullable<Shelf['free']>
  priced: Price | undefined
}) {
  const { account } = useBilling()
  const name = useContext(Copy).products?.['free']?.name ?? texts.free
  return (
    <div className="hl-card">
      <Heading name={name} />
      {priced && (
        <p>
          <strong className="hl-price">{shortMoney(0, priced)}</strong>
        </p>
      )}
      <Features product="free" of={free} />
      {account === null && (
        <SignIn primary={false} label={texts.signIn} chosen={{ plan: 'free' }} />
      )}
      {account?.canManage && account.free && <button disabled>{texts.current}</button>}
      {account?.canManage && !account.free && account.can.cancel && !account.otherSubscriptions && (
        <button onClick={() => ask(cancellation)}>{texts.downgradeTo(name)}</button>
      )}
    </div>
  )
}

/** A plan that has no price in the subscriber's currency. */
export function MissingCard({ offer }: { offer: Offer }) {
  const { product } = offer
  return (
    <div className="hl-card">
      <Heading name={useNames().nameOf(product)} />
      <p className="hl-muted">{texts.otherCurrency}</p>
    </div>
  )
}

/** A plan whose price is agreed with the seller. */
export function ContactCard({ product, url }: { product: string; url: string }) {
  return (
    <div className="hl-card">
      <Heading name={useNames().nameOf(product)} />
      <p>
        <strong className="hl-price">{texts.custom}</strong>
      </p>
      <Features product={product} of={{ credits: {}, entitlements: {} }} />
      <a className="hl-button" href={url}>
        {texts.contact}
      </a>
    </div>
  )
}

function SignIn({
  primary,
  label,
  chosen,
}: {
  primary: boolean
  label: string
  chosen: Record<string, string>
}) {
  const { signInUrl = '/sign-in' } = useContext(Copy)
  const url = new URL(signInUrl, window.location.href)
  for (const [name, value] of Object.entries(chosen)) url.searchParams.set(name, value)
  return (
    <a
      className={primary ? 'hl-primary' : 'hl-button'}
      href={url.href}
      onClick={(event) => {
        if (event.currentTarget.closest('form')?.reportValidity() === false) event.preventDefault()
      }}
    >
      {label}
    </a>
  )
}
