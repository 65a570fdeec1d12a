/** One currency: its totals, a bar for each day, and a row for each product. Sums use BigInt, so they stay exact. */
import type { ReactNode } from 'react'
import type { Answer } from '../../api.ts'
import { DataTable, type Column } from '../../components/data-table.tsx'
import { Count, Money } from '../../components/money.tsx'
import { Facts, Section } from '../../components/page.tsx'
import { amountText } from '../../figures.ts'
import { visibleText } from '../../visible-text.ts'

type Day = Answer<'GET /sales'>['days'][number]

interface Props {
  readonly currency: string
  readonly from: string
  readonly to: string
  readonly days: readonly Day[]
}

const dayMs = 86_400_000

/** Further products share the last color. */
const colors = 6

function sum(days: readonly Day[], field: 'sales' | 'refunds' | 'payments'): bigint {
  return days.reduce((total, day) => total + BigInt(day[field]), 0n)
}

function nameOf(product: Day['product']): string {
  return visibleText(product ?? 'Other sales')
}

/** The section. */
export function CurrencySales(props: Props): ReactNode {
  const { currency, days } = props
  const of = (product: Day['product']): Day[] => days.filter((day) => day.product === product)
  const products = [...new Set(days.map(({ product }) => product))].sort((a, b) =>
    Number(sum(of(b), 'sales') - sum(of(a), 'sales')),
  )
  const money = (amount: bigint): ReactNode => <Money amount={String(amount)} currency={currency} />
  const net = (some: readonly Day[]): ReactNode => money(sum(some, 'sales') - sum(some, 'refunds'))
  const colorOf = (product: Day['product']): number =>
    Math.min(products.indexOf(product), colors - 1)
  const columns: Column<Day['product']>[] = [
    {
      head: 'Product',
      wide: true,
      cell: (product) => (
        <span className="sales-key" data-color={colorOf(product)}>
          {nameOf(product)}
        </span>
      ),
    },
    { head: 'Payments', align: 'end', cell: (p) => <Count of={String(sum(of(p), 'payments'))} /> },
    { head: 'Sales', align: 'end', cell: (p) => money(sum(of(p), 'sales')) },
    { head: 'Refunds', align: 'end', cell: (p) => money(sum(of(p), 'refunds')) },
    { head: 'Net', align: 'end', cell: (p) => net(of(p)) },
  ]
  return (
    <Section title={currency} flush>
      <div className="sales-summary">
        <Facts
          of={[
            ['Sales', money(sum(days, 'sales'))],
            ['Refunds', money(sum(days, 'refunds'))],
            ['Net', net(days)],
          ]}
        />
        <Bars {...props} colorOf={colorOf} />
      </div>
      <DataTable
        label={`Products in ${currency}`}
        columns={columns}
        rows={products}
        keyOf={String}
      />
    </Section>
  )
}

/** Sales are stacked above the line, and refunds below it. */
function Bars({
  currency,
  from,
  to,
  days,
  colorOf,
}: Props & { colorOf(product: Day['product']): number }): ReactNode {
  const numberOf = (time: string | number): number => Math.floor(new Date(time).getTime() / dayMs)
  const first = numberOf(from)
  const last = numberOf(Date.parse(to) - 1)
  const sorted = days.toSorted((a, b) => colorOf(a.product) - colorOf(b.product))
  const stack = (field: 'sales' | 'refunds'): { bars: ReactNode[]; highest: number } => {
    const heights = new Map<string, number>()
    const bars = sorted.map(({ day, product, [field]: amount }) => {
      const [base, height] = [heights.get(day) ?? 0, Number(amount)]
      heights.set(day, base + height)
      return (
        <rect
          key={`${day} ${product}`}
          data-color={colorOf(product)}
          x={numberOf(day) - first + 0.12}
          y={field === 'sales' ? -base - height : base}
          width={0.76}
          height={height}
        >
          <title>{`${day}, ${nameOf(product)}: ${amountText(amount, currency)} ${currency} in ${field}`}</title>
        </rect>
      )
    })
    return { bars, highest: Math.max(0, ...heights.values()) }
  }
  const [up, down] = [stack('sales'), stack('refunds')]
  const width = last - first + 1
  const dateOf = (day: number): string => new Date(day * dayMs).toISOString().slice(0, 10)
  const scale = (amount: number): ReactNode => <Money amount={String(amount)} currency={currency} />
  return (
    <figure className="sales-chart">
      <div>Best day: {scale(up.highest)}</div>
      <svg
        role="img"
        aria-label={`Sales and refunds in ${currency} by day and product`}
        viewBox={`0 ${-up.highest} ${width} ${up.highest + down.highest || 1}`}
        preserveAspectRatio="none"
      >
        <g>{up.bars}</g>
        <g className="sales-refunds">{down.bars}</g>
        <line x1={0} x2={width} y1={0} y2={0} />
      </svg>
      <figcaption>
        <span className="nowrap">{dateOf(first)}</span>
        <span>Days in UTC{down.highest > 0 && ', refunds below the line'}</span>
        <span className="nowrap">{dateOf(last)}</span>
      </figcaption>
    </figure>
  )
}
