// @module-tag slow
// @module-tag isolated
/** Only a fact ends the problem of an unserved sale, and an answer is safe to give. */
import { expect, it } from 'vitest'
import { day, hour, minute } from '../../across/advice/shop.ts'
import { findProblem, useTable } from '../../across/advice/table.ts'
import { alarms, broken, fix, openBilling, unserved } from './apps.ts'

const { open } = useTable()
const reason = 'a ticket'
const refusal = async (shop, line) => (await shop.cli(line, { mayFail: true })).stderr

it('refuses to settle a sale, and lets a reminder cover its present and later problems', async () => {
  const shop = await open({ kind: 'rows', serve: broken })
  await shop.buy('ada')
  await shop.deliver()
  const [api, [{ finding_id: id }]] = [await shop.api(), await unserved(shop)]
  for (const until of ['', ' --until 32d'])
    expect(await refusal(shop, `problems dismiss ${id} --reason seen${until}`)).toContain(
      '"hookledger payments delivered ada"',
    )
  await expect(api.post(`/findings/${id}/dismiss`, { reason })).rejects.toThrow(/400.+not served/)
  const bulk = { bulk_id: crypto.randomUUID(), act: 'dismiss', reason, filter: {}, details: {} }
  await expect(api.post('/bulk', bulk)).rejects.toThrow('unserved sales')
  expect((await api.get(`/findings/${id}`)).needs_date).toContain('--refunded')

  const until = new Date(Date.now() + 7 * day).toISOString()
  await api.post(`/findings/${id}/dismiss`, { reason, until })
  await shop.pass(day + hour)
  const [row] = await unserved(shop)
  expect([row.remind_at, row.problems.length > 1, await alarms(shop)]).toEqual([until, true, []])
  const { checks } = JSON.parse((await shop.cli('audit --json', { mayFail: true })).stdout)
  expect(checks.find(({ check }) => check === 'dismissal_unexplained').holds).toBe(true)
  await fix(shop)
  const reminded = `select from hookledger.findings where kind = 'dead_event' and state <> 'closed'`
  expect([await unserved(shop), await shop.rows(reminded)]).toEqual([[], []])
  expect(await shop.money()).toEqual({ ada: { served: 1 } })
})

it('asks about credits while a sale fails, but not the library or a repeat', async () => {
  const shop = await openBilling(open, { serve: broken })
  const grant = (key) => `credits grant ada tokens 10 --key ${key} --reason gift`
  await shop.cli(grant('earlier'))
  const { id } = await shop.buy('ada', 'year')
  await shop.deliver()
  expect(await refusal(shop, grant('new'))).toContain('HKL_SALE_UNANSWERED')
  const body = { subject: 'ada', credit: 'tokens', amount: 5, key: 'api', reason }
  await expect((await shop.api()).post('/credits/take-back', body)).rejects.toThrow('409')
  await shop.cli(grant('earlier'))
  await shop.cli(`${grant('new')} --unrelated`)
  await shop.billing.grantCredits({ ...body, key: 'library', actor: 'app' })
  expect((await shop.money()).ada.tokens).toBe(25)
  expect(await refusal(shop, `payments delivered ${id}`)).toMatch(/later months.+--myself/)
  expect(await shop.rows('select from hookledger.hand_deliveries')).toEqual([])
})

async function failingRefund() {
  const hook = { run: broken }
  const shop = await openBilling(open, {}, { inTransaction: { refunded: () => hook.run() } })
  const { paymentIntent } = await shop.buy('ada', 'pack')
  await shop.deliver()
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  const [{ id }] = await shop.findings('dead_event')
  return { shop, hook, dismiss: `problems dismiss ${id} --reason seen` }
}

it('records a refund once, without the hook whose work was done by hand', async () => {
  const { shop, hook, dismiss } = await failingRefund()
  expect(await refusal(shop, dismiss)).toContain('--done')
  expect(
    await refusal(shop, 'credits take-back ada tokens 500 --apply --key k --reason refund'),
  ).toContain('HKL_SALE_UNANSWERED')
  await shop.cli(`${dismiss} --done`)
  hook.run = () => shop.serveByHand('hook')
  await shop.pass(day + hour)
  expect([await shop.money(), await alarms(shop)]).toEqual([{ stripe: { refunded: 1000 } }, []])
})

it('refuses to skip a hook that a worker is running', async () => {
  const { shop, hook, dismiss } = await failingRefund()
  const [began, held] = [Promise.withResolvers(), Promise.withResolvers()]
  hook.run = () => (began.resolve(), held.promise)
  await shop.cli('replay --failed')
  const working = shop.work()
  await began.promise
  const answering = refusal(shop, `${dismiss} --done`)
  const isWaiting = `select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`
  await expect.poll(() => shop.rows(isWaiting)).not.toEqual([])
  held.resolve()
  await working
  expect(await answering).toContain('no longer fails')
})

it('refuses an answer for a sale that its handler has served', async () => {
  const shop = await open({ kind: 'handlers' })
  const { id } = await shop.buy('ada')
  await shop.deliver()
  expect(await refusal(shop, `payments delivered ${id}`)).toContain('handler has already run')
})

it.each([
  ['is marked', (shop) => shop.markRow('ada'), ['paid']],
  [
    'is repaired',
    async (shop) => (await findProblem(shop, 'row_differs')).repair('--choice restore'),
    ['paid'],
  ],
  ['is refunded', (shop, paymentIntent) => shop.stripe.refund({ paymentIntent }), ['refunded']],
])('stores an answer for an open row, and runs changed once it %s', async (_, end, states) => {
  const seen = []
  async function changed({ db, order, restoring }) {
    seen.push(order.state)
    if (restoring) await db.query(`update shop.carts set state = 'paid'`)
  }
  const shop = await open({ kind: 'rows', serve: broken, orders: { changed } })
  const { paymentIntent } = await shop.buy('ada')
  await shop.deliver()
  expect((await shop.cli('payments delivered ada')).stderr).toContain('is still open')
  await fix(shop)
  await shop.pass(11 * minute)
  expect([seen, await shop.findings()]).toMatchObject([[], [{ kind: 'row_differs' }]])
  await end(shop, paymentIntent)
  await shop.pass(11 * minute)
  await shop.pass(11 * minute)
  expect([seen, (await shop.money()).ada, await alarms(shop)]).toEqual([states, undefined, []])
})

it('skips a hook whose event is still between its first attempts', async () => {
  const options = { limits: { partitionsAheadDays: 1, firstRetryMs: hour } }
  const shop = await openBilling(open, { options }, { inTransaction: { refunded: broken } })
  const { paymentIntent } = await shop.buy('ada', 'pack')
  await shop.deliver()
  shop.stripe.refund({ paymentIntent })
  await shop.deliver()
  const [{ page }] =
    await shop.rows(`select concat_ws(':', provider, provider_account, environment) || '/' || event_id as page
    from hookledger.inbox_delayed join hookledger.inbox_events using (event_key) join hookledger.sources using (source_id)`)
  await (await shop.api()).post(`/events/${page}/delivered`, { reason })
  expect(await shop.money()).toEqual({ stripe: { refunded: 1000 } })
})

it('ends the other problems of a sale that one replayed event has served', async () => {
  const shop = await openBilling(open, { serve: broken })
  await shop.buy('ada', 'pack')
  await shop.pass(day + hour)
  const dead = await shop.findings('dead_event')
  expect(dead.length).toBeGreaterThan(1)
  await shop.deploy({ serve: undefined })
  await shop.cli(`replay ${dead[0].evidence.event}`)
  await shop.pass(11 * minute)
  await shop.work()
  expect([await shop.money(), await alarms(shop)]).toEqual([
    { ada: { served: 1, tokens: 500 } },
    [],
  ])
})

it('skips and counts the problems of a sale when it settles others in bulk', async () => {
  const shop = await openBilling(open, { serve: broken })
  await shop.buy('ada', 'pack')
  await shop.deliver()
  await shop.rows(`insert into hookledger.findings (finding_id, class, kind, severity, owner, due_at, evidence)
    values (gen_random_uuid(), 'contradiction', 'contradicted', 'high', 'ada', now(), '{}')`)
  const bulk = { bulk_id: crypto.randomUUID(), act: 'dismiss', reason, filter: {}, details: {} }
  expect(await (await shop.api()).post('/bulk', bulk)).toMatchObject({
    count: 1,
    details: { skipped_unserved: 1 },
  })
})
