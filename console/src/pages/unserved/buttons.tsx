/** The buttons of an unserved sale, which are the same in the list and on every page. */
import { createContext, use, useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import type { Act } from '../../components/acts.tsx'
import { ProblemBanner } from '../../components/problem.tsx'
import { linkTo } from '../../links.ts'
import { useGet } from '../../use-api.ts'
import { ReplayDialog } from '../event/acts.tsx'
import { actedEvent, handlerAnswer, hookAnswer, saleAnswers } from '../payments/answer.tsx'
import { LinkDialog } from '../subject/acts.tsx'
import type { UnservedSale } from '../types.ts'
import { refundedAct } from './refunded.tsx'
import { remindAct } from './remind.tsx'

const OpenDialog = createContext<(act: Act) => void>(() => {})

/** Holds the open dialog outside its sale's row, because an answer can remove that row and still have something to report. */
export function SaleDialogs({ children }: { children: ReactNode }): ReactNode {
  const [opened, setOpened] = useState<Act | null>(null)
  return (
    <OpenDialog value={setOpened}>
      {children}
      {opened?.open(() => setOpened(null))}
    </OpenDialog>
  )
}

export function SaleButton({ act }: { act: Act }): ReactNode {
  const open = use(OpenDialog)
  return (
    <button type="button" className="button" onClick={() => open(act)}>
      {act.name}
    </button>
  )
}

/** A hold is resolved on its problem's page, because the advice there says when a delivery is safe. */
export function SaleButtons({ sale }: { sale: UnservedSale }): ReactNode {
  const { actions, finding_id } = sale
  return (
    <>
      {actions.includes('repair') && finding_id !== null && (
        <Link className="button" to={linkTo('finding', { finding_id })}>
          Resolve the hold
        </Link>
      )}
      {actsOf(sale).map((act) => (
        <SaleButton key={act.name} act={act} />
      ))}
    </>
  )
}

function actsOf(row: UnservedSale): Act[] {
  const { actions, sale, order_id: order, finding_id: finding, customer_id: customer } = row
  const event = row.event && actedEvent(row.event.id)
  const acts: Act[] = []
  if (actions.includes('link') && event && customer)
    acts.push({
      name: 'Link to a user',
      open: (close) => <LinkSale customer={customer} source={event.source} close={close} />,
    })
  if (actions.includes('replay') && event)
    acts.push({
      name: 'Replay',
      open: (close) => <ReplayDialog event={event} order={order} close={close} />,
    })
  // The sale's own dialog asks about its handlers too.
  if (actions.includes('delivered') && sale) acts.push(...saleAnswers([sale]))
  else if (actions.includes('work_done') && event)
    acts.push((order === null ? handlerAnswer : hookAnswer)(event))
  if (actions.includes('refunded') && finding && sale) acts.push(refundedAct(finding, sale))
  if (actions.includes('remind') && finding) acts.push(remindAct(finding, order))
  return acts
}

/** The configured sources come with the customer's page. */
function LinkSale(props: { customer: string; source: string; close(): void }): ReactNode {
  const { customer, source, close } = props
  const read = useGet(
    'GET /subjects/{subject}/summary',
    { params: { subject: customer } },
    { refresh: false },
  )
  if (read.data === undefined) return <ProblemBanner problem={read.error} />
  return (
    <LinkDialog
      subject={undefined}
      sources={read.data.sources.filter(({ provider }) => source.startsWith(`${provider}:`))}
      reason="The purchase named no user"
      customerId={customer}
      close={close}
    />
  )
}
