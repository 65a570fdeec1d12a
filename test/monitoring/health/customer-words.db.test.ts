// @module-tag slow
/** A customer's page, its timelines and `explain` give a problem the title and advice of its own page. */
import { PermanentError } from 'hookledger'
import { expect, it, onTestFinished } from 'vitest'
import { startApi } from '../../support/console-api.ts'
import { useSite } from './site.ts'

const open = useSite()

async function sell(broken) {
  const site = await open('cron', { shop: 'handlers', ...broken })
  const { customer_details: buyer } = await site.sell()
  const hookledger = site.instance()
  onTestFinished(() => hookledger.stop())
  const api = await startApi(hookledger)
  const [{ finding_id: id }] = (await api.get('/findings')).items
  const { finding, timeline } = await api.get(`/findings/${id}`)
  const problems = async () =>
    (await api.get(`/subjects/${encodeURIComponent(buyer.email)}/summary`)).problems
  const explain = async () => (await site.cli('explain', buyer.email)).stdout
  return { site, api, finding, timeline, problems, explain }
}

it('offers no retry of an email whose content was rejected', async () => {
  const { finding, timeline, problems, explain } = await sell({
    mail: () => new Response('invalid address', { status: 422 }),
  })
  const { title, advice } = finding
  expect(title).toBe('1 email is failing')
  expect(await problems()).toMatchObject([{ title, advice, fix: null }])
  expect(timeline).toMatchObject([{ plain_text: title }])
  const text = await explain()
  expect(text).toContain(`what to do: ${advice}`)
  expect(text).not.toContain('outbox retry')
})

it('advises the replay of a dead event until its sale is answered', async () => {
  const { api, finding, problems, explain } = await sell({
    fulfill: () => Promise.reject(new PermanentError('no such user')),
  })
  const { title, advice, finding_id: id } = finding
  expect(await problems()).toMatchObject([{ title, advice, fix: 'replay' }])
  expect(await explain()).toContain(title)
  const { event } = await api.get(`/findings/${id}`)
  await api.post(`/events/${event.id}/delivered`, { reason: 'served by hand' })
  expect(await problems()).toEqual([])
  expect(await explain()).not.toContain('replay')
})

it('advises no replay on the page of an event while a changed account is unanswered', async () => {
  const { site, api, problems } = await sell({
    fulfill: () => Promise.reject(new PermanentError('no such user')),
  })
  await site.rows(`insert into findings (finding_id, class, kind, severity, state, owner, evidence, due_at)
    values (gen_random_uuid(), 'contradiction', 'account_changed', 'high', 'open', 'ops', '{"source":"stripe"}', now())`)
  const [{ id, advice }] = await problems()
  expect(advice).toContain('Run nothing again')
  expect((await api.get(`/events/${id}`)).findings).toMatchObject([{ advice }])
})

it('lists, assigns and dismisses a symptom under the title of its cause', async () => {
  const site = await open('cron', { shop: 'handlers' })
  await site.sell(false)
  await site.sell(false)
  await site.keepRunning(11)
  await site.tick()
  const [{ code, title }] = (await site.overview()).causes
  expect(code).toBe('webhooks_missing')
  await site.rows(`update findings set state = 'open', closed_at = null, closed_because = null`)
  const { items } = await site.invoke(async (app) => (await startApi(app)).get('/findings'))
  expect(new Set(items.map((each) => each.title))).toEqual(new Set([title]))
  const one = `${items[0].finding_id} --reason known --actor ada`
  for (const line of [
    'status',
    'problems',
    `problems assign ${one} --owner bob`,
    `problems dismiss ${one} --until 1d`,
  ]) {
    const { stdout } = await site.cli(...line.split(' '))
    expect(stdout).toContain(title)
    expect(stdout).not.toMatch(/event.missing/i)
  }
})

it('names the payment of a sale whose hook fails, and gives its advice once', async () => {
  const { api, finding, problems, explain } = await sell({
    shop: undefined,
    fulfill: () => Promise.reject(new PermanentError('no such user')),
  })
  const { order_id, advice } = finding
  const { line } = await api.get(`/orders/${order_id}/purchase`)
  expect(line).toMatch(/@\S+ · Product · 49\.00 USD · \d{4}-\d\d-\d\d$/)
  expect(await problems()).toMatchObject([{ order_id }])
  const text = await explain()
  expect(text).toContain(`${line} (${order_id})`)
  expect(text.split(advice)).toHaveLength(2)
})

it('does not call an event that only waits a failure', async () => {
  const { site, problems } = await sell({
    fulfill: () => Promise.reject(new PermanentError('no such user')),
  })
  await site.rows(`with dead as (delete from inbox_dead returning *)
    insert into inbox_delayed (event_key, received_on, attempts, due_at, last_error)
    select event_key, received_on, 0, now() + interval '1 hour', 'waits for its row' from dead`)
  const [problem] = await problems()
  expect(problem).toMatchObject({ cause: expect.stringContaining('is waiting'), fix: null })
  expect(problem).not.toHaveProperty('advice')
})

it('names an order without a buyer or a description by its id', async () => {
  const site = await open('cron', { shop: 'rows' })
  await site.sell()
  expect((await site.cli('explain', '0')).stdout).toContain('Order 0 · 49.00 USD · ')
})

it('does not blame the code for a body that cannot be read', async () => {
  const site = await open('cron', { shop: 'handlers', options: { limits: { jsonKeys: 20 } } })
  await site.sell()
  expect((await site.overview()).causes[0].reason).toContain('your code has not run')
})
