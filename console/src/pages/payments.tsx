/** What the providers took, and what became of each item. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { get, type Answer, type ItemOf } from '../api.ts'
import { Acts, type Act } from '../components/acts.tsx'
import { Banner } from '../components/banner.tsx'
import type { Column } from '../components/data-table.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import type { Filter } from '../components/filters.tsx'
import { Icon } from '../components/icons.tsx'
import { ListView } from '../components/list-view.tsx'
import { Moment } from '../components/moment.tsx'
import { Money } from '../components/money.tsx'
import { Page } from '../components/page.tsx'
import { ProviderLink } from '../components/provider-link.tsx'
import { Read } from '../components/read.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { groupedText, shortId } from '../figures.ts'
import { linkTo } from '../links.ts'
import { useUrlQuery } from '../location.ts'
import { useMay } from '../session.tsx'
import { useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { buyerText, sentence, wordsOf, type Tone } from '../words.ts'
import { UndoDelivered } from './payments/delivered.tsx'
import { OfferAgain } from './payments/offer-again.tsx'
import { SkippedSales } from './payments/skipped.tsx'

type Line = ItemOf<'GET /takings/purchases'>
type BareLine = ItemOf<'GET /takings'>
type Summary = Answer<'GET /takings/summary'>

const tones: Readonly<Record<Line['outcome'], Tone>> = {
  served: 'good',
  recorded: 'good',
  returned: 'calm',
  waiting: 'busy',
  declined: 'warn',
  unclaimed: 'warn',
  unexplained: 'bad',
  reported: 'bad',
  dismissed: 'calm',
  other_app: 'calm',
  too_early: 'calm',
}

/** At a provider, "declined" means that the card failed, whereas this buyer has paid. */
function outcomeText(outcome: string): string {
  if (outcome === 'returned') return 'money returned'
  if (outcome === 'reported') return 'with a problem'
  return outcome === 'declined' ? 'paid, but skipped' : wordsOf(outcome)
}

const kinds: Readonly<Record<Line['kind'], string>> = {
  payment: 'Payments',
  sale: 'Checkouts and invoices',
  refund: 'Refunds',
  dispute: 'Disputes',
}

const filters: readonly Filter[] = [
  {
    kind: 'choice',
    name: 'outcome',
    label: 'Outcome',
    choices: Object.keys(tones).map((value) => ({ value, text: outcomeText(value) })),
  },
  { kind: 'text', name: 'id', label: 'Id', hint: 'cs_, in_ or pi_' },
  { kind: 'time', name: 'from', label: 'From' },
  { kind: 'time', name: 'to', label: 'Until' },
]

const none = <span className="none">—</span>

const columns: readonly Column<Line>[] = [
  { head: 'Buyer', wide: true, cell: Buyer },
  {
    head: 'Product',
    wide: true,
    cell: ({ product, bought }) => {
      const text = visibleText(product ?? bought ?? '')
      return text === '' ? none : <span title={text}>{text}</span>
    },
  },
  {
    head: 'Amount',
    align: 'end',
    cell: (line) => <Money amount={line.amount} currency={line.currency} />,
  },
  { head: 'Outcome', cell: Outcome },
  { head: 'When', cell: (line) => <Moment at={line.occurred_at} /> },
  {
    head: 'Payment',
    cell: (line) => <ProviderLink short source={line.namespace} id={line.payment ?? line.id} />,
  },
]

const actionColumn: Column<Line> = {
  head: 'Action',
  cell: (line) =>
    isOfferable(line) && (
      <span className="line-actions">
        <Acts of={[offerOf(line.id)]} />
      </span>
    ),
}

function offerOf(id: string): Act {
  return {
    name: 'Offer again',
    open: (close) => (
      <OfferAgain title="Offer this sale again" sales={async () => [id]} close={close} />
    ),
  }
}

function Unlisted(props: { sale: string; bought: string | null; mayOffer: boolean }): ReactNode {
  return (
    <Banner tone="warn" action={props.mayOffer && <Acts of={[offerOf(props.sale)]} />}>
      <span className="wraps">
        Sale {visibleText(props.sale)} was paid, but skipped by <code>creates</code>. It is not
        listed yet. {visibleText(props.bought ?? '')}
      </span>
    </Banner>
  )
}

/** Only a declined sale has `bought`, and a declined renewal can have a finding. */
function isOfferable({ kind, outcome, order_id: order, bought }: BareLine): boolean {
  const isOpen = outcome === 'unexplained' || (outcome === 'reported' && bought !== null)
  return (
    (kind === 'payment' || kind === 'sale') &&
    (outcome === 'declined' || (isOpen && order === null))
  )
}

/** This cell is the link to the order, so it shows that order's id where the buyer is unknown or hidden. */
function Buyer({ buyer, address, order_id: order, account }: Line): ReactNode {
  return (
    <>
      {order === null ? (
        <span className="muted">No order</span>
      ) : (
        visibleText(buyer === null ? `Order ${shortId(order)}` : (address ?? buyerText(buyer)))
      )}
      {account !== null && <span className="muted"> on {visibleText(account)}</span>}
    </>
  )
}

function Outcome({ outcome, finding_id: finding }: Line): ReactNode {
  const badge = <StateBadge quiet state={outcomeText(outcome)} tone={tones[outcome]} />
  return finding === null ? (
    badge
  ) : (
    <Link to={linkTo('finding', { finding_id: finding })}>{badge} ›</Link>
  )
}

export function PaymentsPage(): ReactNode {
  const { values, set } = useUrlQuery()
  const read = useGet('GET /takings/summary', { query: values['id'] ? { id: values['id'] } : {} })
  const given = values['kind'] ?? ''
  // A search shows every line of the sale, because a free one has no payment.
  const kind = Object.hasOwn(kinds, given) ? given : values['id'] ? undefined : 'payment'
  const mayOffer = useMay('operate') && read.data?.may_confirm === true
  const hasDeclined = read.data?.counts.some(({ outcome }) => outcome === 'declined') === true
  return (
    <Page
      title="Payments at the provider"
      lead="What your provider took, and what became of it. New payments appear within about an hour."
      actions={
        <>
          <UndoDelivered />
          <Acts
            of={[
              mayOffer &&
                hasDeclined && {
                  name: 'Offer all skipped again',
                  open: (close) => (
                    <OfferAgain
                      title="Offer the skipped sales of 30 days again"
                      sales={declinedSales}
                      bulk
                      close={close}
                    />
                  ),
                },
            ]}
          />
        </>
      }
    >
      <Read of={read} lines={2}>
        {(summary) => <Standing summary={summary} />}
      </Read>
      {read.data?.unlisted && <Unlisted {...read.data.unlisted} mayOffer={mayOffer} />}
      <div className="counts" role="group" aria-label="Kinds">
        {Object.entries(kinds).map(([each, name]) => (
          <button
            key={each}
            type="button"
            className="count-button"
            aria-pressed={each === kind}
            onClick={() => set({ kind: each, outcome: null })}
          >
            {name}
          </button>
        ))}
      </div>
      <Outcomes counts={read.data?.counts.filter((each) => each.kind === kind) ?? []} />
      <ListView
        route="GET /takings/purchases"
        label="Payments"
        columns={mayOffer ? [...columns, actionColumn] : columns}
        filters={filters}
        query={kind === undefined ? {} : { kind }}
        exported="takings/purchases"
        keyOf={(line) => `${line.namespace} ${line.id}`}
        linkOf={({ order_id: id }) => id && linkTo('order', { order_id: id })}
        empty={
          <EmptyState title="Nothing yet">
            Reconciliation reads this list from your provider.
          </EmptyState>
        }
      />
    </Page>
  )
}

function Standing({ summary }: { summary: Summary }): ReactNode {
  const {
    is_on: isOn,
    all_served: isAllServed,
    headline,
    notes,
    read_through: through,
    counts,
  } = summary
  const has = (outcome: Line['outcome']): boolean => counts.some((each) => each.outcome === outcome)
  const quiet = isAllServed ? 'good' : 'calm'
  const tone = has('unexplained') ? 'bad' : summary.doubtful || has('reported') ? 'warn' : quiet
  return (
    <section className="verdict" data-tone={tone} aria-label="Count of payments">
      <div className="verdict-head">
        <span className="verdict-sign">
          <Icon name={tone === 'good' ? 'check' : tone === 'calm' ? 'clock' : 'alert'} />
        </span>
        <div className="banner-text">
          {isOn
            ? visibleText(headline)
            : 'This list needs orders or billing, and a source whose payments can be listed, such as Stripe with an API key.'}{' '}
          <span className="muted" hidden={counts.length === 0}>
            This covers at most the last 30 days
            {through !== null && (
              <>
                , up to <Moment at={through} show="clock" />
              </>
            )}
            .
          </span>
        </div>
      </div>
      <SkippedSales />
      {notes.map((note) => (
        <p key={note} className="overview-note">
          Incomplete: {visibleText(note)}.
        </p>
      ))}
    </section>
  )
}

/** Each count is a filter, and the chosen one is explained. */
function Outcomes({ counts }: { counts: Summary['counts'] }): ReactNode {
  const { values, set } = useUrlQuery()
  const chosen = counts.find(({ outcome }) => outcome === values['outcome'])
  if (counts.length === 0) return null
  return (
    <div className="counts" role="group" aria-label="Outcomes of 30 days">
      {counts.map(({ outcome, lines, means }) => (
        <button
          key={outcome}
          type="button"
          className="count-button"
          title={means}
          data-tone={tones[outcome]}
          aria-pressed={outcome === chosen?.outcome}
          onClick={() => set({ outcome: outcome === chosen?.outcome ? null : outcome })}
        >
          <strong>{groupedText(lines)}</strong> {outcomeText(outcome)}
        </button>
      ))}
      {chosen && <span className="outcome-meaning">{sentence(chosen.means)}.</span>}
    </div>
  )
}

/** Oldest first, so that a subscription's first sale comes before its renewals. */
async function declinedSales(): Promise<string[]> {
  const from = new Date(Date.now() - 30 * 86_400_000).toISOString()
  const sales = new Map<string, BareLine>()
  for (const outcome of ['declined', 'reported'] as const) {
    let cursor: string | undefined
    do {
      const page = await get('GET /takings', {
        query: { outcome, from, limit: 200, ...(cursor && { cursor }) },
      })
      for (const line of page.items.filter(isOfferable)) sales.set(line.sale ?? line.id, line)
      cursor = page.next ?? undefined
    } while (cursor !== undefined)
  }
  return [...sales.values()]
    .sort((a, b) => a.occurred_at.localeCompare(b.occurred_at))
    .map(({ id }) => id)
}
