/** Deploys of the advice table's shop whose own code can fail, and what their owner does by hand. */
import { handle } from 'hookledger'
import { products } from '../../across/advice/shop.ts'
import { settledUntil } from '../../../src/base/core/finding-states.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { dismissFinding } from '../../../src/recovery/reconciliation/findings/actions.ts'

export const broken = () => Promise.reject(new TypeError('a bad deploy'))

/** Its `paid` hook serves the buyer, so `serve` breaks it. */
export const hookOf = (shop) => ({
  inTransaction: { paid: (context) => shop.serve(context, context.subject) },
})

/** Beside billing. Its work counts as a delivery to `handler`, and `app.handler` runs before it. */
export const withHandler = (shop) => ({
  handlers: [
    handle('stripe', 'checkout.session.completed', async ({ db }) => {
      await shop.app.handler?.()
      await db.query(`insert into shop.served values ('handler')`)
    }),
  ],
})

/** Opens a shop of billing with the hook, which also sells a year of monthly credits. */
export async function openBilling(open, app = {}, billing = {}) {
  const shop = await open({ kind: 'billing', ...app })
  shop.stripe.createPrice({ id: 'price_year', unitAmount: 30_000, interval: 'year' })
  const credits = { tokens: { amount: 3000, every: 'month', expires: 'renewal' } }
  const year = { ids: { stripe: 'price_year' }, entitlements: ['pro'], credits }
  await shop.deploy({ billing: { products: { ...products, year }, ...hookOf(shop), ...billing } })
  return shop
}

export const give = (shop, amount, key = 'ticket', subject = 'ada') =>
  shop.cli(`credits grant ${subject} tokens ${amount} --key ${key} --reason ${key} --unrelated`)

export const spend = (shop, amount) =>
  shop.billing.spend({ subject: 'ada', credit: 'tokens', amount, key: `job-${amount}` })

export async function remindAll(shop, until) {
  for (const { id } of await shop.findings())
    await shop.cli(`problems dismiss ${id} --reason seen --until ${until}`)
}

/** The developer corrects all code, and replays as advised. */
export async function fix(shop) {
  await shop.deploy({ serve: undefined, handler: undefined })
  await shop.cli('replay --failed')
  await shop.work()
}

export const booked = async (shop) =>
  (await shop.rows('select from hookledger.ledger_payments where applied')).length

export const alarms = async (shop) => [
  ...(await shop.causes()).map(({ title }) => title),
  ...(await shop.findings()).map(({ kind }) => kind),
]

export const unserved = async (shop, query = '') =>
  (await (await shop.api()).get(`/unserved${query}`)).items

/** Settles every open problem as release 0.12.0 does, also those of unserved sales. */
export async function settleAsEarlier(shop, problems?) {
  const db = partsOf(shop.hookledger).database()
  for (const { id } of problems ?? (await shop.findings()))
    await dismissFinding(db, id, settledUntil(), { reason: 'seen', actor: 'a script' })
}

/** A replay by id is the way to run a handler that an answer has skipped. */
export async function replayHandler(shop) {
  const [{ id }] = await shop.rows(`select event_id as id from hookledger.inbox_dead
    join hookledger.inbox_events using (event_key) where event_type = 'checkout.session.completed' order by event_key`)
  await shop.cli(`replay ${id}`)
  await shop.work()
}
