/** What Stripe took, and what became of each item. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { get, post, type Answer, type ItemOf } from '../api.ts'
import { Acts, type Act } from '../components/acts.tsx'
import { Banner } from '../components/banner.tsx'
import { ConfirmDialog } from '../components/confirm-dialog.tsx'
import type { Column } from '../components/data-table.tsx'
import { EmptyState } from '../components/empty-state.tsx'
import type { Filter } from '../components/filters.tsx'
import { ListView } from '../components/list-view.tsx'
import { Moment } from '../components/moment.tsx'
import { Count, Money } from '../components/money.tsx'
import { Page, Tabs } from '../components/page.tsx'
import { ProviderLink } from '../components/provider-link.tsx'
import { Read } from '../components/read.tsx'
import { StateBadge } from '../components/state-badge.tsx'
import { countOf } from '../figures.ts'
import { linkTo } from '../links.ts'
import { useUrlQuery } from '../location.ts'
import { Problem } from '../problem.ts'
import { useMay } from '../session.tsx'
import { useAct, useGet } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import type { Tone } from '../words.ts'

type Line = ItemOf<'GET /takings'>
type Summary = Answer<'GET /takings/summary'>
type Result = Answer<'POST /takings/confirm'>['results'][number]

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

const kinds: Readonly<Record<Line['kind'], string>> = {
  payment: 'Payments',
  sale: 'Checkouts and invoices',
  refund: 'Refunds',
  dispute: 'Disputes',
}

const filters: readonly Filter[] = [
  { kind: 'choice', name: 'outcome', label: 'Outcome', choices: Object.keys(tones) },
  { kind: 'text', name: 'id', label: 'Id', hint: 'cs_, in_ or pi_' },
  { kind: 'time', name: 'from', label: 'From' },
  { kind: 'time', name: 'to', label: 'Until' },
]

const columns: readonly Column<Line>[] = [
  { head: 'When', cell: (line) => <Moment at={line.occurred_at} /> },
  {
    head: 'Amount',
    align: 'end',
    cell: (line) => <Money amount={line.amount} currency={line.currency} />,
  },
  {
    head: 'Outcome',
    cell: ({ outcome }) => <StateBadge quiet state={outcome} tone={tones[outcome]} />,
  },
  {
    head: 'At Stripe',
    wide: true,
    cell: (line) => <ProviderLink source={line.namespace} id={line.payment ?? line.id} />,
  },
  { head: 'Details', wide: true, cell: Details },
]

const actionColumn: Column<Line> = {
  head: 'Action',
  cell: (line) => <Acts of={[isOfferable(line) && offerOf(line.id)]} />,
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
        Sale {visibleText(props.sale)} was paid, but <code>creates</code> declined it. It is not
        listed yet. {visibleText(props.bought ?? '')}
      </span>
    </Banner>
  )
}

/** Only a declined sale has `bought`, and a declined renewal can have a finding. */
function isOfferable({ kind, outcome, order_id: order, bought }: Line): boolean {
  const isOpen = outcome === 'unexplained' || (outcome === 'reported' && bought !== null)
  return (
    (kind === 'payment' || kind === 'sale') &&
    (outcome === 'declined' || (isOpen && order === null))
  )
}

function Details({ finding_id: finding, order_id: order, bought, account }: Line): ReactNode {
  return (
    <span className="wraps">
      {finding !== null && <Link to={linkTo('finding', { finding_id: finding })}>Finding</Link>}{' '}
      {order !== null && <Link to={linkTo('order', { order_id: order })}>Order</Link>}{' '}
      {visibleText(bought ?? '')}{' '}
      {account !== null && <span className="muted">on {visibleText(account)}</span>}
    </span>
  )
}

export function PaymentsPage(): ReactNode {
  const { values } = useUrlQuery()
  const read = useGet('GET /takings/summary', { query: values['id'] ? { id: values['id'] } : {} })
  const given = values['kind'] ?? ''
  // A search shows every line of the sale, because a free one has no payment.
  const kind = Object.hasOwn(kinds, given) ? given : values['id'] ? undefined : 'payment'
  const mayOffer = useMay('operate') && read.data?.may_confirm === true
  const hasDeclined = read.data?.counts.some(({ outcome }) => outcome === 'declined') === true
  const tabOf = (each: string | undefined): string => linkTo('payments', {}, { kind: each })
  return (
    <Page
      title="Payments"
      lead="Everything that Stripe took, and what became of it. New payments appear within about an hour."
      actions={
        <Acts
          of={[
            mayOffer &&
              hasDeclined && {
                name: 'Offer all declined again',
                open: (close) => (
                  <OfferAgain
                    title="Offer the declined sales of 30 days again"
                    sales={declinedSales}
                    close={close}
                  />
                ),
              },
          ]}
        />
      }
    >
      <Read of={read} lines={2}>
        {(summary) => <Standing summary={summary} />}
      </Read>
      {read.data?.unlisted && <Unlisted {...read.data.unlisted} mayOffer={mayOffer} />}
      <Tabs
        label="Kinds"
        current={tabOf(kind)}
        tabs={Object.entries(kinds).map(([each, name]) => ({ to: tabOf(each), name }))}
      />
      <Outcomes counts={read.data?.counts.filter((each) => each.kind === kind) ?? []} />
      <ListView
        route="GET /takings"
        label="Payments"
        columns={mayOffer ? [...columns, actionColumn] : columns}
        filters={filters}
        query={kind === undefined ? {} : { kind }}
        exported="takings"
        keyOf={(line) => `${line.namespace} ${line.id}`}
        empty={
          <EmptyState title="Nothing yet">Reconciliation reads this list from Stripe.</EmptyState>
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
  if (!isOn)
    return (
      <Banner tone="calm">
        This page needs <code>orders</code> or <code>billing</code>, and a Stripe source with an API
        key.
      </Banner>
    )
  const has = (outcome: Line['outcome']): boolean => counts.some((each) => each.outcome === outcome)
  return (
    <Banner tone={has('unexplained') ? 'bad' : isAllServed && !has('reported') ? 'good' : 'warn'}>
      <strong>{visibleText(headline)}</strong>{' '}
      <span className="muted">
        This covers at most the last 30 days
        {through !== null && (
          <>
            , up to <Moment at={through} show="clock" />
          </>
        )}
        .
      </span>
      {notes.map((note) => (
        <p key={note}>Incomplete: {visibleText(note)}.</p>
      ))}
    </Banner>
  )
}

function Outcomes({ counts }: { counts: Summary['counts'] }): ReactNode {
  if (counts.length === 0) return null
  return (
    <ul className="hits" aria-label="Outcomes of 30 days">
      {counts.map(({ kind, outcome, lines, means }) => (
        <li key={outcome} className="hit">
          <StateBadge state={outcome} tone={tones[outcome]} />
          <Link to={linkTo('payments', {}, { kind, outcome })} className="row-link">
            <Count of={lines} />
          </Link>
          <span className="muted">{means}</span>
        </li>
      ))}
    </ul>
  )
}

/** Oldest first, so that a subscription's first sale comes before its renewals. */
async function declinedSales(): Promise<string[]> {
  const from = new Date(Date.now() - 30 * 86_400_000).toISOString()
  const sales = new Map<string, Line>()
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

/** Few enough for one request to end within a serverless function's time. */
const salesPerRequest = 3

function OfferAgain(props: {
  title: string
  sales(): Promise<string[]>
  close(): void
}): ReactNode {
  const last = useAct('POST /takings/confirm')
  const act = async ({ reason }: { reason: string }): Promise<string> => {
    const waiting = await props.sales()
    const results: Result[] = []
    while (waiting.length > 0) {
      const body = { sales: waiting.splice(0, salesPerRequest), reason }
      // Only the last request reloads the page.
      const sent =
        waiting.length > 0 ? post('POST /takings/confirm', { body }) : last.mutateAsync({ body })
      results.push(...(await sent).results)
    }
    const others = results.filter(({ result }) => result !== 'fulfilled')
    const said = `${results.length - others.length} of ${countOf(results.length, 'sale')} fulfilled.`
    const [first] = others
    if (first === undefined) return said
    throw new Problem(0, 'HKL_TAKINGS_INVALID', `${said} ${first.sale} was not: ${first.detail}.`)
  }
  return (
    <ConfirmDialog title={props.title} verb="Offer again" close={props.close} act={act}>
      <p>
        The deployed <code>creates</code> decides again, and what it accepts is fulfilled once.
        Check first that nothing else has served the buyer.
      </p>
    </ConfirmDialog>
  )
}
