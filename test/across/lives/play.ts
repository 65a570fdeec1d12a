/** Plays a script against the oracle, and shrinks one that fails. */
import { partsOf } from '../../../src/hookledger.ts'
import { auditChecks, defaultAuditLimits, runCheck } from '../../../src/operator/audit/audit.ts'
import { day, hour, minute, sum } from './books.ts'
import { Life } from './life.ts'
import { changeProvider } from './moving.ts'
import type { Finding } from './oracle/findings.ts'
import { checkDebt, checkFindings, checkLosses, checkTakings } from './oracle/findings.ts'
import { demand, Violation } from './oracle/history.ts'
import { watchExpiry } from './page.ts'
import { isStripe, type Script } from './script.ts'
import { openSeller } from './sellers.ts'
import { steps } from './steps.ts'
import { openStripe } from './stripe.ts'
import { leaveReturned } from './unpaid.ts'
import type { World } from './world.ts'

export interface Failure {
  readonly rule: string
  readonly message: string
  /** The script up to the step that failed. */
  readonly script: Script
}

/** The steps after which an announced charge still holds. */
const passive = ['wait', 'renewal', 'redeploy', 'reconcile', 'sendInvoice', 'declineCard']

/** The steps that can follow while a canceled subscription has lost its access to a refund. */
const besideReturned = [...passive, 'portalResume', 'closeDispute', 'spend', 'pack', 'merge']

export async function play(
  world: World,
  script: Script,
  trace: Life['trace'] = () => {},
): Promise<Failure | undefined> {
  await world.reset()
  const provider = await (isStripe(script.shop) ? openStripe : openSeller)(script.shop)
  const life = new Life(world, provider, script.shop, trace)
  let played = 0
  try {
    if (script.shop.orders) await life.deploy('none').then(() => life.pass(hour))
    await life.deploy()
    for (const step of script.steps) {
      await life.pass(7 * minute)
      trace(`step ${++played}`, step)
      if (!besideReturned.includes(step.do)) await leaveReturned(life)
      life.webhooks = step.webhooks
      if (!passive.includes(step.do)) life.announced = []
      const checkExpiry = ['wait', 'renewal'].includes(step.do)
        ? await watchExpiry(life)
        : undefined
      await steps[step.do]!(life, step)
      await life.settle()
      life.webhooks = undefined
      if (life.isBehind) {
        // Some records are read again only once a day.
        await life.pass(25 * hour)
        await life.reconcile()
      }
      await life.checkHoldings()
      if (life.support()) await leaveReturned(life)
      await life.checkStatement()
      await checkExpiry?.()
      await life.reconcileLoss()
    }
    await changeProvider(life, await finish(life))
    return undefined
  } catch (error) {
    const { message, stack = message } = error as Error
    const problem =
      error instanceof Violation
        ? { rule: error.rule, message }
        : { rule: `error: ${message.slice(0, 40)}`, message: stack }
    return { ...problem, script: { ...script, steps: script.steps.slice(0, played) } }
  } finally {
    const { bills, subscriptions } = provider.books()
    for (const { lines, ...bill } of bills)
      trace('bill', {
        ...bill,
        lines: lines.map(({ kind, units, price, end }) => [kind, units, price.product, end]),
      })
    trace('subscriptions', subscriptions)
    await life.app.stop()
    await provider.close()
    await life.next?.close()
  }
}

/** Lets the provider bill and collect all usage, and then judges the findings. Returns the open ones. */
async function finish(life: Life): Promise<Finding[]> {
  const { history } = life
  await leaveReturned(life)
  await life.pass(5 * day)
  let open = await life.checkCover()
  await life.checkHoldings()
  if (
    sum(life.books().bills, ({ status, usage }) => (status === 'paid' ? usage : 0)) < history.used
  ) {
    const running = life.running()
    await life.pass(
      Math.max(0, (running?.usageEnd ?? running?.periodEnd ?? 0) - Date.now()) + 5 * day,
    )
    if (life.running()?.status === 'paused') await life.pass(30 * day)
    if (!history.cardWorks) await life.pass(30 * day)
    open = await life.reconcile()
    await life.checkHoldings()
    // A sent invoice can be paid for 90 days before its usage counts as lost.
    if (
      life.books().bills.some(({ status, usage, dueAt }) => status !== 'paid' && usage && dueAt)
    ) {
      await life.pass(91 * day)
      open = await life.reconcile()
    }
  }
  if (isStripe(history.shop)) {
    // A line counts as unexplained only an hour after it was first read.
    await life.pass(2 * hour)
    open = await life.reconcile()
    const { rows } = await life.world.pool.query('select kind, id, outcome from hookledger.takings')
    checkTakings({ ...life.books(), debits: life.provider.books().debits }, history, rows)
  }
  for (const check of auditChecks.filter(({ name }) => /^(credit|usage|top_up)_/.test(name))) {
    const result = await runCheck(partsOf(life.app).database(), check, defaultAuditLimits)
    demand(result.holds, `the audit fails (${check.name})`, result)
  }
  checkFindings(life.books(), history, life.findings, open)
  checkDebt(life.books(), history, open)
  checkLosses(life.books(), history, open)
  return open
}

/** Removes steps, then features of the shop and options of steps, for as long as the same rule is broken. */
export async function shrink(
  failure: Failure,
  replay: (script: Script) => Promise<Failure | undefined>,
): Promise<Failure> {
  let least = failure
  const attempt = async (changes: Partial<Script>): Promise<void> => {
    const found = await replay({ ...least.script, ...changes })
    if (found?.rule === failure.rule) least = found
  }
  const without = <T extends object>(from: T, field: string): T =>
    Object.fromEntries(Object.entries(from).filter(([name]) => name !== field)) as T
  for (const size of [4, 1])
    for (let at = least.script.steps.length - size; at > 0; at -= size)
      if (at < least.script.steps.length)
        await attempt({ steps: least.script.steps.toSpliced(at, size) })
  for (const field of Object.keys(without(least.script.shop, 'provider')))
    await attempt({ shop: without(least.script.shop, field) })
  for (let at = 0; at < least.script.steps.length; at++)
    for (const field of Object.keys(without(least.script.steps[at]!, 'do')))
      await attempt({
        steps: least.script.steps.map((step, index) =>
          index === at ? without(step, field) : step,
        ),
      })
  return least
}
