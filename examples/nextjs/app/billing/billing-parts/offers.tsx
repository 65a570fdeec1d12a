/** The grids of plans and one-time purchases, with the choice of period and currency. */
import { useContext, useId, useState, type ReactNode } from 'react'
import { useQuestion } from './dialog'
import { periodOf } from './format'
import { ContactCard, FreeCard, MissingCard, OfferCard } from './offer-card'
import { carried, Copy, useBilling, type Offer } from './state'
import { texts } from './texts'
import { Note } from './ui'

export function Offers() {
  const { shelf, account, statement, errors } = useBilling()
  const { products = {}, taxNote } = useContext(Copy)
  const prices = shelf?.offers.flatMap((offer) => offer.prices) ?? []
  const wanted = prices.find(({ price }) => price === carried('price'))
  const plan = account?.plan
  const [pickedPeriod = wanted ? periodOf(wanted) : plan ? periodOf(plan) : '', pickPeriod] =
    useState<string>()
  const [pickedCurrency = statement?.currency ?? wanted?.currency ?? '', pickCurrency] =
    useState<string>()
  const [ask, dialog] = useQuestion()
  if (!shelf || (account === undefined && !errors.account))
    return <Note>{errors.offers ? texts.unavailable : texts.loading}</Note>

  const periods = [...new Set(prices.map(periodOf))].filter(Boolean)
  const currencies = [...new Set(prices.map((price) => price.currency))]
  const period = periods.includes(pickedPeriod) ? pickedPeriod : periods[0]
  const currency = currencies.includes(pickedCurrency) ? pickedCurrency : currencies[0]
  // A product without a price for this currency or period shows what it has.
  const cards = (isPlan: boolean) =>
    shelf.offers.flatMap((offer: Offer) => {
      const all = offer.prices.filter(({ interval }) => Boolean(interval) === isPlan)
      const local = all.filter((price) => price.currency === currency)
      const some = local.length > 0 ? local : all
      const matching = some.filter((price) => !isPlan || periodOf(price) === period)
      if (isPlan && plan && offer.prices.length === 0)
        return <MissingCard key={offer.product} offer={offer} />
      // The key leaves out the price, so that seats and add-ons survive a switch of the period.
      return (matching.length > 0 ? matching : some.slice(0, 1)).map((price, index) => (
        <OfferCard
          key={`${offer.product} ${index} ${account?.revision}`}
          {...{ offer, price, ask }}
        />
      ))
    })
  const [plans, extras] = [cards(true), cards(false)]
  const locked = texts.locked[plan?.isCollectionPaused ? 'paused' : (account?.status ?? '')]
  const priced = prices.find((price) => price.currency === currency)
  const periodLabel = (every: string) => {
    const savings = prices
      .filter((price) => periodOf(price) === every && price.currency === currency)
      .map(({ saving = 0 }) => saving)
    const most = Math.max(0, ...savings)
    const text = savings.every((each) => each === most) ? texts.saving : texts.savingUpTo
    return (
      <>
        {texts.billed(every)}
        {most > 0 && <span className="hl-badge hl-good">{text(most)}</span>}
      </>
    )
  }
  return (
    <>
      {plans.length > 0 && (
        <section aria-label={texts.plans}>
          <div className="hl-row hl-apart">
            <h2>{texts.plans}</h2>
            <div className="hl-row">
              {!plan && (
                <Tabs
                  label={texts.currency}
                  all={currencies}
                  chosen={currency}
                  pick={pickCurrency}
                />
              )}
              <Tabs
                label={texts.period}
                all={periods}
                chosen={period}
                pick={pickPeriod}
                text={periodLabel}
              />
            </div>
          </div>
          {account?.canManage && !account.can.checkout && locked && <Note>{locked}</Note>}
          {!shelf.isPriced && (errors.statement || errors.account) && <Note>{texts.noPrices}</Note>}
          <div className="hl-grid">
            {shelf.free && <FreeCard ask={ask} free={shelf.free} priced={priced} />}
            {plans}
            {Object.entries(products).map(
              ([product, { contactUrl }]) =>
                contactUrl && <ContactCard key={product} product={product} url={contactUrl} />,
            )}
          </div>
          {taxNote && <p className="hl-muted">{taxNote}</p>}
        </section>
      )}
      {extras.length > 0 && (
        <section aria-label={texts.extras}>
          <h2>{texts.extras}</h2>
          <div className="hl-grid hl-narrow">{extras}</div>
        </section>
      )}
      {dialog}
    </>
  )
}

interface TabsProps {
  label: string
  all: string[]
  chosen: string | undefined
  pick(value: string): void
  text?(value: string): ReactNode
}

function Tabs({ label, all, chosen, pick, text = String }: TabsProps) {
  const group = useId()
  if (all.length < 2) return null
  return (
    <div className="hl-periods" role="radiogroup" aria-label={label}>
      {all.map((each) => (
        <label key={each}>
          <input type="radio" name={group} checked={each === chosen} onChange={() => pick(each)} />
          {text(each)}
        </label>
      ))}
    </div>
  )
}
