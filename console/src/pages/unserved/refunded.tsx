/** Ends an unserved sale whose money has gone back. The server checks that with the provider. */
import type { ReactNode } from 'react'
import type { Act } from '../../components/acts.tsx'
import { Banner } from '../../components/banner.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { PaymentLine } from '../../components/payment-line.tsx'
import { ProblemBanner } from '../../components/problem.tsx'
import { useAct, useGet } from '../../use-api.ts'

const name = 'Already refunded'

export function refundedAct(finding: string, sale: string): Act {
  return { name, open: (close) => <RefundedDialog finding={finding} sale={sale} close={close} /> }
}

function RefundedDialog(props: { finding: string; sale: string; close(): void }): ReactNode {
  const { finding, sale, close } = props
  const dismiss = useAct('POST /findings/{finding_id}/dismiss')
  const question = useGet('GET /takings/question', { query: { sale } }, { refresh: false })
  const isRefunded = question.isPlaceholderData ? undefined : question.data?.refunded
  return (
    <ConfirmDialog
      title={name}
      verb="Confirm"
      ready={isRefunded === true}
      close={close}
      act={async ({ reason }) => {
        const body = { reason, refunded: true }
        await dismiss.mutateAsync({ params: { finding_id: finding }, body })
        return 'The refund is recorded.'
      }}
    >
      <PaymentLine order={sale} />
      <p>This records the payment and its refund, so that nothing delivers the sale.</p>
      <ProblemBanner problem={question.error} />
      {isRefunded === false && (
        <Banner tone="warn">
          The provider shows no full refund. Refund the payment in its dashboard first.
        </Banner>
      )}
    </ConfirmDialog>
  )
}
