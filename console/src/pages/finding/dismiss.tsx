/** Settles a problem, or dismisses it until a date. */
import { useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import { isDismissalFinal } from '../../../../src/base/core/labels.ts'
import { conditionKinds } from '../../api.generated.ts'
import type { Answer } from '../../api.ts'
import { Banner } from '../../components/banner.tsx'
import { Choice } from '../../components/choice.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { PaymentLine, usePaymentLine } from '../../components/payment-line.tsx'
import { ProblemBanner } from '../../components/problem.tsx'
import { countOf } from '../../figures.ts'
import { linkTo } from '../../links.ts'
import { useAct, useGet } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'

type Releases = Answer<'GET /findings/{finding_id}'>['releases']

const periods = [1, 7, 30, 90]

/** Each payment's line takes a request, so further sales are listed by their id. */
const mostNamed = 30

export function DismissDialog({
  finding: { finding_id, kind },
  close,
}: {
  finding: { readonly finding_id: string; readonly kind: string }
  close(): void
}): ReactNode {
  const params = { finding_id }
  const dismiss = useAct('POST /findings/{finding_id}/dismiss')
  // Reconciliation can hold further sales while the dialog is open.
  const read = useGet(
    'GET /findings/{finding_id}',
    { params },
    kind === 'database_went_back' ? { refresh: 2 } : {},
  )
  const releases = read.data?.releases ?? []
  const order = read.data?.finding.order_id
  const isCondition = conditionKinds.includes(kind)
  // Settling does not stop an unserved sale, so that is offered only once its money has gone back.
  const [sale, otherSale] = read.data?.unserved ?? []
  const question = useGet(
    'GET /takings/question',
    { query: { sale: sale ?? '' } },
    { enabled: sale !== undefined && otherSale === undefined, refresh: false },
  )
  const refunded = question.data?.refunded === true
  const maySettle = read.data !== undefined && !isCondition && (sale === undefined || refunded)
  const [chosen, setSettles] = useState<boolean>()
  const settles = maySettle && (chosen ?? sale === undefined)
  const [days, setDays] = useState(7)
  return (
    <ConfirmDialog
      title="Dismiss this problem"
      verb={releases.length > 0 ? 'Dismiss and fulfill' : 'Dismiss'}
      dangerous={releases.length > 0}
      typed={releases.length > 0 ? String(releases.length) : undefined}
      ready={read.data !== undefined && read.error === null}
      close={close}
      act={async ({ reason }) => {
        const until = new Date(Date.now() + days * 86_400_000).toISOString()
        const { outcome } = await dismiss.mutateAsync({
          params,
          body: settles ? { reason, ...(refunded && { refunded }) } : { reason, until },
        })
        return settles ? 'Settled' : outcome === 'unchanged' ? 'Nothing has changed' : 'Dismissed'
      }}
    >
      <ProblemBanner problem={read.error} />
      {order != null && <PaymentLine order={order} />}
      <Released of={releases} />
      <fieldset className="choices">
        <legend className="unseen">For how long</legend>
        {maySettle && (
          <Choice
            group="dismissal"
            name="Settled"
            checked={settles}
            choose={() => setSettles(true)}
          >
            {refunded
              ? 'The sale was refunded in full, so nothing delivers it.'
              : settledText(kind)}
          </Choice>
        )}
        {!isDismissalFinal(kind) && kind !== 'database_went_back' && (
          <Choice
            group="dismissal"
            name="Remind me"
            checked={!settles}
            choose={() => setSettles(false)}
          >
            {isCondition && 'This problem can last or return, so it needs a date. '}
            {sale !== undefined &&
              'The sale is still delivered once the cause is fixed. If you have served its buyer, choose Already delivered instead. '}
            It reopens after this period, or sooner if its evidence changes.
            <Period days={days} choose={(each) => (setDays(each), setSettles(false))} />
          </Choice>
        )}
      </fieldset>
    </ConfirmDialog>
  )
}

function Period({ days, choose }: { days: number; choose(days: number): void }): ReactNode {
  return (
    <select
      aria-label="Period"
      value={days}
      onChange={({ target }) => choose(Number(target.value))}
    >
      {periods.map((each) => (
        <option key={each} value={each}>
          In {countOf(each, 'day')}
        </option>
      ))}
    </select>
  )
}

function settledText(kind: string): string {
  if (isDismissalFinal(kind))
    return 'This problem never reopens. Dismiss it only if its buyers are served or need nothing.'
  if (kind === 'database_went_back') return 'It closes once reconciliation has covered the period.'
  const event = ' The event is no longer retried, and a replay skips it unless you include it.'
  return `Nothing is left to do. It reopens only if its evidence changes.${kind === 'dead_event' ? event : ''}`
}

function Released({ of: releases }: { of: Releases }): ReactNode {
  if (releases.length === 0) return null
  return (
    <Banner tone="warn">
      <p>
        <strong>This releases {countOf(releases.length, 'held sale')}</strong>, which the next
        reconciliation fulfills. If a buyer was served before the restore, open that sale and choose
        Already delivered first.
      </p>
      {releases.map((each, index) => (
        <HeldSale key={each.finding_id} of={each} isNamed={index < mostNamed} />
      ))}
    </Banner>
  )
}

function HeldSale({ of, isNamed }: { of: Releases[number]; isNamed: boolean }): ReactNode {
  const { order_id: order, finding_id, kept } = of
  const line = usePaymentLine(order, isNamed) ?? visibleText(`${order} ${kept}`)
  return (
    <p className="wraps">
      <Link to={linkTo('finding', { finding_id })}>{line}</Link>
    </p>
  )
}
