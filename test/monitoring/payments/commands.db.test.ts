// @module-tag slow
// @module-tag isolated
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { run } from '../../cli/memory-world.ts'
import { club } from '../../orders/sales/scene.ts'
import { startApi } from '../../support/console-api.ts'
import { useTakingsShop } from './scene.ts'

const open = useTakingsShop()
const declined = { metadata: { declined: 'yes' } }

function cliOf(shop) {
  vi.stubEnv('TAKINGS_ACCESS', JSON.stringify(shop.access))
  const config = join(import.meta.dirname, 'shop.config.ts')
  return (...line) => run([...line, '--config', config], { variables: { DATABASE_URL: shop.url } })
}

it('finds declined sales, explains them, and serves one or all', async () => {
  const shop = await open({ creates: ({ metadata }) => (metadata.declined ?? 'no') === 'no' })
  const cli = cliOf(shop)
  shop.buy()
  const first = shop.buy({ ...declined, lines: [{ price: 'price_ebook', quantity: 2 }] })
  const invoice = shop.stripe.payInvoice(shop.invoice(declined))
  const never = shop.buy({ metadata: { declined: 'always' } })
  await shop.deliver()
  const story = `Sale ${first.id} was paid, but creates declined it.\n  bought: 2 × `
  expect((await cli('explain', first.payment_intent)).stdout).toContain(story)
  expect(await cli('payments')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('have not run yet'),
  })

  await shop.takings()
  expect(await cli('payments')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(
      'Stripe took 4 payments: 1 was served, and 3 were skipped by your code.',
    ),
  })
  for (const command of ['count', 'list'])
    expect((await cli('payments', command)).stdout).toMatch(/49.00 USD +served +\w+ +\S.* +\S+@/)
  const limit = /(Payments after .+|The newest payments) are not counted yet/
  expect((await cli('payments', 'count')).stdout.split('\n')[1]).toMatch(limit)
  expect((await cli('payments', 'list')).stderr).toMatch(limit)
  const [{ event_id: completed }] = await shop.rows(
    `select event_id from hookledger.webhook_inbox where event_type = 'checkout.session.completed'`,
  )
  expect((await cli('explain', completed, '--verbose')).stdout).toContain('a sale needs none')
  expect((await cli('explain', first.id)).stdout).toContain(story)
  const listed = await cli('payments', 'list', '--outcome', 'declined', '--kind', 'sale')
  expect(listed.stdout).toMatch(new RegExp(`98.00 USD +declined +${first.id} +2 × .+price_ebook`))
  for (const bad of [
    ['list', '--outcome', 'lost'],
    ['count', '--since', 'soon'],
    ['confirm'],
    ['confirm', first.id, '--all'],
  ])
    expect((await cli('payments', ...bad)).stderr).toContain('HKL_CLI_USAGE')
  expect((await cli('payments', 'confirm', `${first.id},cs_none`)).stderr).toContain(
    'HKL_NOT_FOUND',
  )
  expect(await shop.summary()).toBe('paid delivered')

  expect(await cli('payments', 'confirm', first.payment_intent)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('1 of 1 sale fulfilled'),
  })
  const all = await cli('payments', 'confirm', '--all', '--json')
  const results = all.stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  expect(Object.fromEntries(results.map(({ sale, result }) => [sale, result]))).toEqual({
    [invoice.id]: 'fulfilled',
    [never.id]: 'declined',
  })
  expect(all.code).toBe(1)
  expect(await shop.summary()).toBe('paid paid paid delivered delivered delivered')
  expect((await shop.stored()).counts.payment).toMatchObject({ served: 3, declined: 1 })
  expect(
    await shop.column(`select count(*) from operator_acts where act = 'takings confirm'`),
  ).toEqual(['3'])

  // A declined renewal has a finding, and is offered again too.
  const member = shop.buy({
    lines: club,
    metadata: { declined: 'no' },
    subscriptionMetadata: declined.metadata,
  })
  const renewal = shop.stripe.renewSubscription(member.subscription).latest_invoice
  await shop.deliver()
  await shop.takings()
  expect(await shop.outcomes(renewal)).toContain('sale reported')
  expect((await cli('explain', renewal)).stdout).toContain('but creates declined it')
  expect((await cli('payments', 'confirm', '--all')).stdout).toMatch(
    new RegExp(`${renewal} +fulfilled`),
  )
})

it('pages through the lines in the API, and says why a sale was not confirmed', async () => {
  const shop = await open()
  const [{ id }] = [shop.buy(declined), shop.buy(), shop.buy()]
  await shop.deliver()
  await shop.takings()
  const api = await startApi(shop.hookledger)
  const first = await api.get('/takings', { limit: '4' })
  const second = await api.get('/takings', { cursor: first.next })
  expect(new Set([...first.items, ...second.items].map((line) => line.id)).size).toBe(6)
  expect((await api.get('/takings', { id })).items.map(({ kind }) => kind).sort()).toEqual([
    'payment',
    'sale',
  ])
  expect((await api.get('/search', { q: id })).items).toMatchObject([{ kind: 'payment', id }])
  expect((await api.ask('GET', '/takings', { query: { outcome: 'lost' } })).code).toBe(
    'HKL_API_INPUT_INVALID',
  )

  await shop.deploy({ creates: () => Promise.reject(new TypeError('broken')) })
  const broken = await startApi(shop.hookledger)
  expect(
    await broken.post('/takings/confirm', { sales: [id], reason: 'a new price' }),
  ).toMatchObject({
    results: [
      {
        sale: id,
        result: 'unfinished',
        detail: expect.stringContaining('orders.creates threw TypeError'),
      },
    ],
  })
})
