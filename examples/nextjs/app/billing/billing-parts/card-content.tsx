/** What a card says: its heading, its price and its bullet points. */
import { useContext } from 'react'
import { capitalized, shortMoney, periodOf } from './format'
import { Copy, useNames, type Offer, type Price, type Shelf } from './state'
import { texts } from './texts'

export function Heading({ name, badge }: { name: string; badge?: string | false | undefined }) {
  return (
    <div className="hl-heading">
      <h3>{name}</h3>
      {badge && <span className="hl-badge hl-accent">{badge}</span>}
    </div>
  )
}

/** It shows nothing if the amount is unknown. */
export function PriceTag({ price, perSeat }: { price: Price; perSeat: boolean }) {
  const period = periodOf(price)
  if (price.amount === null && !price.tiers) return null
  const terms = [
    price.tax && texts.tax(price.tax),
    price.isBeforeDiscount && texts.beforeDiscount,
  ].filter(Boolean)
  return (
    <div className="hl-tight">
      <p>
        <strong className="hl-price">
          {price.amount === null ? texts.tiered : shortMoney(price.amount, price)}
        </strong>{' '}
        {period && <span className="hl-muted">{texts.per(period, perSeat)}</span>}
      </p>
      {price.perMonth !== undefined && (
        <p className="hl-row">
          <span className="hl-muted">
            {texts.perMonth(shortMoney(price.perMonth, price), perSeat)}
          </span>
          {price.saving && <span className="hl-badge hl-good">{texts.saving(price.saving)}</span>}
        </p>
      )}
      {terms.length > 0 && <p className="hl-muted">{capitalized(terms.join(', '))}</p>}
      {price.isEarlier && <p className="hl-muted">{texts.earlierPrice}</p>}
    </div>
  )
}

interface FeaturesProps {
  product: string
  of: Offer | NonNullable<Shelf['free']>
  period?: string
  perSeat?: boolean
  more?: string[]
}

/** An entitlement without a quantity is often an internal name, so it is listed only with a label. */
export function Features({ product, of, period = '', perSeat = false, more = [] }: FeaturesProps) {
  const { labels, labelOf } = useNames()
  const { products, features } = useContext(Copy)
  const lines = products?.[product]?.features ??
    features?.[product] ?? [
      ...Object.entries(of.credits).map(([credit, rule]) => {
        const { amount, every = period } = typeof rule === 'number' ? { amount: rule } : rule
        return texts.allowance(amount, labelOf(credit), every, perSeat)
      }),
      ...Object.entries(of.entitlements).flatMap(([name, limit]) => {
        if (limit <= 1) return limit === 1 && labels[name] ? capitalized(labelOf(name)) : []
        if (limit >= 1e15) return `${texts.unlimited} ${labelOf(name)}`
        const isShared = !perSeat || ('flat' in of && of.flat.includes(name))
        return texts.allowance(limit, labelOf(name), '', !isShared)
      }),
    ]
  const description = products?.[product]?.description
  return (
    <>
      {description && <p className="hl-muted">{description}</p>}
      <ul>
        {[...lines, ...more].map((line) => (
          <li key={line}>{line}</li>
        ))}
      </ul>
    </>
  )
}

export function tiersOf(price: Price): string[] {
  const lines = (price.tiers ?? []).map(({ upTo, unitAmount, flatAmount }, index, tiers) => {
    const parts = [
      flatAmount && shortMoney(flatAmount, price),
      unitAmount && texts.each(shortMoney(unitAmount, price)),
    ]
    return texts.tier(
      (tiers[index - 1]?.upTo ?? 0) + 1,
      upTo,
      parts.filter(Boolean).join(' + ') || texts.included,
    )
  })
  return price.tiersMode === 'volume' ? [...lines, texts.volume] : lines
}

/** An add-on or a metered price, in one line. */
export function priceLine(name: string, price: Price): string {
  const every = price.interval ? ` ${texts.per(periodOf(price), false)}` : ''
  const cost =
    price.amount === null ? tiersOf(price).join('. ') : shortMoney(price.amount, price) + every
  return cost ? `${name} (${cost})` : name
}
