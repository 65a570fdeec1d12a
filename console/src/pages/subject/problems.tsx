/** What is wrong for a customer, and the button that fixes it. */
import type { ReactNode } from 'react'
import { Link } from 'wouter'
import { Acts, type Act } from '../../components/acts.tsx'
import { Banner } from '../../components/banner.tsx'
import { PaymentLine } from '../../components/payment-line.tsx'
import { linkOf, linkTo } from '../../links.ts'
import { useMay, useSession } from '../../session.tsx'
import { visibleText } from '../../visible-text.ts'
import { plainText, wordsOf } from '../../words.ts'
import { ReplayDialog } from '../event/acts.tsx'
import { RedecideDialog } from '../event/redecide.tsx'
import { RepairDialog } from '../finding/repair.tsx'
import { RetryDialog } from '../operation/acts.tsx'
import { actedEvent } from '../payments/answer.tsx'
import type { Customer } from '../types.ts'
import { AnsweredBanner, UnservedBanner } from '../unserved/banners.tsx'
import { LinkDialog } from './acts.tsx'

type Problem = Customer['problems'][number]

/** One banner for each sale that is unserved or was answered, and one for each other problem. */
export function Problems({ customer }: { customer: Customer }): ReactNode {
  return (
    <>
      {customer.unserved.map((sale) => {
        const own = customer.problems.filter(({ sale_id: id }) => id === sale.id)
        const hold = own.find(({ id }) => sale.cause === 'held' && id === sale.finding_id)
        return (
          <UnservedBanner key={sale.id} sale={sale} reasons={hold ? [hold.cause] : []}>
            {own.length === 0 && <p>{visibleText(sale.error ?? '')}</p>}
            {own.map((problem) => (
              <div key={problem.id}>
                <Words of={problem} />
              </div>
            ))}
          </UnservedBanner>
        )
      })}
      {customer.delivered_by_hand.map((answer) => (
        <AnsweredBanner key={answer.order_id} answer={answer} order={answer.order_id} />
      ))}
      <OtherProblems customer={customer} />
    </>
  )
}

/** Support must know which refund or message is still queued, or they would repeat it by hand. */
const withoutError = (cause: string): string => cause.replace(/: .*/s, '.')

/** Outside a sale's details, an error stays on the page that "Details" opens. */
function Words({ of: problem }: { of: Problem }): ReactNode {
  const isPlain =
    problem.sale_id === undefined && (problem.kind === 'operation' || problem.fix === 'replay')
  const worded = problem.sale_id === undefined ? plainText : visibleText
  return (
    <>
      {problem.title === undefined ? (
        <strong>{visibleText(problem.cause)}</strong>
      ) : isPlain ? (
        <>
          <strong>{plainText(problem.title)}.</strong>
          {problem.kind === 'operation' && ` ${plainText(withoutError(problem.cause))}`}
        </>
      ) : (
        <>
          <strong>{worded(problem.title)}.</strong> {worded(problem.cause)}
        </>
      )}{' '}
      <Link to={linkOf(problem.kind, problem.id) ?? ''}>Details</Link>
      {problem.order_id !== null && problem.sale_id === undefined && (
        <PaymentLine order={problem.order_id} />
      )}
      {problem.advice !== undefined && <p>What to do: {worded(problem.advice)}</p>}
    </>
  )
}

/** Without any problem, it explains why a paying customer has no access. */
function OtherProblems({ customer }: { customer: Customer }): ReactNode {
  const mayOperate = useMay('operate')
  const subject = customer.access?.present
  const hasAccess = !useSession().unused_pages.includes('grant')
  const grant = hasAccess && (
    <Link className="button" to={linkTo('grant', {}, { subject })}>
      Grant access
    </Link>
  )
  if (
    customer.problems.length + customer.unserved.length + customer.delivered_by_hand.length ===
    0
  ) {
    const cause = noAccessCause(customer)
    return (
      hasAccess &&
      cause !== null && (
        <Banner tone="calm" action={mayOperate && grant}>
          {visibleText(cause)}
        </Banner>
      )
    )
  }
  return customer.problems
    .filter(({ sale_id: sale }) => sale === undefined)
    .map((problem) => {
      const act = actionOf(problem, customer)
      const action =
        act === null ? problem.fix === 'grant' && grant : <Acts of={[{ ...act, primary: true }]} />
      return (
        <Banner
          key={problem.id}
          tone={problem.fix === null ? 'warn' : 'bad'}
          action={mayOperate && action}
        >
          <Words of={problem} />
        </Banner>
      )
    })
}

function noAccessCause({
  access,
  subjects,
  orders,
  payments,
  credits,
  subscriptions,
}: Customer): string | null {
  if (access?.may_use.length || subjects.length > 1) return null
  if (orders.length + subjects.length === 0)
    return 'Events name this customer, but no workflow created an order from them.'
  // A plan may give only credits.
  const isRunning = ['active', 'trialing'].includes(subscriptions[0]?.state ?? '')
  if (isRunning && credits.length > 0 && access?.grounds.length === 0) return null
  if (subscriptions[0])
    return `The subscription is ${wordsOf(subscriptions[0].state)} and currently grants no access.`
  const order = orders.find((each) => each.order_id === payments[0]?.order_id)
  if (order === undefined || credits.length > 0) return null
  // The app's own orders never grant access, so its absence needs no explanation.
  if (order.workflow === 'app-orders') return null
  const name = `Order ${order.order_id}`
  if (!order.entitles) return `${name} is ${wordsOf(order.state)}, so it grants no access.`
  if (access === null) return `${name} is paid, but names no customer to grant access to.`
  return access.grounds.length > 0
    ? `${name} is paid, but the access period has ended.`
    : `${name} is paid, but includes no entitlement.`
}

function actionOf(
  { fix, id, order_id: order, customer_id: customerId }: Problem,
  { access, sources }: Customer,
): Act | null {
  const event = actedEvent(id)
  switch (fix) {
    case 'accept':
      return {
        name: 'Deliver now',
        open: (close) => <RepairDialog id={id} suggested={{ choice: 'accept' }} close={close} />,
      }
    case 'repair':
      return {
        name: 'Repair',
        open: (close) => <RepairDialog id={id} suggested={{}} close={close} />,
      }
    case 'replay':
      return {
        name: 'Replay',
        open: (close) => <ReplayDialog event={event} order={order} close={close} />,
      }
    case 'redecide':
      return {
        name: 'Re-evaluate',
        open: (close) => <RedecideDialog event={event} close={close} />,
      }
    case 'retry':
      return {
        name: 'Retry',
        open: (close) => <RetryDialog operation={{ operation_id: id }} close={close} />,
      }
    case 'link':
      return {
        name: 'Link to a user',
        open: (close) => (
          <LinkDialog
            subject={access?.present}
            sources={sources.filter(({ provider }) => id.startsWith(`${provider}:`))}
            reason="The purchase named no user"
            customerId={customerId}
            close={close}
          />
        ),
      }
    default:
      return null
  }
}
