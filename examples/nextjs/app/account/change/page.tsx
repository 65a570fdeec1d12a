import { redirect } from 'next/navigation'
import { hookledger } from '@/hookledger.config'
import { formatMoney, formatSeats } from '@/lib/format'
import { businessSeats, chosenPlan, planNames } from '@/lib/plans'
import { requireSubject } from '@/lib/session'
import { changePlan } from '../../actions'
import { RequestId } from '../../fields'

export default async function Change({ searchParams }: PageProps<'/account/change'>) {
  const { price, seats } = await searchParams
  const plan = chosenPlan(price, seats) ?? redirect('/account')
  const due = await hookledger.billing
    .previewChange({ subject: await requireSubject(), ...plan })
    .catch((error) => {
      if (error.code === 'HKL_BILLING_INVALID') redirect('/account?message=refused')
      throw error
    })
  if (due.refusal) redirect('/account?message=refused')
  return (
    <>
      <h1>Due today: {formatMoney(due)}</h1>
      <p>
        You get {planNames[plan.product]} with{' '}
        {formatSeats(plan.product === 'business' ? businessSeats : plan.quantity)}, billed every{' '}
        {plan.price === 'pro_yearly' ? 'year' : 'month'}. Time that you have paid for and not used
        counts toward it.
      </p>
      <form action={changePlan}>
        <RequestId />
        <input type="hidden" name="price" value={plan.price} />
        <input type="hidden" name="seats" value={plan.quantity} />
        <button>Confirm change</button>
        <a href="/account">Keep my plan</a>
      </form>
    </>
  )
}
