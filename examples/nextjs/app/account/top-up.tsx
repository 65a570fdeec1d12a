import { hookledger } from '@/hookledger.config'
import { formatMoney } from '@/lib/format'
import { packCredits, topUpBelow, topUpsPerMonth } from '@/lib/plans'
import { turnOffTopUp, turnOnTopUp } from '../actions'

const states = {
  off: 'Top-up is off.',
  on: 'Top-up is on.',
  buying: 'We are buying a pack for you.',
  at_limit: 'Top-up has reached its limit until next month.',
  stopped: 'Top-up has stopped after a failed or refunded payment. Check your payment method.',
}

/** The text beside the button is what the customer agrees to. */
export async function TopUp({ subject }: { subject: string }) {
  const { billing } = hookledger
  const [{ topUps }, prices] = await Promise.all([billing.overview(subject), billing.prices()])
  const pack = prices.find(({ product }) => product === 'pack')
  const state = topUps.at(0)?.state ?? 'off'
  const isOff = state === 'off' || state === 'stopped'
  if (!pack) return null
  return (
    <section>
      <h2>Automatic top-up</h2>
      <p>
        When you have fewer than {topUpBelow} credits, we charge your saved card {formatMoney(pack)}{' '}
        for {packCredits} more, at most {topUpsPerMonth} times a month. {states[state]}
      </p>
      <form action={isOff ? turnOnTopUp : turnOffTopUp}>
        <button>{isOff ? 'Turn on top-up' : 'Turn off top-up'}</button>
      </form>
    </section>
  )
}
