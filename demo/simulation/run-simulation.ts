/**
 * A few hundred orders of the shop, lived through at the simulated provider and delivered as signed
 * webhooks. The same seed makes the same orders; the result says what was done and what the shop must
 * know in the end.
 */
import { once } from 'node:events'
import type Stripe from 'stripe'
import { createRandom, type Random } from '../../src/testing/simulators/stripe/state/random.ts'
import type { StripeDouble } from '../../src/testing/simulators/stripe/stripe-double.ts'
import type { WebhookSender } from '../../src/testing/simulators/stripe/webhook-sender.ts'
import {
  usualChances,
  countReordered,
  planDeliveries,
  type DeliveryChances,
} from './delivery-plan.ts'
import { expectedOutcomes } from './expected-outcome.ts'
import { planBuyer } from './buyer-lives.ts'
import { dealOrders } from './deal-orders.ts'
import { OrderLife, type Step } from './order-life.ts'
import { planScenario } from './scenarios.ts'
import type { SimulatedOrder } from './simulated-order.ts'
import type {
  LostEvent,
  SimulationCounts,
  SimulationProgress,
  SimulationResult,
} from './simulation-report.ts'
import { sum } from './mail-comparison.ts'
import { planNoise } from './noise.ts'
import { planSubscription, prepareCatalog } from './subscription-lives.ts'
import { prepareTeamCatalog, TeamLife } from './team-life.ts'
import { planTeam, teamScenario } from './team-scenarios.ts'
import { planCart, type Cart } from './ticket-lives.ts'
import { Timeline } from './timeline.ts'

/** What a run is made of. */
export interface SimulationOptions {
  double: StripeDouble
  sender: WebhookSender
  /** 300 when absent. */
  orders?: number
  /** An eighth of the orders or so when absent: 40 for 300. */
  subscriptions?: number
  /** Organizations that subscribe to access, credits and seats; none when absent. */
  organizations?: number
  /** The subjects that buy from the demo's catalogue. Default: none. */
  buyers?: readonly string[] | undefined
  /** Orders in the demo's own table. Default: none. */
  carts?: readonly Cart[] | undefined
  seed: string
  /** Real time that the run is spread over, in milliseconds; 24 s when absent, 0 for as fast as it goes. */
  spreadMs?: number
  chances?: Partial<DeliveryChances>
  /** The shop's own `POST /orders`; without it every order is opened by its events. */
  openOrder?: (order: SimulatedOrder) => Promise<void>
  /** Called about twice a second, and at the end. */
  onProgress?: (progress: SimulationProgress) => void
  /** Ends the run early; the result then tells of what was done. */
  signal?: AbortSignal
}

/** Simulated time that is planned, in milliseconds: a minute of the shop's life, made of weeks. */
const plannedMs = 60_000
/** The last moment at which an order begins. */
const lastBeginningMs = 34_000

/** Runs a simulation; a further run on the same double goes on with new order ids. */
export async function runSimulation(options: SimulationOptions): Promise<SimulationResult> {
  return new Simulation(options).run()
}

/** What was sent of one order or account. */
interface Track {
  readonly orderId: string | null
  readonly random: Random
  /** Ids of events, in the order in which their first copies were sent. */
  readonly firstSent: string[]
  readonly sent: Promise<void>[]
}

class Simulation {
  readonly #options: SimulationOptions
  readonly #random: Random
  readonly #chances: DeliveryChances
  readonly #timeline = new Timeline()
  readonly #orders: SimulatedOrder[]
  readonly #accounts: string[]
  readonly #organizations: string[]
  readonly #sent: Promise<void>[] = []
  readonly #openings: Promise<void>[] = []
  readonly #copies = new Map<string, number>()
  readonly #position = new Map<string, number>()
  readonly #tracks: Track[] = []
  readonly #lost: LostEvent[] = []
  readonly #counts = { openedFirst: 0, openedLate: 0, failedOpenings: 0 }
  #begun = 0
  #acknowledged = 0
  #reportedMs = 0

  constructor(options: SimulationOptions) {
    this.#options = options
    this.#random = createRandom(options.seed).fork('simulation')
    this.#chances = { ...usualChances, ...options.chances }
    const orders = options.orders ?? 300
    this.#orders = dealOrders(options.double, orders, this.#random.fork('orders'))
    const subscriptions = options.subscriptions ?? Math.round((orders * 40) / 300)
    const first = options.double.all('subscription').length + 1001
    this.#accounts = Array.from({ length: subscriptions }, (_, at) => `team-${first + at}`)
    const organizations = { length: options.organizations ?? 0 }
    this.#organizations = Array.from(organizations, (_, at) => `org-${first + at}`)
  }

  async run(): Promise<SimulationResult> {
    const started = Date.now()
    const { double, buyers, carts, spreadMs, signal } = this.#options
    for (const order of this.#orders) this.#planOrder(order)
    this.#planRest()
    if (this.#organizations.length > 0) this.#planTeams()
    for (const buyer of buyers ?? [])
      this.#planLife(this.#random.fork(buyer), (own) => planBuyer(double, buyer, own), false)
    for (const [at, cart] of (carts ?? []).entries())
      this.#planLife(this.#random.fork(`cart ${at}`), (own) => planCart(double, cart, own), false)
    await this.#timeline.run({ plannedMs, spreadMs: spreadMs ?? 24_000, signal })
    const stopped = signal?.aborted ?? false
    if (!stopped) {
      await Promise.all(this.#openings)
      const sent = Promise.all(this.#sent)
      if (!signal?.aborted) await (signal ? Promise.race([sent, once(signal, 'abort')]) : sent)
    }
    this.#report(true)
    const all = expectedOutcomes(this.#options.double)
    const outcomes = this.#orders.flatMap(({ id }) => all.get(id) ?? [])
    return {
      orders: this.#orders,
      lost: this.#lost,
      outcomes: new Map(outcomes.map((outcome) => [outcome.orderId, outcome])),
      accounts: this.#accounts,
      organizations: this.#organizations,
      counts: this.#countAll(),
      elapsedMs: Date.now() - started,
      stopped,
    }
  }

  #planOrder(order: SimulatedOrder): void {
    const random = this.#random.fork(`order ${order.id}`)
    const beginMs = 500 + random.integer(0, lastBeginningMs)
    const life = planScenario(order.scenario, new OrderLife(this.#options.double, order, random))
    const track = this.#track(random, order.id)
    if (order.opening === 'shop_first' && this.#options.openOrder) {
      this.#timeline.add(beginMs - random.integer(200, 500), () => this.#open(order, 'openedFirst'))
    }
    this.#planSteps(life.steps, beginMs, track)
    if (order.opening !== 'shop_late' || !this.#options.openOrder) return
    // After the purchase, once everything that was sent by then has been answered.
    this.#timeline.add(beginMs + random.integer(500, 4000), () => {
      this.#openings.push(Promise.all(track.sent).then(() => this.#open(order, 'openedLate')))
    })
  }

  #planRest(): void {
    const { double } = this.#options
    const random = this.#random.fork('rest')
    const { result: prices, events } = double.hold(() => prepareCatalog(double))
    this.#deliver(events, true, this.#track(random))
    for (const account of this.#accounts)
      this.#planLife(random.fork(account), (own) => planSubscription(double, account, prices, own))
    const noise = planNoise(double, Math.ceil(this.#orders.length / 25), random.fork('noise'))
    for (const step of noise) this.#planSteps([step], 0, this.#track(random), false)
  }

  #planTeams(): void {
    const { double } = this.#options
    const random = this.#random.fork('teams')
    const { result: prices, events } = double.hold(() => prepareTeamCatalog(double))
    this.#deliver(events, true, this.#track(random))
    for (const [at, org] of this.#organizations.entries()) {
      const life = (own: Random) => new TeamLife(double, org, prices, own)
      this.#planLife(random.fork(org), (own) => planTeam(teamScenario(at), life(own), own).steps)
    }
  }

  #planLife(own: Random, plan: (own: Random) => Step[], isCounted = true): void {
    this.#planSteps(plan(own), 500 + own.integer(0, lastBeginningMs), this.#track(own), isCounted)
  }

  #planSteps(steps: readonly Step[], beginMs: number, track: Track, isCounted = true): void {
    for (const [index, step] of steps.entries()) {
      this.#timeline.add(beginMs + step.atMs, () => {
        if (index === 0 && isCounted) this.#begun++
        const { events } = this.#options.double.hold(step.run)
        this.#deliver(events, index === steps.length - 1, track)
      })
    }
  }

  #deliver(events: Stripe.Event[], isLastStep: boolean, track: Track): void {
    for (const event of events) this.#position.set(event.id, this.#position.size)
    const plan = planDeliveries(events, isLastStep, this.#chances, track.random)
    for (const event of plan.lost) {
      this.#lost.push({ eventId: event.id, type: event.type, orderId: track.orderId })
      this.#options.sender.lose(event)
    }
    for (const { event, copy, delayMs } of plan.copies) {
      this.#timeline.add(this.#timeline.nowMs + delayMs, () => {
        if (!this.#copies.has(event.id)) track.firstSent.push(event.id)
        this.#copies.set(event.id, (this.#copies.get(event.id) ?? 0) + 1)
        const sent = this.#options.sender.send(event, copy).then((how) => {
          if (how === 'acknowledged') this.#acknowledged++
        })
        this.#sent.push(sent)
        track.sent.push(sent)
        this.#report(false)
      })
    }
  }

  /** The shop may be down for a moment, as it may be for deliveries: an opening is tried again too. */
  async #open(order: SimulatedOrder, counter: 'openedFirst' | 'openedLate'): Promise<void> {
    for (let attempt = 1; attempt <= 5; attempt++) {
      try {
        await this.#options.openOrder!(order)
        this.#counts[counter]++
        return
      } catch {
        if (this.#options.signal?.aborted) break
        await new Promise((resolve) => setTimeout(resolve, 100 * 2 ** attempt))
      }
    }
    this.#counts.failedOpenings++
  }

  #track(random: Random, orderId: string | null = null): Track {
    const track: Track = { orderId, random, firstSent: [], sent: [] }
    this.#tracks.push(track)
    return track
  }

  #report(isEnd: boolean): void {
    const now = Date.now()
    if (!this.#options.onProgress || (!isEnd && now - this.#reportedMs < 500)) return
    this.#reportedMs = now
    this.#options.onProgress({
      begun: this.#begun,
      total: this.#orders.length + this.#accounts.length + this.#organizations.length,
      deliveries: this.#sent.length,
      acknowledged: this.#acknowledged,
      failedAttempts: this.#options.sender.counts().failed,
    })
  }

  #countAll(): SimulationCounts {
    const copies = [...this.#copies.values()]
    const deliveries = this.#sent.length
    const isAcknowledged = (id: string) => this.#options.sender.isAcknowledged(id)
    return {
      orders: this.#orders.length,
      subscriptions: this.#accounts.length,
      organizations: this.#organizations.length,
      events: copies.length,
      deliveries,
      duplicates: deliveries - copies.length,
      duplicatedEvents: copies.filter((count) => count > 1).length,
      reordered: sum(this.#tracks, ({ firstSent }) => countReordered(firstSent, this.#position)),
      undelivered: [...this.#copies.keys()].filter((id) => !isAcknowledged(id)).length,
      lost: this.#lost.length,
      ...this.#counts,
    }
  }
}
