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
import { inDays, Period, reminderText } from '../unserved/remind.tsx'

type Releases = Answer<'GET /findings/{finding_id}'>['releases']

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
  const maySettle = read.data !== undefined && !isCondition
  const [chosen, setSettles] = useState(true)
  const settles = maySettle && chosen
  const [days, setDays] = useState(7)
  return (
    <ConfirmDialog
      title="Dismiss this problem"
      verb={releases.length > 0 ? 'Dismiss and fulfill' : 'Dismiss'}
      dangerous={releases.length > 0}
      typed={releases.length > 0 ? String(releases.length) : undefined}
      ready={read.data !== undefined && read.error === null}
      close={close}
      act={async ({ reason, confirm }) => {
        const until = inDays(days)
        const { outcome } = await dismiss.mutateAsync({
          params,
          body: { reason, confirm, ...(!settles && { until }) },
        })
        if (settles) return 'Settled'
        return outcome === 'unchanged' ? 'Nothing has changed' : `Dismissed. ${reminderText(until)}`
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
            {settledText(kind)}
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
            It reopens after this period, or sooner if its evidence changes.
            <Period
              periods={[1, 7, 30, 90]}
              days={days}
              choose={(each) => (setDays(each), setSettles(false))}
            />
          </Choice>
        )}
      </fieldset>
    </ConfirmDialog>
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
