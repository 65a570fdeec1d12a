/** Takes credits back or moves a subscription, after showing the server's preview. */
import { useEffect, useState, type ReactNode } from 'react'
import { post, type Answer, type Input, type PostName } from '../../api.ts'
import { Acts } from '../../components/acts.tsx'
import { Banner } from '../../components/banner.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { Field } from '../../components/field.tsx'
import { ProblemBanner } from '../../components/problem.tsx'
import { groupedText } from '../../figures.ts'
import type { Problem } from '../../problem.ts'
import { useAct } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import type { Account, Plan } from '../types.ts'
import { useUnrelated } from './unrelated.tsx'

/** The preview of `input`, requested once typing pauses. That of an earlier input is never shown. */
function usePreview<Name extends PostName>(
  name: Name,
  input: Input<Name> | false,
): { readonly data?: Answer<Name>; readonly error?: Problem } {
  const asked = JSON.stringify(input)
  const [last, setLast] = useState<{ asked: string; data?: Answer<Name>; error?: Problem }>()
  useEffect(() => {
    if (asked === 'false') return undefined
    let isCurrent = true
    const timer = setTimeout(() => {
      post(name, JSON.parse(asked) as Input<Name>).then(
        (data) => isCurrent && setLast({ asked, data }),
        (error: Problem) => isCurrent && setLast({ asked, error }),
      )
    }, 250)
    return () => {
      isCurrent = false
      clearTimeout(timer)
    }
  }, [name, asked])
  return last?.asked === asked ? last : {}
}

/** The dialog. */
export function TakeBackDialog({
  subject,
  balances,
  close,
}: {
  subject: string
  balances: Account['balances']
  close(): void
}): ReactNode {
  const take = useAct('POST /credits/take-back')
  const [credit, setCredit] = useState(balances[0]?.credit ?? '')
  const [typed, setTyped] = useState('')
  // One dialog is one take-back, also if a response is lost and the button is pressed again.
  const [key] = useState(() => crypto.randomUUID())
  const { question, isReady, send } = useUnrelated('take')
  const amount = /^[1-9]\d{0,14}$/.test(typed.trim()) ? Number(typed) : 0
  const { data, error = null } = usePreview(
    'POST /credits/take-back/preview',
    amount > 0 && { body: { subject, credit, amount } },
  )
  return (
    <ConfirmDialog
      title="Take credits back"
      verb="Take back"
      dangerous
      ready={data !== undefined && isReady}
      close={close}
      act={async ({ reason }) => {
        const body = { subject, credit, amount, key, reason }
        const { balance, replayed } = await send((answer) =>
          take.mutateAsync({ body: { ...body, ...answer } }),
        )
        return `${replayed ? 'Already taken' : 'Credits taken'} back. The balance is ${groupedText(balance)}.`
      }}
    >
      {balances.length > 1 && (
        <label className="field">
          <span>Credit</span>
          <select value={credit} onChange={(event) => setCredit(event.target.value)}>
            {balances.map((each) => (
              <option key={each.credit}>{each.credit}</option>
            ))}
          </select>
        </label>
      )}
      <Field label="Amount" value={typed} set={setTyped} />
      <ProblemBanner problem={error} />
      <p aria-live="polite">
        {data === undefined
          ? amount === 0 && `Enter a whole number of ${visibleText(credit)}.`
          : `${visibleText(subject)} loses ${groupedText(String(amount))} ${visibleText(credit)} and keeps ${groupedText(data.balance)}. Nothing is refunded.`}
      </p>
      {question}
    </ConfirmDialog>
  )
}

/** The button of a plan. */
export function MoveButton({ plan }: { plan: Plan }): ReactNode {
  const open = (close: () => void): ReactNode => <MoveDialog id={plan.order_id} close={close} />
  return <Acts of={[{ name: 'Move subscription', open }]} />
}

function MoveDialog({ id, close }: { id: string; close(): void }): ReactNode {
  const move = useAct('POST /orders/{order_id}/move')
  const [typed, setTyped] = useState('')
  const [keeps, setKeeps] = useState(false)
  const to = typed.trim()
  const { data, error = null } = usePreview(
    'POST /orders/{order_id}/move/preview',
    to !== '' && { params: { order_id: id }, body: { to, keep_customer: keeps } },
  )
  const credits = data?.credits.map(({ amount, credit }) => `${groupedText(amount)} ${credit}`)
  return (
    <ConfirmDialog
      title="Move this subscription"
      verb="Move"
      dangerous
      ready={data?.replayed === false}
      close={close}
      act={async ({ reason }) => {
        const body = { to, keep_customer: keeps, reason }
        const moved = await move.mutateAsync({ params: { order_id: id }, body })
        return `The subscription now belongs to ${visibleText(moved.to)}.`
      }}
    >
      <Field label="New subject" hint="team:7" value={typed} set={setTyped} />
      <label className="choice">
        <input type="checkbox" checked={keeps} onChange={() => setKeeps(!keeps)} />
        <span>Leave the billing portal and the saved card with this customer</span>
      </label>
      <ProblemBanner problem={error} />
      {data?.warnings.map((warning) => (
        <Banner key={warning} tone="warn">
          {visibleText(warning)}
        </Banner>
      ))}
      <p aria-live="polite">
        {data?.replayed === true && `It already belongs to ${visibleText(data.to)}.`}
        {data?.replayed === false &&
          visibleText(
            `${data.from} loses the subscription. ${data.to} gets it, with its invoices and ${credits?.join(', ') || 'no credits'}. ${data.customer === null ? 'The portal and the saved card stay where they are.' : 'The portal and the saved card move too.'}`,
          )}
      </p>
    </ConfirmDialog>
  )
}
