import { connection } from 'next/server'
import { hookledger } from '@/hookledger.config'
import { formatMoney } from '@/lib/format'
import * as plans from '@/lib/plans'
import { buyPack, startFree, subscribe } from './actions'
import { Seats } from './fields'

export default async function Pricing() {
  await connection()
  const prices = await hookledger.billing.prices()
  const pro = prices.filter(({ product }) => product === 'pro')
  const business = prices.find(({ product }) => product === 'business')
  const pack = prices.find(({ product }) => product === 'pack')
  return (
    <>
      <h1>Pricing</h1>
      <p>Paste a long text and get its key sentences. Each word of a summary costs one credit.</p>
      <section>
        <h2>Free</h2>
        <p>One seat and {plans.freeCredits} credits a month.</p>
        <form action={startFree}>
          <button>Start for free</button>
        </form>
      </section>
      <section>
        <h2>Pro</h2>
        <p>
          Longer summaries, and {plans.proCredits.toLocaleString('en')} credits a month for each
          seat. New subscribers get {plans.trialDays} days free.
        </p>
        <form action={subscribe}>
          <Seats />
          {pro.map((each) => (
            <button key={each.price} name="price" value={each.price}>
              {formatMoney(each)} per seat a {each.interval}
            </button>
          ))}
        </form>
      </section>
      {business && (
        <section>
          <h2>Business</h2>
          <p>
            {plans.businessSeats} seats, {plans.businessCredits.toLocaleString('en')} credits a
            month, and keywords for {plans.includedWords.toLocaleString('en')} words. Each further
            word costs {formatMoney({ ...business, amount: plans.centsPerWord })}, up to a spending
            cap that you set.
          </p>
          <form action={subscribe}>
            <button name="price" value={business.price}>
              {formatMoney(business)} a month
            </button>
          </form>
        </section>
      )}
      {pack && (
        <section>
          <h2>Credit pack</h2>
          <p>
            {plans.packCredits} credits that never expire. We save your card for top-ups, which stay
            off until you turn them on.
          </p>
          <form action={buyPack}>
            <button>Buy for {formatMoney(pack)}</button>
          </form>
        </section>
      )}
    </>
  )
}
