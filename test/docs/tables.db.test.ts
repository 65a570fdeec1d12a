// @module-tag slow
import { custom, handle, stripe } from 'hookledger'
import { simulateStripe } from 'hookledger/testing'
import { expect, it, onTestFinished } from 'vitest'
import { tableParts } from '../../scripts/table-parts.ts'
import { createBench } from '../support/hookledger-database.ts'

it('lists first the tables that an app of handlers writes', async () => {
  const simulated = await simulateStripe()
  onTestFinished(() => simulated.close())
  const mail = ({ event, outbox }) => void outbox.add({ to: 'email', key: event.id, body: {} })
  const bench = await createBench({
    sources: { stripe: stripe(simulated.options) },
    handlers: [handle('stripe', ['checkout.session.completed', 'charge.refunded'], mail)],
    destinations: { email: custom({ contract: { idempotency: 'key' }, call: async () => ({}) }) },
  })
  onTestFinished(() => bench.close())
  const all = Object.values(tableParts).flatMap(Object.keys)
  await bench.rows(`create table public.written (name text);
    create function public.note() returns trigger language plpgsql as
      'begin insert into public.written values (tg_argv[0]); return null; end';
    ${all.map((name) => `create trigger zz after insert or update on ${name} for each row execute function public.note('${name}')`).join(';')}`)

  const { hookledger } = bench
  const { double } = simulated
  simulated.connect(hookledger)
  await hookledger.start()
  const lines = [{ price: double.createPrice({ unitAmount: 900 }).id }]
  const sales = [0, 1].map(() => double.createSession({ lines }).id)
  for (const id of sales) await simulated.pay(id)
  await simulated.refund(sales[0])
  await simulated.dispute(sales[1])
  await hookledger.reconcile({ deep: true })
  await hookledger.runOnce({ budgetMs: 60_000 })
  await hookledger.stop()

  const written = (await bench.rows('select distinct name from written')).map(({ name }) => name)
  const [first] = Object.values(tableParts).map(Object.keys)
  expect(written).toEqual(expect.arrayContaining(['inbox_events', 'outbox_answers']))
  expect(written.filter((name) => !first.includes(name))).toEqual([])
})
