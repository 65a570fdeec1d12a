/** Puts a problem off until a date. For an unserved sale, that covers all its problems. */
import { useState, type ReactNode } from 'react'
import type { Act } from '../../components/acts.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { Day } from '../../components/moment.tsx'
import { PaymentLine } from '../../components/payment-line.tsx'
import { countOf } from '../../figures.ts'
import { dayText } from '../../moments.ts'
import { useAct } from '../../use-api.ts'

export function remindAct(finding: string, order: string | null): Act {
  return {
    name: 'Remind me',
    open: (close) => <RemindDialog finding={finding} order={order} close={close} />,
  }
}

export function Reminder({ at }: { at: string | null }): ReactNode {
  if (at === null) return null
  return (
    <strong>
      Reminder on <Day at={at} />.
    </strong>
  )
}

export function inDays(days: number): string {
  return new Date(Date.now() + days * 86_400_000).toISOString()
}

export function reminderText(until: string): string {
  return `You will be reminded on ${dayText(new Date(until))}.`
}

export function Period(props: {
  periods: readonly number[]
  days: number
  choose(days: number): void
}): ReactNode {
  return (
    <select
      aria-label="Period"
      value={props.days}
      onChange={({ target }) => props.choose(Number(target.value))}
    >
      {props.periods.map((each) => (
        <option key={each} value={each}>
          In {countOf(each, 'day')}
        </option>
      ))}
    </select>
  )
}

function RemindDialog(props: { finding: string; order: string | null; close(): void }): ReactNode {
  const dismiss = useAct('POST /findings/{finding_id}/dismiss')
  const [days, setDays] = useState(7)
  return (
    <ConfirmDialog
      title="Remind me"
      verb="Set the reminder"
      close={props.close}
      act={async ({ reason }) => {
        const until = inDays(days)
        const params = { finding_id: props.finding }
        const { outcome } = await dismiss.mutateAsync({ params, body: { reason, until } })
        return outcome === 'unchanged' ? 'Nothing has changed' : reminderText(until)
      }}
    >
      {props.order !== null && <PaymentLine order={props.order} />}
      <p>
        This only silences the alarm. Retries continue, and a buyer who is not served stays in the
        list of waiting buyers.
      </p>
      <p className="field">
        <Period periods={[1, 7, 30]} days={days} choose={setDays} />
      </p>
    </ConfirmDialog>
  )
}
