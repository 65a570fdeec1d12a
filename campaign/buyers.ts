/** The catalogue's part in a campaign: buyers who keep spending while their sales and refunds arrive. */
import { setTimeout as sleep } from 'node:timers/promises'
import type pg from 'pg'
import { hookledger as demo } from '../examples/demo/hookledger.config.ts'
import { spendConcurrently } from '../demo/simulate-buyers.ts'
import { lifeOf, nextBuyers } from '../demo/simulation/buyer-lives.ts'
import { createHookledger, partsOf } from '../src/hookledger.ts'
import { stockCatalogue } from '../src/testing/simulators/stripe/catalog/catalogue-prices.ts'
import type { StripeDouble } from '../src/testing/simulators/stripe/stripe-double.ts'
import { campaignBilling, payerPrices } from './catalogue.ts'
import { createMembers, type Member } from './members.ts'
import { createPayers, type Payer } from './payers.ts'

/** The buyers, and the keys of the jobs that the app has confirmed to them. */
export interface Buyers {
  readonly subjects: readonly string[]
  readonly confirmed: string[]
  readonly members: readonly Member[]
  readonly payers: readonly Payer[]
}

/** Creates the demo's prices and names the buyers. */
export function prepareBuyers(double: StripeDouble, count: number): Buyers {
  stockCatalogue(
    double,
    campaignBilling(partsOf(demo).options.billing!, true).products,
    'stripe',
    payerPrices,
  )
  return {
    subjects: nextBuyers(double, count),
    confirmed: [],
    members: createMembers(),
    payers: createPayers(),
  }
}

/** Grants an opening balance, so that spends succeed during the faults even if those delay every sale. */
export async function grantOpeningBalances(database: pg.Pool, { subjects }: Buyers): Promise<void> {
  const { billing } = createHookledger({ ...partsOf(demo).options, database })
  for (const subject of subjects)
    await billing.grantCredits({
      subject,
      credit: 'tokens',
      amount: 3000,
      key: 'opening',
      reason: 'opening balance',
      actor: 'campaign',
    })
}

/** Spends for one buyer of tokens after another for `forMs`, and returns the result of `living`. */
export async function spendDuring<T>(
  living: Promise<T>,
  port: number,
  buyers: Buyers | undefined,
  forMs: number,
): Promise<T> {
  if (buyers === undefined) return living
  const spenders = buyers.subjects.filter((subject) => lifeOf(subject).price !== 'studio_lifetime')
  const ended = living.then(
    () => true,
    () => true,
  )
  const requests: Promise<string[]>[] = []
  // On a slow machine, spends that continue would fill the receivers' pools and keep the webhooks from finishing.
  const until = performance.now() + forMs
  for (
    let round = 0;
    performance.now() < until && !(await Promise.race([ended, sleep(400, false)]));
    round++
  )
    requests.push(
      spendConcurrently(`http://127.0.0.1:${port}`, spenders[round % spenders.length]!, round),
    )
  buyers.confirmed.push(...(await Promise.all(requests)).flat())
  return living
}
