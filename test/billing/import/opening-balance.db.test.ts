// @module-tag slow
// @module-tag isolated
/** What an import and later refunds may take from a buyer who has moved in. */
import { utimesSync } from 'node:fs'
import { expect, it } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import { audit } from '../../../src/operator/audit/audit.ts'
import { day, hour, minute, products } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import { writeTemporary } from '../../support/temporary-file.ts'

const { open } = useTable()
const tokens = (shop) => shop.billing.balance('ada', 'tokens')

/** The file is dated by the test's clock. */
function csv(text) {
  const file = writeTemporary(text, 'rows.csv')
  utimesSync(file, new Date(), new Date())
  return file
}

/** The old app has sold Ada this price, and its table has this balance. */
async function movedIn(balance, { price = 'pack', finish = true, days = 1, before } = {}) {
  const shop = await open({ kind: 'billing' })
  shop.stripe.createPrice({ id: 'price_year', unitAmount: 12_000, interval: 'year' })
  const sold = (id, rule) => ({ ids: { stripe: id }, credits: { tokens: rule } })
  const year = sold('price_year', { amount: 100, every: 'month' })
  const gold = sold('price_gold', { amount: 500, expires: { days: 7 } })
  await shop.deploy({ billing: { products: { ...products, year, gold } } })
  const customer = shop.stripe.createCustomer().id
  const lines = [{ price: `price_${price}` }]
  const mode = price === 'year' ? 'subscription' : 'payment'
  shop.stripe.completeSession(shop.stripe.createSession({ customer, lines, mode }).id)
  const paymentIntent = shop.stripe.all('payment_intent')[0].id
  const refund = (amount?) => shop.stripe.refund({ paymentIntent, amount })
  await shop.skip(days * day)
  before?.(refund)
  shop.queued.splice(0)
  await shop.skip(hour)
  await shop.rows('update hookledger.workflow_versions set first_registered_at = now()')
  await shop.skip(5 * minute)
  const file = csv(`subject,customer,balance.tokens\nada,${customer},${balance}\n`)
  const run = (flag) => shop.cli(`billing import --rows ${file} --exported now --apply${flag}`)
  expect((await run(finish ? ' --finish' : '')).stdout).toContain('changed 1 balance')
  const after = async () => {
    await shop.deliver()
    const { checks } = await audit(partsOf(shop.hookledger).database())
    expect(checks.filter(({ holds }) => !holds)).toEqual([])
    return tokens(shop)
  }
  return { shop, paymentIntent, refund, run, after }
}

it('takes each refund once, and returns what a failed one took', async () => {
  const { shop, refund, after } = await movedIn(800)
  refund(400)
  expect(await after()).toBe(600)
  const rest = refund()
  expect(await after()).toBe(300)
  await shop.cli('billing sync --apply')
  await shop.pass(day)
  expect([await after(), await shop.findings()]).toEqual([300, []])
  shop.stripe.failRefund(rest.id)
  expect(await after()).toBe(600)
})

it('leaves no debt, and takes nothing from a later sale', async () => {
  const { shop, refund, after } = await movedIn(500)
  await shop.billing.spend({ subject: 'ada', credit: 'tokens', amount: 400, key: 'job' })
  await shop.buy('ada', 'pack')
  refund()
  expect(await after()).toBe(500)
})

it('takes the credits of a dispute once it is lost', async () => {
  const { shop, paymentIntent, after } = await movedIn(800)
  const { id } = shop.stripe.openDispute({ paymentIntent })
  expect(await after()).toBe(800)
  shop.stripe.closeDispute(id, 'lost')
  expect(await after()).toBe(300)
})

it('leaves the refunds before the finish to the old app', async () => {
  const before = (refund) => refund(200)
  const { shop, refund, run, after } = await movedIn(800, { finish: false, before })
  refund(200)
  expect(await after()).toBe(800)
  await shop.pass(hour)
  await shop.cli(
    `billing import --rows ${csv('subject,balance.tokens\nada,700\n')} --exported now --apply --finish`,
  )
  refund()
  expect(await after()).toBe(400)
  await run('')
  expect(await after()).toBe(400)
})

it('leaves the refunds before the upgrade to the owner', async () => {
  const { shop, refund, after } = await movedIn(800)
  const upgrade = (at) =>
    shop.edit(`update hookledger.migrations set applied_at = ${at} where name ~ 'imported_refunds'`)
  await upgrade(`now() + interval '1 hour'`)
  refund(400)
  expect(await after()).toBe(800)
  await shop.pass(2 * hour)
  refund()
  expect(await after()).toBe(500)
  await upgrade(`(select min(applied_at) from hookledger.migrations)`)
})

it('takes the later months of a year first', async () => {
  const { refund, after } = await movedIn(1000, { price: 'year', days: 70 })
  refund(6000)
  expect(await after()).toBe(1000)
  refund()
  expect(await after()).toBe(700)
})

it('takes nothing for credits that had expired', async () => {
  const { refund, after } = await movedIn(800, { price: 'gold', days: 10 })
  refund()
  expect(await after()).toBe(800)
})

it('needs the time of an export with balances, and leaves a later sale alone', async () => {
  const shop = await open({ kind: 'billing' })
  const exported = new Date().toISOString()
  await shop.pass(10 * minute)
  await shop.buy('ada', 'pack')
  await shop.pass(10 * minute)
  const run = (text, flags) =>
    shop.cli(`billing import --apply --rows ${csv(text)}${flags}`, { mayFail: true })
  const rows = 'subject,balance.tokens\nada,100\n'
  expect((await run(rows, '')).stdout).toContain('--exported')
  expect((await run(rows, ' --exported tomorrow')).stderr).toContain('in the future')
  expect((await run(rows, ` --exported ${exported}`)).stdout).toContain('busy')
  expect((await run('subject\nbob\n', '')).stdout).toContain('Nothing differs')
  expect(await tokens(shop)).toBe(500)
})
