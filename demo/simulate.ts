/** The run of `npm start`: buyers whose webhooks go wrong, a few planted problems, and a comparison. */
import type { DemoStage } from '../src/cli/dev/demo-slot.ts'
import { audit, defaultAuditLimits } from '../src/operator/audit/audit.ts'
import { demoConfigs } from '../src/operator/shared/demo.ts'
import { overview } from '../src/operator/status/overview.ts'
import { plantProblems } from './problems.ts'
import { reportBuyers, spendConcurrently } from './simulate-buyers.ts'
import { lifeOf, nextBuyers } from './simulation/buyer-lives.ts'
import { demoChances } from './simulation/delivery-plan.ts'
import { runSimulation } from './simulation/run-simulation.ts'
import { openCarts, reportTickets, untroubledLives, type Cart } from './simulation/ticket-lives.ts'
import { summaryText, type Summary } from './summary.ts'
import { persistently, reconciled, settled } from './waits.ts'

/** How late the simulated Stripe's lists show a record, in milliseconds. */
const listLagMs = 1000
/** So many buyers start jobs at the end. */
const spenders = 10

interface Crowd {
  readonly carts: readonly Cart[]
  readonly buyers: readonly string[]
}

/**
 * Plays the demo, whose last line is `simulation finished`.
 *
 * @param size - The number of ticket buyers. About a third as many buy from the catalogue.
 */
export async function simulate(stage: DemoStage, size = 100): Promise<void> {
  const { out, sender, signal, db } = stage
  const { double } = stage.provider
  const { config } = stage.project.parts
  demoConfigs.add(config)
  const seed = `demo ${double.log.entries('event').length}`
  double.setListLag(listLagMs)
  // The crowd needs nobody's help, so that the planted problems are the only ones.
  const carts = await openCarts(db, size, untroubledLives)
  // A sale whose money has all gone back before it is recovered gets no receipt, so its result would vary.
  const buyers = nextBuyers(double, size / 2).filter(
    (buyer) => !lifeOf(buyer).actions.some((each) => each === 'refund' || each === 'loseDispute'),
  )
  // What a stopped run has left may still open its problems.
  await settled(stage)
  const [unopened, { counts }] = await Promise.all([
    plantProblems(stage),
    runSimulation({
      ...{ double, sender, seed, signal, carts, buyers },
      orders: 0,
      spreadMs: size * 100,
      // The overview counts only the lost webhooks of types that the shop uses.
      chances: {
        ...demoChances,
        mayLose: (type) => config.registry.candidates('stripe', type) !== null,
      },
      onProgress: ({ deliveries, acknowledged }) =>
        out.progress(`simulating: ${deliveries} webhooks sent, ${acknowledged} accepted`),
    }),
  ])
  await reconciled(stage)
  await settled(stage)
  if (signal.aborted) return
  const jobs: string[] = []
  for (const buyer of buyers.slice(0, spenders))
    jobs.push(...(await spendConcurrently(stage.url, buyer)))
  const found = await persistently(() => compare(stage, { carts, buyers }, jobs))
  const differences = [...unopened, ...found.differences]
  out.result({ ...found, reordered: counts.reordered, differences }, (safe, style) =>
    summaryText(safe, stage, style),
  )
  out.text('simulation finished')
}

async function compare(
  { db, project }: DemoStage,
  { carts, buyers }: Crowd,
  jobs: readonly string[],
): Promise<Omit<Summary, 'reordered'>> {
  const { config } = project.parts
  const tickets = await reportTickets(db, carts)
  const catalogue = await reportBuyers(db, buyers, jobs)
  const { checks } = await audit(db, { ...defaultAuditLimits, pendingMs: config.limits.deferralMs })
  const { prevented, summary, causes } = await overview(db, config)
  return {
    orders: tickets.orders,
    sales: catalogue.sales,
    overview: { prevented, summary, causes },
    differences: [
      ...tickets.differences,
      ...catalogue.differences,
      ...checks.flatMap(({ holds, check }) =>
        holds ? [] : `the audit's check ${check} has failed`,
      ),
    ],
  }
}
