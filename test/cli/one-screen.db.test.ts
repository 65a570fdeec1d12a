// @module-tag slow
// @module-tag isolated
/** The everyday commands fit a screen, and name each payment in one line. */
import { handle, PermanentError } from 'hookledger'
import { clerk } from 'hookledger/providers'
import { expect, it } from 'vitest'
import { indexCustomers } from '../../src/engine/maintenance/customer-index.ts'
import { signStandardWebhook } from '../../src/testing/simulators/sign.ts'
import { pay, signed } from '../library/inline/sender.ts'
import { useSite } from '../monitoring/health/site.ts'
import { startApi } from '../support/console-api.ts'

const open = useSite()
const club = { mode: 'subscription', lines: [{ price: 'price_club' }] }
const day = String.raw`\d{4}-\d\d-\d\d`

it.each([
  ['a shop', undefined, String.raw`@\S+ · .+ · 49\.00 USD · ${day} \(cs_\w+\): paid; email sent`],
  ['a SaaS', 'billing', String.raw`@\S+ · club · 9\.00 USD · ${day} \(\S+\): paid`],
  [
    'an app of handlers',
    'handlers',
    String.raw`${day} \S+ checkout\S+ \(evt_\w+\): processed; email sent`,
  ],
])('in %s, for a buyer with seven payments', async (_, shop, line) => {
  const site = await open('cron', { shop })
  const first = await site.sell(true, shop === 'billing' ? club : {})
  const { email } = first.customer_details
  for (let n = 1; n < 7; n++) {
    if (shop === 'billing') site.stripe.renewSubscription(first.subscription)
    else {
      const { id } = site.stripe.createSession({ lines: [{ price: 'price_ebook' }] })
      site.stripe.completeSession(id, { email })
    }
  }
  await site.deliver()
  await site.tick()
  const printed = async (...words) => (await site.cli(...words)).stdout.trimEnd().split('\n')
  const explained = await printed('explain', email)
  expect(explained.filter((each) => new RegExp(line).test(each))).toHaveLength(7)
  expect(explained.join()).not.toMatch(/effect|decision|workflow|ignored/)
  expect(explained.length).toBeLessThanOrEqual(40)
  expect((await printed('explain', email, '--verbose')).join()).toContain('decision')
  for (const command of ['status', 'doctor']) {
    expect((await printed(command)).length).toBeLessThanOrEqual(20)
    expect((await printed(command, '--verbose')).join()).toMatch(/processed|must send/)
  }
})

it.each([undefined, 'billing'])('finds the invoice number that a page shows (%s)', async (shop) => {
  const site = await open('cron', { shop })
  const sale = await site.sell(true, shop ? { invoiceCreation: true } : club)
  const [{ order_id: id }] = await site.rows('select order_id from ledger_payments where applied')
  await site.invoke(async (hookledger) => {
    const api = await startApi(hookledger)
    const number = (await api.get(`/orders/${id}`)).summary.invoice_number
    expect(number).toMatch(/\d/)
    const found = async (role) => (await api.as(role).get('/search', { q: number })).items
    const hit = { id, payment: expect.stringContaining(`${sale.customer_details.email} · `) }
    expect(await found('admin')).toMatchObject([hit])
    expect(await found('viewer')).toEqual([])
    const { line } = await api.as('viewer').get(`/orders/${id}/purchase`)
    expect([line.includes('9.00 USD'), line.includes('@')]).toEqual([true, false])
    // Then only the kept summary has the number.
    await site.pass(20)
    for (let round = 0; round < 2; round++) await indexCustomers(site.bench.db, Infinity)
    expect(await found('admin')).toMatchObject([hit])
    expect((await site.cli('explain', number)).stdout).toContain(id)
  })
})

it('calls no failed event of a source that takes no money an unserved order', async () => {
  const secret = 'whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw'
  const fail = () => Promise.reject(new PermanentError('no such user'))
  const options = {
    sources: { clerk: clerk({ signingSecrets: [secret] }) },
    handlers: [handle('clerk', 'user.created', fail)],
    environment: 'test',
  }
  const site = await open('cron', { shop: 'handlers', options })
  const body = JSON.stringify({ type: 'user.created', data: {} })
  const headers = signStandardWebhook(body, secret, { id: 'msg_1' })
  await site.invoke((app) => app.ingest({ source: 'clerk', headers, rawBody: Buffer.from(body) }))
  await site.tick()
  expect(await site.overview()).toMatchObject({
    causes: [{ code: 'hook_fails' }],
    unserved: { count: 0, items: [] },
  })
})

it('counts the failed event of an hmac source as unserved, because it may be a payment', async () => {
  const fail = () => Promise.reject(new PermanentError('no such user'))
  const options = { sources: { pay }, handlers: [handle('pay', 'paid', fail)], environment: 'test' }
  const site = await open('cron', { shop: 'handlers', options })
  await site.invoke((app) => app.ingest(signed()))
  await site.tick()
  expect(await site.overview()).toMatchObject({ served: 'no', unserved: { count: 1 } })
})

it("does not call the failed event of a payment provider's handler an order", async () => {
  const fulfill = () => Promise.reject(new PermanentError('no such user'))
  const site = await open('cron', { shop: 'handlers', fulfill })
  await site.sell()
  const { served, causes } = await site.overview()
  expect([served, causes[0].code]).toEqual(['no', 'hook_fails'])
  expect(causes[0].text).not.toMatch(/\borders?\b/)
})
