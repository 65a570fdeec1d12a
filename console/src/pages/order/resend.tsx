/** Sends an order's email again. */
import { useState, type ReactNode } from 'react'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { Field } from '../../components/field.tsx'
import { useMay } from '../../session.tsx'
import { useAct } from '../../use-api.ts'

export function ResendDialog({ id, close }: { id: string; close(): void }): ReactNode {
  // A retry after a lost response is the same request.
  const [key] = useState(() => crypto.randomUUID())
  const [typed, setTyped] = useState('')
  const to = typed.trim()
  const resend = useAct('POST /orders/{order_id}/resend')
  return (
    <ConfirmDialog
      title="Send the email again"
      verb="Send"
      close={close}
      act={async ({ reason }) => {
        await resend.mutateAsync({
          params: { order_id: id },
          body: { key, reason, ...(to && { to }) },
        })
        return 'The email is queued. The order’s operations show its status.'
      }}
    >
      <p>Your app builds the order’s email again. Nothing is fulfilled or charged a second time.</p>
      {useMay('administer') ? (
        <Field label="Address" type="email" hint="The buyer’s" value={typed} set={setTyped} />
      ) : (
        <p className="muted">It goes to the buyer. Another address needs the role admin.</p>
      )}
    </ConfirmDialog>
  )
}
