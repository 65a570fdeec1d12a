import { notFound } from 'next/navigation'
import { hookledger } from '@/hookledger.config'
import { requireSubject } from '@/lib/session'

export default async function Success({ searchParams }: PageProps<'/success'>) {
  const { id } = await searchParams
  if (typeof id !== 'string' || id === '') notFound()
  // Fulfills the checkout now if its webhook has not arrived yet.
  const order = await hookledger.billing.confirm({ id, subject: await requireSubject() })
  if (order.outcome === 'unknown') notFound()
  const isPaid = order.outcome === 'decided' && ['paid', 'trialing', 'active'].includes(order.state)
  return (
    <>
      <h1>{isPaid ? 'Thank you' : 'Your payment is not confirmed yet'}</h1>
      <a href="/account">Go to your account</a>
    </>
  )
}
