/** What the shop took and served today and in 30 days, by the ledger, above the provider's own count. */
import { useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import type { Answer } from '../../api.ts'
import { Money } from '../../components/money.tsx'
import { Section } from '../../components/page.tsx'
import { Read } from '../../components/read.tsx'
import { amountText, countOf, groupedText } from '../../figures.ts'
import { linkTo } from '../../links.ts'
import { useSession } from '../../session.tsx'
import { useGet } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import type { Overview } from '../types.ts'

type Figures = Answer<'GET /sales/figures'>
type Day = Figures['days'][number]
type Sums = Omit<Day, 'day'>

function sum(days: readonly Sums[], field: 'sales' | 'payments' | 'served'): string {
  return String(days.reduce((total, day) => total + BigInt(day[field]), 0n))
}

/** Currencies cannot be added up, so it shows one at a time, starting with the most used. */
export function ShopFigures({ takings }: Pick<Overview, 'takings'>): ReactNode {
  const figures = useGet('GET /sales/figures', {}, { refresh: 15 })
  const hasPayments = !useSession().unused_pages.includes('payments')
  const [chosen, choose] = useState('')
  const all = figures.data?.days ?? []
  const of = (currency: string): Day[] => all.filter((day) => day.currency === currency)
  const currencies = [...new Set(all.map((day) => day.currency))].sort(
    (a, b) => Number(sum(of(b), 'payments')) - Number(sum(of(a), 'payments')),
  )
  const currency = currencies.includes(chosen) ? chosen : currencies[0]
  // The provider's count below has another period and other rules, so a second count would look like a lost payment.
  const hasCount = !hasPayments
  const aside = (
    <>
      {currencies.length > 1 && (
        <div className="segments" role="group" aria-label="Currency">
          {currencies.map((each) => (
            <button
              key={each}
              type="button"
              aria-pressed={each === currency}
              onClick={() => choose(each)}
            >
              {each}
            </button>
          ))}
        </div>
      )}
      <Link to={linkTo('sales')}>By product</Link>
    </>
  )
  return (
    <Section title="Sales" aside={aside} flush>
      <div className="shop-figures">
        <Read of={figures}>
          {({ today, first_day: parts }) =>
            currency === undefined ? (
              <p className="muted">No payment was recorded in the last 30 days.</p>
            ) : (
              <>
                <Total
                  name="Today"
                  hasCount={hasCount}
                  currency={currency}
                  days={of(currency).filter(({ day }) => day === today)}
                />
                <Total
                  name="Last 30 days"
                  hasCount={hasCount}
                  currency={currency}
                  days={of(currency)}
                />
                <Bars
                  currency={currency}
                  {...(parts.some(({ part }) => part > 0) ? byTime(parts) : byDay(today, all))}
                />
              </>
            )
          }
        </Read>
      </div>
      {takings !== null && (
        <p className="overview-note">
          {visibleText(
            takings.headline + takings.notes.map((note) => ` Not read: ${note}.`).join(''),
          )}{' '}
          {hasPayments && <Link to={linkTo('payments')}>See payments</Link>}
        </p>
      )}
    </Section>
  )
}

interface Period {
  readonly currency: string
  readonly days: readonly Day[]
}

function servedText(days: readonly Sums[]): string {
  return `${countOf(sum(days, 'payments'), 'payment')}, ${groupedText(sum(days, 'served'))}\u00a0served`
}

function Total({
  name,
  currency,
  days,
  hasCount,
}: Period & { name: string; hasCount: boolean }): ReactNode {
  return (
    <dl className="shop-total">
      <dt>{name}</dt>
      <dd className="shop-amount">
        <Money amount={sum(days, 'sales')} currency={currency} />
      </dd>
      {hasCount && <dd>{days.length === 0 ? 'No payments yet' : servedText(days)}</dd>}
    </dl>
  )
}

const dateFormat = new Intl.DateTimeFormat('en-US', {
  month: 'short',
  day: 'numeric',
  timeZone: 'UTC',
})

interface Chart {
  readonly bars: readonly { readonly name: string; readonly rows: readonly Sums[] }[]
  readonly caption: string
}

function byDay(today: string, days: readonly Day[]): Chart {
  const bars = Array.from({ length: 30 }, (_, at) => {
    const date = Date.parse(today) - (29 - at) * 86_400_000
    return {
      name: at === 29 ? 'Today' : dateFormat.format(date),
      rows: days.filter(({ day }) => Date.parse(day) === date),
    }
  })
  return { bars, caption: 'Before refunds, by UTC day' }
}

function byTime(parts: Figures['first_day']): Chart {
  const bars = Array.from({ length: 30 }, (_, at) => {
    const rows = parts.filter(({ part }) => part === at)
    return { name: rows[0]?.first_at.slice(11, 19) ?? 'No sales', rows }
  })
  return { bars, caption: 'Before refunds, today in UTC' }
}

function Bars({ bars, caption, currency }: Chart & { currency: string }): ReactNode {
  const ownOf = (rows: readonly Sums[]): Sums[] => rows.filter((row) => row.currency === currency)
  const highest = Math.max(1, ...bars.map(({ rows }) => Number(sum(ownOf(rows), 'sales'))))
  return (
    <figure className="daily-bars">
      <svg role="img" aria-label={`Sales in ${currency}. ${caption}`}>
        {bars.map(({ name, rows }, at) => {
          const own = ownOf(rows)
          const sales = sum(own, 'sales')
          const height = sales === '0' ? 0 : Math.max(3, (100 * Number(sales)) / highest)
          const place = { x: `${at * 3.36}%`, width: '2.56%', rx: 2 }
          return (
            <g key={at}>
              <title>{`${name}: ${amountText(sales, currency)} ${currency}, ${servedText(own)}`}</title>
              <rect {...place} height="100%" />
              <rect {...place} className="daily-bar" y={`${100 - height}%`} height={`${height}%`} />
            </g>
          )
        })}
      </svg>
      <figcaption>
        <span>{bars[0]?.name}</span>
        <span>{caption}</span>
        <span>{bars.at(-1)?.name}</span>
      </figcaption>
    </figure>
  )
}
