/** What can be done about a finding: repair it, give it to somebody, or say that it is fine. */
import { useState, type ReactNode } from 'react'
import { Acts, type Act } from '../../components/acts.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { Field } from '../../components/field.tsx'
import { useMay } from '../../session.tsx'
import { useAct } from '../../use-api.ts'
import { remindAct } from '../unserved/remind.tsx'
import { DismissDialog } from './dismiss.tsx'
import { RepairDialog } from './repair.tsx'

/** A finding, as far as acts need it. */
export interface ActedFinding {
  readonly finding_id: string
  readonly kind: string
  readonly state: string
  readonly owner: string
  readonly order_id: string | null
}

type Open = 'repair' | 'assign' | 'dismiss'

/** The buttons that the reader may press, and what they open. */
export function FindingActs({
  finding,
  allowed,
  answers,
  needsDate,
}: {
  finding: ActedFinding
  /** What its state permits. */
  allowed: readonly Open[]
  /** The buttons for a sale or a handler's work that was done by hand. */
  answers: readonly Act[]
  /** It cannot be settled, because only a fact ends it. */
  needsDate: boolean
}): ReactNode {
  const mayOperate = useMay('operate')
  const can = (act: Open): boolean => mayOperate && allowed.includes(act)
  const ofHold = (name: string, choice: string): Act | false =>
    can('repair') &&
    finding.kind === 'payment_held' && {
      name,
      open: (close) => (
        <RepairDialog id={finding.finding_id} suggested={{ choice }} close={close} />
      ),
    }
  return (
    <Acts
      of={[
        can('assign') && {
          name: 'Assign',
          open: (close) => <AssignDialog finding={finding} close={close} />,
        },
        can('dismiss') && needsDate && remindAct(finding.finding_id, finding.order_id),
        can('dismiss') &&
          !needsDate && {
            name: 'Dismiss',
            open: (close) => <DismissDialog finding={finding} close={close} />,
          },
        ...(mayOperate ? answers : []),
        ofHold('Already delivered', 'delivered'),
        ofHold('Deliver now', 'accept'),
        can('repair') && {
          name: 'Plan a repair',
          primary: true,
          open: (close) => <RepairDialog id={finding.finding_id} close={close} />,
        },
      ]}
    />
  )
}

interface DialogProps {
  readonly finding: ActedFinding
  close(): void
}

function AssignDialog({ finding, close }: DialogProps): ReactNode {
  const assign = useAct('POST /findings/{finding_id}/assign')
  const [owner, setOwner] = useState(finding.owner)
  return (
    <ConfirmDialog
      title="Assign this problem"
      verb="Assign"
      ready={owner.trim() !== '' && owner.trim() !== finding.owner}
      close={close}
      act={async ({ reason }) => {
        const body = { owner: owner.trim(), reason }
        await assign.mutateAsync({ params: { finding_id: finding.finding_id }, body })
        return `Assigned to ${owner.trim()}`
      }}
    >
      <Field label="Owner" value={owner} set={setOwner} />
    </ConfirmDialog>
  )
}
