/** Gives credits, after showing the balance before and after. */
import { useState, type ReactNode } from 'react'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { Field } from '../../components/field.tsx'
import { groupedText } from '../../figures.ts'
import { useAct } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import type { Account } from '../types.ts'
import { useUnrelated } from './unrelated.tsx'

/** The dialog. */
export function GiveCreditsDialog({
  subject,
  balances,
  close,
}: {
  subject: string
  balances: Account['balances']
  close(): void
}): ReactNode {
  const give = useAct('POST /credits/grant')
  const [credit, setCredit] = useState(balances[0]?.credit ?? '')
  const [typed, setTyped] = useState('')
  // One dialog is one grant, also if a response is lost and the button is pressed again.
  const [key] = useState(() => crypto.randomUUID())
  const { question, isReady, send } = useUnrelated('give')
  const amount = typed.trim()
  const isValid = /^[1-9]\d{0,14}$/.test(amount)
  const before = balances.find((each) => each.credit === credit)?.balance ?? '0'
  return (
    <ConfirmDialog
      title="Give credits"
      verb="Give credits"
      ready={isValid && isReady}
      close={close}
      act={async ({ reason }) => {
        const body = { subject, credit, amount: Number(amount), key, reason }
        const { balance, replayed } = await send((answer) =>
          give.mutateAsync({ body: { ...body, ...answer } }),
        )
        return `${replayed ? 'Already given' : 'Credits given'}. The balance is ${groupedText(balance)}.`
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
      <p aria-live="polite">
        {isValid
          ? `${visibleText(subject)} gets ${groupedText(amount)} ${visibleText(credit)} that never expire. The balance goes from ${groupedText(before)} to ${groupedText(String(BigInt(before) + BigInt(amount)))}.`
          : `Enter a whole number of ${visibleText(credit)}. The balance is ${groupedText(before)}.`}
      </p>
      {question}
    </ConfirmDialog>
  )
}
