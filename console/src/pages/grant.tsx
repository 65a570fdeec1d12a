/** Gives something away: access without a payment, by whom and why. */
import { useState } from 'react'
import type { ReactNode } from 'react'
import { ConfirmDialog } from '../components/confirm-dialog.tsx'
import { Field } from '../components/field.tsx'
import { Page, Section } from '../components/page.tsx'
import { linkTo } from '../links.ts'
import { go, useUrlQuery } from '../location.ts'
import { useMay } from '../session.tsx'
import { useAct } from '../use-api.ts'
import { visibleText } from '../visible-text.ts'
import { Moment } from '../components/moment.tsx'
import { NameWarnings } from './subject/name-warnings.tsx'

/** The page. */
export function GrantPage(): ReactNode {
  const { values } = useUrlQuery()
  const [subject, setSubject] = useState(values['subject'] ?? '')
  const [entitlement, setEntitlement] = useState('')
  const [quantity, setQuantity] = useState('1')
  const [until, setUntil] = useState<string | null>('')
  const [asking, setAsking] = useState(false)
  // one form is one grant, however often its button is pressed
  const [id, setId] = useState(() => crypto.randomUUID() as string)
  const give = useAct('POST /grants')
  const isComplete =
    subject.trim() !== '' &&
    entitlement.trim() !== '' &&
    /^[1-9]\d{0,8}$/.test(quantity) &&
    until !== ''
  if (!useMay('operate')) return <Page title="Grant">Only an operator can grant access.</Page>
  return (
    <Page
      title="Grant"
      lead="Grant access without a payment. A refund does not end a grant, but you can end it at any time."
    >
      <Section title="New grant">
        <form
          className="columns"
          onSubmit={(event) => {
            event.preventDefault()
            if (isComplete) setAsking(true)
          }}
        >
          <Field label="Customer" hint="user:42" value={subject} set={setSubject} />
          <Field label="Entitlement" hint="pro" value={entitlement} set={setEntitlement} />
          <Field label="Quantity" hint="1" value={quantity} set={setQuantity} />
          <EndFields until={until} set={setUntil} />
          <button type="submit" className="button primary" disabled={!isComplete}>
            Grant…
          </button>
        </form>
      </Section>
      {asking && (
        <ConfirmDialog
          title={`Grant ${entitlement.trim()} to ${subject.trim()}`}
          verb="Grant"
          dangerous
          typed={subject.trim()}
          close={() => setAsking(false)}
          act={async ({ reason, confirm }) => {
            const given = await give.mutateAsync({
              body: {
                id,
                subject: subject.trim(),
                entitlements: [{ entitlement: entitlement.trim(), quantity: Number(quantity) }],
                until: until === null ? null : new Date(until).toISOString(),
                reason,
                confirm,
              },
            })
            setId(crypto.randomUUID())
            go(linkTo('order', { order_id: given.order_id }))
            return 'Granted'
          }}
        >
          <Preview subject={subject.trim()} entitlement={entitlement.trim()} until={until} />
        </ConfirmDialog>
      )}
    </Page>
  )
}

interface End {
  /** Empty until it is chosen, and null for never. */
  readonly until: string | null
  readonly set: (until: string | null) => void
}

function EndFields({ until, set }: End): ReactNode {
  const isNever = until === null
  return (
    <>
      <Field
        label="End date"
        type="datetime-local"
        value={until ?? ''}
        set={set}
        disabled={isNever}
      />
      <label className="choice">
        <input type="checkbox" checked={isNever} onChange={() => set(isNever ? '' : null)} />
        <span>Never ends</span>
      </label>
    </>
  )
}

function Preview({
  subject,
  entitlement,
  until,
}: Record<'subject' | 'entitlement', string> & Pick<End, 'until'>): ReactNode {
  return (
    <>
      <p>
        {visibleText(subject)} gets {visibleText(entitlement)}{' '}
        {until === null ? (
          'with no end date'
        ) : (
          <>
            until <Moment at={until} show="both" />
          </>
        )}
        .
      </p>
      <NameWarnings subject={subject} entitlement={entitlement} />
    </>
  )
}
