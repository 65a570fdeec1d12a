/**
 * The simulation of `dev`: orders of the demo shop lived through at the simulated provider, delivered
 * as real webhooks, and then compared with what the database says.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { DemoStage } from '../src/cli/dev/demo-slot.ts'
import { audit, defaultAuditLimits } from '../src/operator/audit/audit.ts'
import { overview } from '../src/operator/status/overview.ts'
import { status } from '../src/operator/status/status.ts'
import { countEffects, orderDifferences } from './summary.ts'
import { isWorkedOff } from '../src/cli/dev/worked-off.ts'
import { seededMailFaults } from '../src/testing/simulators/mail/mail-faults.ts'
import { reportBuyers, spendConcurrently } from './simulate-buyers.ts'
import { nextBuyers } from './simulation/buyer-lives.ts'
import { demoChances } from './simulation/delivery-plan.ts'
import { runSimulation } from './simulation/run-simulation.ts'
import type { SimulationProgress, SimulationResult } from './simulation/simulation-report.ts'
import type { SimulatedOrder } from './simulation/simulated-order.ts'
import { tamperWith } from './simulation/tampering.ts'
import { openCarts, reportTickets } from './simulation/ticket-lives.ts'
import { createRandom } from '../src/testing/simulators/stripe/state/random.ts'
import { demoConfigs } from '../src/operator/shared/demo.ts'
import { isMailSettled, reportMail } from './simulate-mail.ts'
import { reportTeams, subscriptionsOf } from './simulate-teams.ts'
import {
  isReconciledPast,
  reportReconciliation,
  timeIn,
  type Seeded,
} from './simulate-reconciliation.ts'
import { simulationSummary } from './simulate-summary.ts'
import { simulationText, type SimulationReport } from './simulate-text.ts'

const orders = Number(process.env['DEMO_ORDERS'] ?? 300)
/** How long the last events may take to be decided and the last emails to be sent, in milliseconds. */
const settleMs = 60_000
/**
 * How long the summary waits for a pass after the lag, in milliseconds: whoever killed the worker meanwhile sees the
 * next one begin only when the last one's turn is over.
 */
const reconcileMs = 60_000
/** How late the simulated provider's lists show a record, in milliseconds. */
const listLagMs = 1000
/** One order of so many is tampered with. */
const ordersPerTampering = 50
/** One organization subscribes for so many orders. */
const ordersPerOrganization = 10
/** One subject buys from the catalogue, and one buys tickets, for so many orders. */
const ordersPerBuyer = 15
/** The share of calls to the simulated mail service that go wrong. */
const mailFaultShare = 0.2

/** Runs a simulation and tells what it came to; the last line is `simulation finished`. */
export async function simulate(options: DemoStage): Promise<void> {
  const { out, provider, mail, sender, signal, db, world } = options
  const { double } = provider
  demoConfigs.add(options.project.parts.config)
  const seed = `demo ${double.log.entries('event').length}`
  mail.double?.misbehave(seededMailFaults(seed, mailFaultShare))
  double.setListLag(listLagMs)
  const { parts, loaded } = options.project
  const hasTeams = parts.config.workflows.some((workflow) => workflow.name === 'saas')
  const hasCatalogue = parts.options.billing?.products['crew'] !== undefined
  const buyers = nextBuyers(double, hasCatalogue ? Math.ceil(orders / ordersPerBuyer) : 0)
  const hasTickets = parts.options.orders?.app === 'tickets'
  const carts = await openCarts(db, hasTickets ? Math.ceil(orders / ordersPerBuyer) : 0)
  const result = await runSimulation({
    double,
    sender,
    orders,
    organizations: hasTeams ? Math.ceil(orders / ordersPerOrganization) : 0,
    buyers,
    carts,
    seed,
    signal,
    // The overview counts only the lost webhooks of types that the shop uses.
    chances: {
      ...demoChances,
      mayLose: (type) => parts.config.registry.candidates('stripe', type) !== null,
    },
    onProgress: (progress) => out.progress(progressText(progress)),
    ...(loaded.routes && { openOrder: (order) => openOrder(options.url, order) }),
  })
  if (result.stopped || !(await settled(options))) return
  const count = Math.floor(orders / ordersPerTampering)
  const random = createRandom(seed).fork('tampering')
  const tampered = await persistently(() => tamperWith(db, result, count, random))
  const past = await reconciled(options)
  if (past === null || !(await settled(options))) return
  mail.double?.misbehave(null)
  const confirmed: string[] = []
  for (const buyer of buyers) confirmed.push(...(await spendConcurrently(options.url, buyer)))
  const catalogue = hasCatalogue && {
    ...(await persistently(() => reportBuyers(db, buyers, confirmed))),
    store_url: `${provider.url}/`,
  }
  const tickets = hasTickets && {
    ...(await persistently(() => reportTickets(db, carts))),
    shop_url: `${options.printedUrl}/tickets`,
  }
  out.progress('running the audit')
  const seeded = { lost: result.lost, tampered }
  const report = await persistently(() => reportOf(options, result, seeded, past))
  const next = { program: world.program, consoleUrl: options.consoleUrl }
  out.result(
    { ...report, ...(catalogue && { catalogue }), ...(tickets && { tickets }) },
    (safe, style) =>
      process.env['DEMO_REPORT']
        ? simulationText(safe, world.program, style)
        : simulationSummary(safe, next, style),
  )
  out.text('simulation finished')
}

function progressText(progress: SimulationProgress): string {
  const { begun, total, deliveries, acknowledged, failedAttempts } = progress
  const failed = failedAttempts === 0 ? '' : `, ${failedAttempts} to retry`
  return `simulating: ${Math.floor((100 * begun) / total)}% of the buyers have come, ${deliveries} deliveries sent, ${acknowledged} accepted${failed}`
}

/** The shop's own checkout. */
async function openOrder(url: string, order: SimulatedOrder): Promise<void> {
  const { id, email, amount, currency } = order
  const response = await fetch(`${url}/orders`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ id, email, amount, currency: currency.toUpperCase() }),
    signal: AbortSignal.timeout(10_000),
  })
  // 409 is an answer, too: the order exists with other figures
  if (!response.ok && response.status !== 409)
    throw new Error(`the shop returned ${response.status}`)
  await response.arrayBuffer()
}

/** Waits until nothing is pending and no email under way; false when it was stopped meanwhile. */
async function settled({ db, out, signal }: DemoStage): Promise<boolean> {
  const until = performance.now() + settleMs
  while (!signal.aborted && performance.now() < until) {
    const isDecided = await persistently(() => isWorkedOff(db))
    if (isDecided && (await persistently(() => isMailSettled(db)))) return true
    out.progress(`waiting until every ${isDecided ? 'email is sent' : 'event is decided'}`)
    await sleep(100)
  }
  return !signal.aborted
}

/**
 * Waits until a pass has come to its end that looked at all of the simulation: one that began after its end plus
 * the lag. Answers with that moment; null when it was stopped meanwhile.
 */
async function reconciled({ db, out, signal, project }: DemoStage): Promise<string | null> {
  const { reconcile, reconcileByHand, sources } = project.parts.config
  const { lagMs } = reconcileByHand
  const past = await persistently(() => timeIn(db, lagMs))
  const runs = reconcile !== null && [...sources.values()].some(({ source }) => source.records)
  if (!runs) return past
  const until = performance.now() + lagMs + reconcileMs
  while (!signal.aborted && performance.now() < until) {
    if (await persistently(() => isReconciledPast(db, past))) return past
    out.progress('waiting for a reconciliation run that covers the last event')
    await sleep(250)
  }
  return signal.aborted ? null : past
}

/** Whoever plays with this kills the database, too: it comes back, and so does the question. */
async function persistently<T>(ask: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await ask()
    } catch (error) {
      if (attempt === 10) throw error
      await sleep(500)
    }
  }
}

async function reportOf(
  { db, project, mail, provider: { double } }: DemoStage,
  result: SimulationResult,
  seeded: Seeded,
  past: string,
): Promise<SimulationReport> {
  const { limits } = project.parts.config
  const tampered = new Set(seeded.tampered.map((each) => each.orderId))
  const audited = await audit(db, { ...defaultAuditLimits, pendingMs: limits.deferralMs })
  const now = await status(db)
  const { prevented, summary, causes } = await overview(db, project.parts.config)
  return {
    counts: result.counts,
    elapsed_ms: result.elapsedMs,
    now,
    overview: { prevented, summary, causes },
    effects: await countEffects(db),
    teams: await reportTeams(db, double, result.organizations),
    emails: await reportMail(
      db,
      [...result.outcomes.keys(), ...subscriptionsOf(double, result.organizations)],
      mail.double,
    ),
    reconciliation: await reportReconciliation(db, seeded, past),
    differences: await orderDifferences(db, result.outcomes, tampered),
    audit: {
      holds: audited.holds,
      broken: audited.checks.filter((each) => !each.holds).map((each) => each.check),
      known: audited.checks.reduce((sum, each) => sum + each.known, 0),
    },
    examples: (['paid_twice', 'refunded_in_parts', 'underpaid'] as const).flatMap(
      (scenario) => result.orders.find((order) => order.scenario === scenario)?.id ?? [],
    ),
    emails_url: mail.double === null ? null : mail.url,
  }
}
