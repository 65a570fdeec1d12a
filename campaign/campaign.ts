/**
 * One campaign: the demo shop as nine processes, lived through at the simulated provider while the seed's faults strike;
 * then everything heals, comes to rest within a bounded time, and is judged.
 */
import { mkdirSync, rmSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { createCommitProxy } from '../src/testing/drill/proxy/commit-proxy.ts'
import type { SimulationResult } from '../demo/simulation/simulation-report.ts'
import type { Violation } from '../test/support/oracle.ts'
import { breakBillingWrites } from './billing-writes.ts'
import { Coverage } from './coverage.ts'
import { notDoneSince, type Healed } from './after-healing.ts'
import { deploy } from './deploy.ts'
import { skipInFlightWaits } from './in-flight.ts'
import { judge } from './judge.ts'
import { keepSessions, keepTables } from './keep-tables.ts'
import { runMembers } from './members.ts'
import type { Mutant } from './mutants.ts'
import { enrollPayers } from './payers.ts'
import { startCampaignPostgres, type Template } from './postgres.ts'
import { emptyRecord, notRun, vacuous, type CampaignRecord } from './record.ts'
import { enrollSales } from './sales.ts'
import { deployAtMs, scheduleOf, type Fault } from './schedule.ts'
import { openShop, type Shop } from './shop.ts'
import { strike, type Struck } from './strikes.ts'

/** What a campaign is made of. */
export interface CampaignOptions {
  readonly seed: string
  readonly faultsMs: number
  /**
   * How long everything may take to come to rest once nothing strikes any more: a pass that was left in the middle holds
   * its turn for a minute.
   */
  readonly restMs: number
  readonly orders: number
  readonly template: Template
  /** Where the logs of processes and of the world go; kept only where something was broken. */
  readonly directory: string
  /** Only these faults of the schedule; null: all. */
  readonly only: ReadonlySet<number> | null
  readonly mutant: Mutant | null
}

/** Runs one and says what came of it; one that could not be run says why, and is broken. */
export async function runCampaign(options: CampaignOptions): Promise<CampaignRecord> {
  const startedAt = new Date()
  // logs of another run of this seed would be gone on with
  rmSync(options.directory, { recursive: true, force: true })
  mkdirSync(options.directory, { recursive: true })
  const record = await onStage(options).catch((error: unknown) => notRun(options, error))
  if (record.violations.length === 0) rmSync(options.directory, { recursive: true, force: true })
  return {
    ...record,
    started: startedAt.toISOString(),
    wholeMs: Date.now() - startedAt.getTime(),
  }
}

async function onStage(options: CampaignOptions): Promise<CampaignRecord> {
  const stage = await openStage(options)
  try {
    const record = await new Campaign(options, stage).run()
    if (record.violations.length > 0)
      await keepTables(stage.shop.judged.pool, options.directory).catch(() => {})
    return record
  } finally {
    await stage.close()
  }
}

/** Everything that stands before the first fault. */
interface Stage extends Struck {
  readonly shop: Shop
  readonly brokenWrites: () => Record<string, number>
  close(): Promise<void>
}

async function openStage({ seed, directory, template, mutant }: CampaignOptions): Promise<Stage> {
  const postgres = await startCampaignPostgres(template)
  const proxy = await createCommitProxy({ target: postgres.url })
  const coverage = new Coverage()
  const shop = await openShop({
    seed,
    directory,
    databaseUrl: proxy.url,
    judgeUrl: postgres.url,
    mutant,
    buyers: 20,
    onFault: (_, step, action) => coverage.step(step, action),
  }).catch(async (error: unknown) => {
    await proxy.close()
    await postgres.remove()
    throw error
  })
  return {
    postgres,
    proxy,
    coverage,
    shop,
    brokenWrites: breakBillingWrites(shop.world.double, seed),
    world: shop.world,
    fleet: shop.fleet,
    async close() {
      await shop.close()
      await proxy.close()
      await postgres.remove()
    },
  }
}

class Campaign {
  readonly #options: CampaignOptions
  readonly #stage: Stage
  readonly #undeployed: Violation[] = []

  constructor(options: CampaignOptions, stage: Stage) {
    this.#options = options
    this.#stage = stage
  }

  async run(): Promise<CampaignRecord> {
    const { seed, faultsMs, restMs, only } = this.#options
    const schedule = scheduleOf(seed, faultsMs).filter((fault) => only?.has(fault.id) ?? true)
    const { world, sender, frontPort: port, judged } = this.#stage.shop
    const caller = { double: world.double, sender, port, until: performance.now() + 120_000 }
    await Promise.all([
      enrollPayers(judged.buyers?.payers ?? [], caller),
      enrollSales(judged.sales ?? [], { ...caller, pool: judged.pool }),
    ])
    const living = this.#live()
    try {
      return await this.#judged(schedule, living)
    } finally {
      // whoever is still lived through writes to logs that are closed after this
      await Promise.race([living.catch(() => {}), sleep(restMs, undefined, { ref: false })])
    }
  }

  /** The traffic and the deploy, which both go on while faults strike. */
  async #live(): Promise<SimulationResult> {
    const { seed, faultsMs, restMs, orders } = this.#options
    const { shop } = this.#stage
    const { buyers, sales = [], pool } = shop.judged
    const until = performance.now() + faultsMs + restMs
    const [result] = await Promise.all([
      shop.live(orders, faultsMs),
      runMembers(buyers?.members ?? [], buyers?.payers ?? [], sales, {
        pool,
        double: shop.world.double,
        sender: shop.sender,
        port: shop.frontPort,
        seed,
        spreadMs: faultsMs,
        until,
      }),
      sleep(deployAtMs(seed, faultsMs))
        .then(() => deploy(shop, until))
        .catch((error: unknown) =>
          this.#undeployed.push({ invariant: 'L1_not_deployed', key: String(error) }),
        ),
    ])
    return result
  }

  async #judged(
    schedule: readonly Fault[],
    living: Promise<SimulationResult>,
  ): Promise<CampaignRecord> {
    await this.#strikeAll(schedule)
    const during = await this.#judgeSafely()
    try {
      return await this.#atRest(schedule, living, during)
    } catch (error) {
      // what was broken by then stays broken, whatever keeps the campaign from its end
      if (during.length === 0) throw error
      const { violations, ...record } = notRun(this.#options, error)
      return { ...record, violations: [...during, ...violations] }
    }
  }

  async #atRest(
    schedule: readonly Fault[],
    living: Promise<SimulationResult>,
    during: readonly Violation[],
  ): Promise<CampaignRecord> {
    const { seed, faultsMs, restMs, only, mutant } = this.#options
    const { shop, coverage } = this.#stage
    const healedAt = performance.now()
    await this.#heal()
    const healed: Healed = { at: Date.now(), fleet: this.#stage.fleet }
    const resting = new AbortController()
    const skipping = skipInFlightWaits(shop.judged.pool, resting.signal)
    const rested = await living
      .then(() => shop.rest(Math.max(1, restMs - (performance.now() - healedAt)), healed))
      .finally(() => resting.abort())
    const result = await living
    const rest = Math.round(performance.now() - healedAt)
    if (rested === null) await keepSessions(shop.judged.pool, this.#options.directory)
    const after = await judge({ ...shop.judged, result }, true)
    const undone = await notDoneSince(healed, shop.judged)
    await coverage.read(shop, result, {
      ...this.#stage.brokenWrites(),
      waits_skipped: await skipping,
    })
    const tooLittle = mutant === null && only === null ? coverage.vacuous(faultsMs) : []
    const late = rested === null ? [`not at rest ${restMs} ms after the last fault`] : []
    return {
      ...emptyRecord(seed, faultsMs),
      faults: schedule.length,
      struck: coverage.struck,
      restMs: rest,
      deliveries: shop.sender.counts().attempts,
      perSecond: Math.round(result.counts.deliveries / (result.elapsedMs / 1000)),
      counts: coverage.counts,
      steps: coverage.steps,
      violations: [
        ...during,
        ...after,
        ...undone,
        ...this.#undeployed,
        ...this.#unplanned(),
        ...late.map((key) => ({ invariant: 'L1_no_rest', key })),
        ...tooLittle.map((key) => ({ invariant: vacuous, key })),
      ],
    }
  }

  async #strikeAll(schedule: readonly Fault[]): Promise<void> {
    const begun = performance.now()
    const under: Promise<void>[] = []
    for (const fault of schedule) {
      await sleep(Math.max(0, fault.atMs - (performance.now() - begun)))
      under.push(strike(fault.strike, this.#stage))
    }
    await sleep(Math.max(0, this.#options.faultsMs - (performance.now() - begun)))
    await Promise.all(under)
  }

  /** What may never be broken, asked in the middle of everything. */
  async #judgeSafely(): Promise<readonly Violation[]> {
    const { shop, postgres } = this.#stage
    for (let attempt = 1; ; attempt++) {
      // a server that is being started again is waited for
      await postgres.settled()
      try {
        return await judge({ ...shop.judged, result: nothing }, false)
      } catch (error) {
        if (attempt === 60) throw error
        await sleep(500)
      }
    }
  }

  async #heal(): Promise<void> {
    const { postgres, world, fleet } = this.#stage
    world.heal()
    await postgres.settled()
    await fleet.heal()
  }

  #unplanned(): Violation[] {
    return this.#stage.fleet.deaths.map(({ process, how }) => ({
      invariant: 'S1_died',
      key: `${process} ended by itself: ${how}`,
    }))
  }
}

/** Of what is judged in the middle, nothing is asked that needs the end. */
const nothing = {} as SimulationResult
