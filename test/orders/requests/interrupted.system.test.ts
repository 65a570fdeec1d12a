// @module-tag crash
/**
 * Interrupts each kind of request on each provider, before and after its call. It is resumed while the provider
 * remembers its key or after it has forgotten it, and alone or after the dashboard has done the same thing.
 */
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { startScript } from '../../support/failpoint-process.ts'
import { useOwnShop } from '../own-scene.ts'
import { carts, openWith, providers, type Kind } from './scene.ts'

const openShop = useOwnShop()
const dispatcher = fileURLToPath(new URL('dispatcher.ts', import.meta.url))

const cases = Object.keys(providers)
  .flatMap((provider) =>
    (['refund', 'capture', 'cancel'] as Kind[]).map((kind) => ({ provider, kind })),
  )
  .flatMap((each) => [false, true].map((isForgotten) => ({ ...each, isForgotten })))
  .flatMap((each) => [false, true].map((hasDashboard) => ({ ...each, hasDashboard })))
  .map((each, index) => ({ ...each, order: index + 1 }))

type Scene = Awaited<ReturnType<typeof open>>

async function open() {
  const made = await Promise.all(Object.values(providers).map((create) => create()))
  const accounts = Object.fromEntries(Object.keys(providers).map((name, at) => [name, made[at]]))
  return { accounts, shop: await openWith(openShop, accounts, { before: carts(cases.length) }) }
}

/** Every call waits at the step, and the last one to reach it kills the process. */
const killedAt =
  (step: string) =>
  async ({ shop, accounts }: Scene) => {
    const plan = cases.map(
      ({ order }) => `${step}:${order}:${order < cases.length ? 'delay:60000' : 'kill'}`,
    )
    const options = Object.fromEntries(
      Object.entries(accounts).map(([name, each]) => [name, each.options]),
    )
    const victim = await startScript(dispatcher, { url: shop.database.url, options }, plan.join())
    onTestFinished(() => victim.end())
    expect((await victim.exited).signal).toBe('SIGKILL')
    expect(new Set(await shop.operations())).toEqual(new Set(['sending']))
  }

const dropped =
  (when: 'before' | 'after') =>
  async ({ shop, accounts }: Scene) => {
    // No retry may come before the test has changed the provider.
    await shop.rows(`create function shop.postpone() returns trigger language plpgsql as
        $$ begin new.next_attempt_at = now() + interval '1 hour'; return new; end $$;
      create trigger postpone before update on outbox_operations for each row
        when (new.state = 'uncertain') execute function shop.postpone(); select`)
    for (const account of Object.values(accounts)) account.drop(when, Infinity)
    await (await shop.parts.dispatcher()).drain(performance.now() + 120_000)
    await shop.rows('drop function shop.postpone cascade')
    for (const account of Object.values(accounts)) account.drop()
    expect(new Set(await shop.operations())).toEqual(new Set(['uncertain']))
  }

it.each([
  ['killed before the call', killedAt('D1'), false],
  ['killed after the call', killedAt('D3'), true],
  ['whose call is lost', dropped('before'), false],
  ['whose response is lost', dropped('after'), true],
])('makes a request once: %s', async (_, interrupt, hasHappened) => {
  const scene = await open()
  const { shop, accounts } = scene
  const payments = cases.map(({ provider, kind, order }) =>
    accounts[provider].start({ order, outcome: kind === 'refund' ? 'paid' : 'authorized' }),
  )
  await shop.deliverAll()
  for (const { kind, order } of cases)
    await shop.ask(kind, { id: order, ...(kind === 'refund' && { amount: 1000 }) })
  await shop.plan()
  await interrupt(scene)
  await shop.rows(`update outbox_operations set next_attempt_at = next_attempt_at + interval '1 hour',
    leased_until = leased_until + interval '1 hour' where destination like 'orders:%'`)

  // The requests' own webhooks are late, so they cannot settle anything.
  const late = Object.values(accounts).map(({ webhooks }) => webhooks.splice(0))
  for (const { provider, kind, order, hasDashboard } of cases) {
    const [account, payment] = [accounts[provider], payments[order - 1]]
    const { refunds, reserved } = account.books(order)
    expect(kind === 'refund' ? refunds.length === 1 : reserved === 0).toBe(hasHappened)
    if (hasDashboard && kind === 'refund') account.refund(payment, 1000)
    else if (hasDashboard && !hasHappened)
      account[kind === 'capture' ? 'capture' : 'release'](payment)
  }
  await shop.deliverAll()
  for (const { order } of cases.filter(({ kind }) => kind === 'refund' && !hasHappened))
    expect(await shop.statuses(order)).toEqual(['pending'])

  const remembered = cases
    .filter(({ isForgotten }) => !isForgotten)
    .map(({ order }) => `'${order}'`)
  for (let round = 0; round < 2; round++)
    await shop.hurry(`order_id in (${remembered})`).then(shop.send)
  await shop.expireKeys()
  for (let round = 0; round < 3; round++) await shop.hurry().then(shop.send)

  const outcomes = async () =>
    Promise.all(
      cases.map(async (each) => ({
        ...each,
        ...accounts[each.provider].books(each.order),
        statuses: await shop.statuses(each.order),
      })),
    )
  const expected = cases.map((each) => ({
    ...each,
    captures: each.kind === 'cancel' ? [] : [4900],
    refunds: each.kind !== 'refund' ? [] : each.hasDashboard ? [1000, 1000] : [1000],
    ...{ lost: 0, reserved: 0, statuses: ['done'] },
  }))
  expect(await outcomes()).toEqual(expected)
  for (const [at, { webhooks }] of Object.values(accounts).entries()) webhooks.push(...late[at])
  await shop.deliverAll()
  await shop.hurry().then(shop.send)
  expect(await outcomes()).toEqual(expected)
  expect(new Set(await shop.operations())).toEqual(new Set(['sent']))
  expect(await shop.column(`select kind from findings where state = 'open'`)).toEqual([])
})
