// @module-tag crash
/** Random payments race the app's own writes, with duplicate, late and lost webhooks, while workers are killed. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type pg from 'pg'
import { expect, it, onTestFinished } from 'vitest'
import { appOrderChecks } from '../../src/orders/schema/audit.ts'
import { audit } from '../../src/operator/audit/audit.ts'
import type { ProviderPayment } from '../../src/orders/rules/options/payments.ts'
import { startScript } from '../support/failpoint-process.ts'
import { seededRandom } from '../support/seeded-random.ts'
import { attempt, authorized, dispute, paid, refund, useOwnShop, type Step } from './own-scene.ts'
import { deliver } from './own-shop.ts'
import { isSoldOut, racingOrders, refusesDisputes } from './racing-hooks.ts'

const openShop = useOwnShop()
const worker = fileURLToPath(new URL('own-worker.ts', import.meta.url))
const seed = Number(process.env['HOOKLEDGER_ROUND'] ?? 1)
const random = seededRandom(seed)
const pick = <T>(...choices: T[]): T => choices[Math.floor(random() * choices.length)]!
/** `hook` kills the worker when a hook has written, and W5 when all have, before the commit. */
const kills = ['W2', 'W4', 'hook', 'W5', 'W7']
const perKill = Math.ceil(Number(process.env['HOOKLEDGER_LIVES'] ?? 160) / kills.length)
/** It takes 40 seconds on an idle machine, and like any test it must pass on one that is ten times slower. */
const timeout = 20_000 * perKill
/** The rows predate the first start. If all payments of one were later, Hookledger would ask about an earlier deposit. */
const start = Date.now() - 60_000

/** What happens to one payment at the provider, in order. */
function paymentHistory(order: number, id: string): ProviderPayment[] {
  const amount = pick(4900, 4900, 4900, 1900, 3000, 5900)
  const sale = paid(amount, id, order)
  const tried = (status: 'processing' | 'failed') => ({
    ...attempt(status),
    metadata: sale.metadata,
  })
  const reserved = { ...authorized(amount), metadata: sale.metadata }
  const capture = { ...sale, authorized: reserved.authorized }
  const history = pick(
    [sale],
    [sale],
    [tried('processing'), sale],
    [tried('processing'), tried('failed')],
    [sale, refund(amount, 'pending'), refund(amount)],
    [sale, refund(500)],
    [sale, refund(amount), refund(amount, 'failed')],
    [sale, dispute('open'), dispute(pick('open', 'won', 'lost'))],
    [sale, dispute('won'), dispute('lost')],
    [sale, dispute('open', 1200), dispute('lost', 1200)],
    [sale, refund(500), dispute('lost', pick(1200, amount))],
    [reserved],
    [reserved, capture],
    [reserved, capture, refund(pick(500, amount))],
    [reserved, { ...capture, amount: paid(1000).amount }],
    [reserved, { ...tried('failed'), canceled: true }],
  )
  return history.map((change) => ({ ...change, id }))
}

const keptOf = (payment: ProviderPayment): number => Math.max(0, balanceOf(payment))

/** It is negative if more went back than came in. */
function balanceOf({ amount, refunds = [], disputes = [] }: ProviderPayment): number {
  const gone = [
    ...refunds.filter(({ status }) => status === 'succeeded'),
    ...disputes.filter(({ status }) => status === 'lost'),
  ].reduce((sum, each) => sum + Number(each.amount?.amount ?? Infinity), 0)
  return Number(amount?.amount ?? 0) - gone
}

type Shop = Awaited<ReturnType<typeof openShop>>

/** Draws an order's life, and returns the function that plays it. */
function lifeOf(shop: Shop, order: number, canceled: Set<number>): () => Promise<void> {
  const changes = pick(['a'], ['a'], ['a', 'b']).flatMap((each) =>
    paymentHistory(order, `${order}${each}`),
  )
  const steps = changes.flatMap((given, at) => {
    const change = { ...given, ...(given.amount && { paidAt: new Date(start + 2000 * at) }) }
    shop.provider.change(change)
    return Array.from({ length: pick(0, 1, 1, 1, 2) }, () => ({
      step: change as Step,
      at,
      place: at + 3 * random(),
    }))
  })
  for (const step of pick(
    [],
    [`status = 'canceled'`],
    [`total = ${pick(3000, 5900)}`],
    ['total = 1900', `status = 'canceled'`],
  ))
    steps.push({ step, at: 0, place: 4 * random() })
  const isOverlapping = random() < 0.5
  return async () => {
    const app = await shop.pool.connect()
    try {
      let holdsLock = false
      if (isOverlapping) await app.query('begin')
      for (const { step, at } of steps.sort((a, b) => a.place - b.place)) {
        if (typeof step !== 'string') {
          await deliver(shop.hookledger, step, {
            id: `${order}-${at}`,
            at: new Date(start + 2000 * at),
          })
          continue
        }
        const { rowCount } = await app.query(
          `update shop.carts set ${step} where id = $1 and status = 'pending'`,
          [order],
        )
        if (rowCount === 1 && step.includes('canceled')) canceled.add(order)
        holdsLock ||= isOverlapping && rowCount === 1
      }
      if (holdsLock) await workerArrives(shop, app, `after-${order}`)
      if (isOverlapping) await app.query('commit')
    } finally {
      app.release()
    }
  }
}

/** Resolves when a worker waits for the app's transaction, or has passed the order's events and decided a later one. */
async function workerArrives(shop: Shop, app: pg.PoolClient, id: string): Promise<void> {
  await deliver(shop.hookledger, { id, metadata: {} }, { id })
  const arrived = `select from inbox_events join inbox_ignored using (event_key) where event_id = $1
    union all select from pg_locks where not granted and pg_backend_pid() = any (pg_blocking_pids(pid))`
  while ((await app.query(arrived, [id])).rowCount === 0) await sleep(20)
}

it(
  `fulfills each order at most once, and reports all other money (seed ${seed})`,
  { timeout },
  async () => {
    const folder = mkdtempSync(join(tmpdir(), 'races-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const log = join(folder, 'committed')
    const shop = await openShop({
      orders: racingOrders(log),
      before: `insert into shop.carts (id, installments) select n, n % 4 = 0 from generate_series(1, ${kills.length * perKill}) n`,
    })
    const canceled = new Set<number>()
    const survivor = await shop.parts.worker()
    onTestFinished(async () => void (await survivor.stop(5000)))
    for (const [round, step] of kills.entries()) {
      const lives = Array.from({ length: perKill }, (_, at) =>
        lifeOf(shop, round * perKill + at + 1, canceled),
      )
      const victim = await startScript(
        worker,
        { url: shop.database.url, log, fatalHook: step === 'hook' ? pick(7, 8, 9) : 0 },
        step === 'hook' ? '' : `${step}:${pick(7, 8, 9)}:kill`,
      )
      onTestFinished(() => victim.end())
      const buyer = async () => {
        for (let life; (life = lives.pop());) await life()
      }
      const buying = Promise.all(Array.from({ length: 8 }, buyer))
      // Buyers who wait for a worker send nothing, so other traffic brings it to the fatal step.
      for (let n = 0; victim.isRunning(); n++)
        await deliver(shop.hookledger, { id: `other-${n}`, metadata: {} }).then(() => sleep(100))
      expect((await victim.exited).signal).toBe('SIGKILL')
      await survivor.start()
      await buying
      await expect
        .poll(() => shop.column(`select count(*) from webhook_inbox where state = 'pending'`))
        .toEqual(['0'])
      await survivor.stop(5000)
    }
    await shop.reconcile()
    await shop.send()
    await shop.reconcile()

    const orders = await shop.rows<Outcome>(
      `select c.id, c.status, c.total::integer, c.installments, o.state,
      (select coalesce(json_agg(f), '[]') from shop.calls f where f.id = c.id and hook = 'fulfill') as fulfillments,
      (select kept::integer from shop.calls f where f.id = c.id order by number desc limit 1) as told,
      array(select concat_ws(' ', hook, state) from shop.calls f where f.id = c.id) as calls,
      array(select kind from findings f where f.order_id = c.id::text and f.state = 'open') as findings
    from shop.carts c left join orders o on o.order_id = c.id::text`,
    )
    expect(
      orders.flatMap((order) =>
        faultsOf(shop, order, canceled).map((fault) => `${fault}: ${JSON.stringify(order)}`),
      ),
    ).toEqual([])
    // A kill can lose a callback, but none runs twice or for a hook that was rolled back.
    const called = readFileSync(log, 'utf8').trim().split('\n')
    const marks = await shop.column(`select number from shop.calls where hook in ('mark', 'ship')`)
    expect(called.filter((each, at) => !marks.includes(each) || called.indexOf(each) < at)).toEqual(
      [],
    )
    expect(called.length).toBeGreaterThan(0.8 * marks.length)
    expect(orders.flatMap(({ calls }) => calls)).toContain('ship')
    expect(await shop.column(`select evidence ->> 'reason' from findings`)).toContain('sold out')
    expect(orders.map(({ state }) => state)).toEqual(
      expect.arrayContaining(['paid', 'held', 'refunded', 'lost', 'unpaid']),
    )
    expect(
      await shop.column(`select kind from findings where state = 'open' and order_id is null`),
    ).toEqual([])
    const { checks } = await audit(
      shop.parts.database(),
      undefined,
      undefined,
      appOrderChecks(shop.parts.config.orders),
    )
    expect(checks.filter(({ holds }) => !holds)).toEqual([])
  },
)

interface Outcome {
  id: number
  status: string
  total: number
  installments: boolean
  state: string | null
  fulfillments: { status: string; total: number; kept: number }[]
  told: number | null
  calls: string[]
  findings: string[]
}

/** Judges an order by the provider's records and the app's tables. */
function faultsOf({ provider, parcels }: Shop, order: Outcome, canceled: Set<number>): string[] {
  const { id, status, total, findings, fulfillments } = order
  const [fulfilled] = fulfillments
  const payments = ['a', 'b'].flatMap((each) => provider.held.get(`${id}${each}`) ?? [])
  const captured = payments.reduce((sum, { amount }) => sum + Number(amount?.amount ?? 0), 0)
  const kept = payments.reduce((sum, each) => sum + keptOf(each), 0)
  const isDisputed = payments.some(({ disputes }) => disputes?.[0]?.status === 'open')
  const sent = parcels.filter((each) => each === String(id)).length
  const reserved = payments.reduce(
    (sum, each) => sum + (each.status === 'processing' ? Number(each.authorized?.amount ?? 0) : 0),
    0,
  )
  const isShipped = order.calls.includes('ship')
  const isUncovered = isShipped && status === 'paid' && captured + reserved < total
  const isDeposit = order.installments && status === 'pending' && kept < total
  const isDelivered = (sent === 1 || isShipped) && status === 'paid' && kept <= total
  const isSettled = !isUncovered && (kept === 0 || isDeposit || isDelivered)
  const isRefusing = refusesDisputes(id) && payments.some(({ disputes }) => disputes?.length)
  const [first, second] = payments
  const isPaidAgain =
    second &&
    keptOf(second) > 0 &&
    first?.refunds?.length &&
    keptOf(first) === 0 &&
    !first.disputes?.length
  // With two payments, the app may have shipped on one that then ended, and been paid by the other.
  const mayBeReported = isRefusing || isPaidAgain || (isShipped && second)
  // The race decides whether a refund fails before the fulfillment, or after it, when the buyer is owed that money.
  const mayBeOwed = payments.some(({ refunds }) => refunds?.[0]?.status === 'failed')
  const others = findings.filter((kind) => kind !== 'refund_failed' && kind !== 'refund_excess')
  const isReturnedTwice = payments.some((each) => each.refunds?.length && balanceOf(each) < 0)
  const faults = {
    'a false or missing refund_excess': findings.includes('refund_excess') !== isReturnedTwice,
    'fulfilled twice': fulfillments.length + Number(isShipped) > 1 || sent > fulfillments.length,
    'fulfilled after it was closed':
      fulfilled && (canceled.has(id) || fulfilled.status !== 'pending'),
    'fulfilled unpaid': fulfilled && Math.min(captured, fulfilled.kept) < total,
    'the writes of a hook that held remain':
      (isSoldOut(id) && (fulfilled || status === 'paid')) ||
      (refusesDisputes(id) && order.calls.includes('changed disputed')),
    'paid and not fulfilled':
      !fulfilled && status === 'pending' && kept >= total && !isDisputed && !isSoldOut(id),
    'shipped after its money was gone': kept === 0 && sent > 0,
    'money is unreported':
      !isSettled && !isDisputed && findings.every((kind) => kind === 'refund_excess'),
    'a false finding': isSettled && !mayBeReported && others.length > 0,
    'a false debt': findings.includes('refund_failed') && !mayBeOwed,
    'the app was told another amount': (order.told ?? 0) !== kept && !(isRefusing && isDisputed),
  }
  return Object.entries(faults).flatMap(([name, holds]) => (holds ? [name] : []))
}
