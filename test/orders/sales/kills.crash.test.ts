/** Random sales, whose worker is killed at each of its steps. `HOOKLEDGER_ROUND` selects the seed. */
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { startScript } from '../../support/failpoint-process.ts'
import { intentsOf, Life } from './lives/life.ts'
import { useSalesShop } from './scene.ts'

const open = useSalesShop()
const worker = fileURLToPath(new URL('worker.ts', import.meta.url))
const kinds = [
  'checkout',
  'receipt',
  'free receipt',
  'member',
  'trial',
  'debit',
  'capture',
  'invoice',
  'renewal',
  'bare',
]

it('fulfills each sale once if a worker is killed at any of its steps', async () => {
  const own = { accounts: true, createsFrom: new Date(0) }
  const shop = await open(own)
  const life = new Life(
    Object.assign(shop, { drawn: {} }),
    Number(process.env['HOOKLEDGER_ROUND'] ?? 1),
  )
  const { pick } = life
  // The batches of a sale announce it, request its fetch, store its events, and fulfill it.
  const commits = [1, 2, 3, 4].map((batch) => `${pick(['W6', 'W7'])}:${batch}:kill`)
  for (const step of [...commits, `${pick(['G2', 'G4', 'G5'])}:1:kill`, 'creates', 'fulfill']) {
    for (const who of ['own', 'ann'])
      for (const change = await life.begin(pick(kinds), who); await change(););
    await shop.store(life.arrivals([1]))
    const [plan, fatal] = step.includes(':') ? [step] : ['', step]
    const victim = await startScript(
      worker,
      { ...own, url: shop.url, access: shop.access, fatal },
      plan,
    )
    onTestFinished(() => victim.end())
    expect((await victim.exited).signal, step).toBe('SIGKILL')
    const pending = async () => {
      await shop.rows(
        'update fetches set leased_until = now(), due_at = now() where leased_until is not null',
      )
      await shop.work()
      return shop.column(`select event_type from webhook_inbox where state = 'pending'`)
    }
    await expect.poll(pending, { timeout: 60_000 }).toEqual([])
  }
  const kept = (sale) =>
    intentsOf(sale).reduce(
      (sum, id) => sum + sale.seller.find('payment_intent', id).amount_received,
      0,
    )
  const orders = await shop.column(`select order_id, state,
    (select count(*) from shop.delivered where id = order_id and sale = id),
    (select kept from shop.told where id = order_id order by number desc limit 1) from orders`)
  expect(orders.sort()).toEqual(life.sales.map((sale) => `${sale.id} paid 1 ${kept(sale)}`).sort())
  expect(await shop.column(`select kind from findings where state = 'open'`)).toEqual([])
  await shop.expectAudited()
}, 280_000)
