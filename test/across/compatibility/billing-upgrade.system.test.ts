/** Billing work that release 0.2.0 left unfinished is finished once by the current source. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { createTestDatabase } from '../../support/test-database.ts'
import { config, createBillingFixture } from './billing-fixture.ts'
import { current, rowReader, runCliIn, startIn } from './released.ts'

const balancesLeft = {
  active: 700,
  annual: 10,
  canceled: 1000,
  debt: -200,
  disputed: 0,
  hook_dead: 450,
  hook_pending: 500,
  hook_sending: 500,
  hook_uncertain: 500,
  lost: 0,
  paid: 387,
  partial: 400,
  past_due: 1000,
  tampered: 500,
  trial: 50,
}
const unfinished = ['dead', 'delayed', 'fetching', 'in_flight', 'pending', 'ready', 'untagged']
const balancesFinished = {
  ...balancesLeft,
  ...Object.fromEntries(unfinished.map((name) => [name, 500])),
  refund_first: 250,
  // These change through the later events and spends.
  active: 1700,
  disputed: 500,
  paid: 357,
  partial: 0,
}

let fixture
let laterEvents
beforeAll(async () => {
  fixture = await createBillingFixture()
  const { stripe, sales, paymentOf, eventsOf } = fixture
  laterEvents = eventsOf(() => {
    stripe.asyncPaymentSucceeded(sales.pending.id)
    stripe.closeDispute(sales.disputed.dispute, 'won')
    stripe.refund({ ...paymentOf('partial'), amount: 800 })
    stripe.renewSubscription(sales.active.id)
  })
})
afterAll(() => fixture.close())

async function openCopy() {
  const database = await createTestDatabase({ from: fixture.database.name })
  onTestFinished(database.drop)
  const pool = database.pool({ options: '-c search_path=hookledger' })
  const env = fixture.envOf(database)
  const rows = async (text) => (await pool.query({ text, rowMode: 'array' })).rows
  const column = async (text) => (await rows(text)).flat()
  return {
    pool,
    column,
    cli: (directory, ...args) => runCliIn(directory, [...args, ...config], env),
    states: (view) => column(`select distinct state from ${view} order by 1`),
    balances: async () =>
      Object.fromEntries(
        await rows('select substr(subject, 6), balance::int from credit_balances'),
      ),
    async startWorker(directory) {
      // The lease of the process that died is not worth waiting for.
      await pool.query(`update outbox_operations set leased_until = now() where state = 'sending'`)
      const ended = startIn(directory, ['test/across/compatibility/billing-worker.js'], env)
      const { stdin } = ended.child
      onTestFinished(() => void ended.child.kill('SIGKILL'))
      return {
        send: (events, amount) => {
          const spend = { subject: 'user:paid', amount, key: `later-${amount}` }
          stdin.write(`${JSON.stringify({ events, spend })}\n`)
        },
        stop: () => stdin.end() && ended,
      }
    },
  }
}

/** Does what an operator would, with the commands of `directory`, and checks the end state. */
async function finish({ column, cli, states, balances }, worker, directory) {
  const reason = ['--reason', 'fixed']
  await cli(directory, 'dead', 'replay', '--all', ...reason)
  await cli(directory, 'outbox', 'retry', '--destination', 'billing-hooks', ...reason)
  await cli(
    directory,
    'subject',
    'link',
    fixture.sales.untagged.customer,
    'user:untagged',
    ...reason,
  )
  worker.send([...fixture.withheld, ...laterEvents], 20)

  await expect.poll(balances, { interval: 200 }).toEqual(balancesFinished)
  await expect
    .poll(() => states('webhook_inbox'), { interval: 200 })
    .toEqual(['ignored', 'processed'])
  await expect.poll(() => states('outbox'), { interval: 200 }).toEqual(['sent'])
  await worker.stop()
  expect(await balances()).toEqual(balancesFinished)

  const keys = (phase) => column(`select key from public.hooks where phase = '${phase}' order by 1`)
  const committed = await keys('inTransaction')
  expect(committed).toEqual([...new Set(committed)])
  expect(await keys('afterCommit')).toEqual(committed)
  const paid = await column(`select substr(subject, 6) from public.hooks where hook = 'paid'`)
  expect(new Set(paid)).toEqual(new Set(Object.keys(balancesFinished)))
  const withoutAccess = ['annual', 'canceled', 'debt', 'lost', 'partial']
  expect(new Set(await column('select substr(subject, 6) from current_entitlements'))).toEqual(
    new Set([...paid, 'friend'].filter((name) => !withoutAccess.includes(name))),
  )
  expect(JSON.parse(await cli(current, 'audit', '--json'))).toMatchObject({ holds: true })
}

it('migrates every row, and the current source finishes the work', async () => {
  const copy = await openCopy()
  for (const table of ['ready', 'delayed', 'deferred', 'gathers', 'ignored', 'dead', 'batches'])
    expect(await copy.column(`select 1 from inbox_${table} limit 1`), table).toEqual([1])
  expect(await copy.states('outbox')).toEqual(['dead', 'pending', 'sending', 'sent', 'uncertain'])
  expect(await copy.states('orders')).toEqual(
    expect.arrayContaining(['pending', 'paid', 'disputed', 'refunded', 'lost', 'past_due']),
  )
  expect(await copy.balances()).toEqual(balancesLeft)

  const everyRow = await rowReader(copy.pool)
  const before = await everyRow()
  await copy.cli(current, 'migrate')
  const after = new Set(await everyRow())
  expect(before.filter((row) => !after.has(row))).toEqual([])
  expect(await copy.balances()).toEqual(balancesLeft)

  const worker = await copy.startWorker(current)
  worker.send([], 10)
  await finish(copy, worker, current)
})
