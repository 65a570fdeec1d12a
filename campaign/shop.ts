/**
 * The demo shop as a deployment: nine processes on one database, a front before the receivers, a provider and a mail
 * service beside them. It can be lived through, waited for and judged; what happens to it meanwhile is the caller's.
 */
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import pg from 'pg'
import { partsOf } from '../src/hookledger.ts'
import { createDatabase } from '../src/base/postgres/connection/pool.ts'
import { isMailSettled } from '../demo/simulate-mail.ts'
import { isWorkedOff } from '../src/cli/dev/worked-off.ts'
import { runSimulation } from '../demo/simulation/run-simulation.ts'
import type { SimulatedOrder } from '../demo/simulation/simulated-order.ts'
import type { SimulationResult } from '../demo/simulation/simulation-report.ts'
import { openCarts } from '../demo/simulation/ticket-lives.ts'
import type { WebhookSender } from '../src/testing/simulators/stripe/webhook-sender.ts'
import { hookledger as configured } from '../examples/shop/hookledger.config.ts'
import { isReplayDue, notDoneSince, type Healed } from './after-healing.ts'
import { grantOpeningBalances, prepareBuyers, spendDuring } from './buyers.ts'
import { Fleet, type FleetOptions } from './fleet.ts'
import { openFront } from './front.ts'
import {
  catalogue,
  ledger,
  members,
  missing,
  payers,
  sales,
  teams,
  tickets,
  type Judged,
} from './judge.ts'
import type { Mutant } from './mutants.ts'
import { openSales } from './sales.ts'
import type { ProcessName } from './schedule.ts'
import { openWorld, signingSecret, type World } from './world.ts'

/** Where a shop runs. */
export interface ShopOptions {
  readonly seed: string
  /** Where the logs of processes and of the world go. */
  readonly directory: string
  /** The database as the processes reach it. */
  readonly databaseUrl: string
  /** The database as whoever judges reaches it. */
  readonly judgeUrl: string
  /** Adds the demo's catalogue and ticket shop, with so many buyers each, and the market. Default: none of them. */
  readonly buyers?: number
  readonly mutant?: Mutant | null
  /** Variables of the processes besides their own. */
  readonly env?: Readonly<Record<string, string>>
  readonly version?: FleetOptions['version']
  readonly onFault?: FleetOptions['onFault']
}

/** A shop that runs. */
export interface Shop {
  readonly world: World
  readonly fleet: Fleet
  readonly sender: WebhookSender
  readonly frontPort: number
  readonly judged: Omit<Judged, 'result'>
  /** Lives so many orders at the provider, spread over so many milliseconds; resolves when all that was sent was answered. */
  live(
    orders: number,
    spreadMs: number,
    chances?: { readonly lost: number },
  ): Promise<SimulationResult>
  /**
   * Resolves with the milliseconds until everything is what it must be, everybody was heard from since it was healed, and
   * nothing is under way; null: not in time.
   */
  rest(withinMs: number, healed?: Healed): Promise<number | null>
  close(): Promise<void>
}

/** One organization subscribes for so many orders. */
const ordersPerOrganization = 12

/** Starts everything. */
export async function openShop(options: ShopOptions): Promise<Shop> {
  const { seed, directory, databaseUrl, judgeUrl } = options
  const world = await openWorld(seed, directory)
  const buyers = options.buyers ? prepareBuyers(world.double, options.buyers) : undefined
  const ports = new Map<ProcessName, number>([
    ['receive-1', await freePort()],
    ['receive-2', await freePort()],
  ])
  const fleet = new Fleet({
    databaseUrl,
    env: {
      STRIPE_API_BASE: world.providerUrl,
      STRIPE_WEBHOOK_SECRET: signingSecret,
      SHOP_EMAIL_URL: world.mailUrl,
      ...(buyers && { CAMPAIGN_CATALOGUE: '1', CAMPAIGN_COMMITS: world.commitsFile }),
      ...options.env,
    },
    ...(options.version && { version: options.version }),
    ports,
    logDir: directory,
    mutant: options.mutant ?? null,
    onFault: options.onFault ?? (() => {}),
  })
  const front = await openFront([...ports.values()])
  const pool = new pg.Pool({ connectionString: judgeUrl, max: 3, application_name: 'judge' })
  pool.on('error', () => {})
  const close = async (): Promise<void> => {
    await world.close()
    await front.close()
    await fleet.halt()
    await pool.end()
  }
  const db = createDatabase(pool, 'hookledger')
  const carts = buyers && (await openCarts(db, buyers.subjects.length))
  const sold = buyers && (await openSales(pool))
  if (buyers) await grantOpeningBalances(pool, buyers)
  await fleet.start().catch(async (error: unknown) => {
    await close()
    throw error
  })
  const sender = world.deliverTo(front.port)
  const judged = { pool, db, world, buyers, carts, sales: sold, handled: handledTypes() }
  return {
    world,
    fleet,
    sender,
    frontPort: front.port,
    judged,
    live: (orders, spreadMs, chances) =>
      spendDuring(
        runSimulation({
          double: world.double,
          sender,
          orders,
          buyers: buyers?.subjects,
          carts,
          organizations: Math.ceil(orders / ordersPerOrganization),
          seed,
          spreadMs,
          chances: { duplicate: 0.22, late: 0.13, lost: 0.06, ...chances },
          openOrder: (order) => openOrder(front.port, order),
        }),
        front.port,
        buyers,
        spreadMs,
      ),
    rest: (withinMs, healed) => restOf(judged, withinMs, healed),
    close,
  }
}

/** Types of events that the shop has code for. */
export function handledTypes(): ReadonlySet<string> {
  const { workflows, handlers } = partsOf(configured).config
  return new Set([
    ...workflows.flatMap((workflow) => [...workflow.handlers.keys()]),
    ...handlers.flatMap(({ types }) => types),
  ])
}

/** The next port to try. `fetch` refuses some ports up to 10080, and the system assigns those from 32768. */
let nextPort = randomInt(10_000)

/** A free port that a receiver gets back after a restart. */
async function freePort(): Promise<number> {
  for (;;) {
    const port = 10_100 + (nextPort++ % 9900)
    const server = createServer().listen(port, '127.0.0.1')
    try {
      await once(server, 'listening')
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') continue
      throw error
    }
    await new Promise((resolve) => server.close(resolve))
    return port
  }
}

/** The shop's own checkout, through the same door as the webhooks. */
async function openOrder(port: number, order: SimulatedOrder): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${port}/orders`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({
      id: order.id,
      email: order.email,
      amount: order.amount,
      currency: order.currency.toUpperCase(),
    }),
    signal: AbortSignal.timeout(5000),
  })
  if (!response.ok && response.status !== 409) throw new Error(`answered ${response.status}`)
  await response.arrayBuffer()
}

type Resting = Omit<Judged, 'result'>

/** As `Shop.rest`. */
export async function restOf(
  judged: Resting,
  withinMs: number,
  healed?: Healed,
): Promise<number | null> {
  const begun = performance.now()
  while (performance.now() - begun < withinMs) {
    if (await isAtRest(judged, healed)) return Math.round(performance.now() - begun)
    await sleep(500)
  }
  return null
}

async function isAtRest(judged: Resting, healed: Healed | undefined): Promise<boolean> {
  try {
    if (!(await isWorkedOff(judged.db)) || !(await isMailSettled(judged.db))) return false
    // the cheapest question first: those below read every order of the provider
    if (healed !== undefined && (await notDoneSince(healed, judged)).length > 0) return false
    if ((await missing(judged)).length > 0 || (await ledger(judged)).length > 0) return false
    if ((await teams(judged)).length > 0 || (await catalogue(judged)).length > 0) return false
    if ((await members(judged)).length > 0 || (await payers(judged)).length > 0) return false
    if ((await tickets(judged)).length > 0 || (await sales(judged)).length > 0) return false
    if (healed !== undefined && (await isReplayDue(judged.pool))) return false
    // what a pass repairs may still be on its way to the mail service
    await sleep(300)
    return (await isWorkedOff(judged.db)) && (await isMailSettled(judged.db))
  } catch {
    // the database was away: nothing rests
    return false
  }
}
