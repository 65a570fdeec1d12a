/** What is measured: every GET route of the console with its exports, every background job, and the runs of a day. */
import type pg from 'pg'
import { apiRoutes } from '../../src/operator/api/routes.ts'
import { rollUpCredits } from '../../src/billing/jobs/roll-up.ts'
import { findCauses } from '../../src/monitoring/health/diagnose.ts'
import { problemSignals } from '../../src/monitoring/health/notify/problems.ts'
import { partsOf, type Hookledger } from '../../src/hookledger.ts'
import { keepBuyers } from '../../src/engine/maintenance/customer-index.ts'
import { gauges } from '../../src/operator/status/gauges.ts'
import { status } from '../../src/operator/status/status.ts'
import { dueConditions } from '../../src/base/postgres/conditions.ts'
import { withSourceRuns } from '../../src/recovery/reconciliation/schedule/schedule.ts'
import { createSetup } from '../../src/recovery/reconciliation/setup.ts'
import { compareShadow } from '../../src/recovery/repair/shadow/shadow.ts'
import { mountConsole } from '../../src/web/hosts/console/console.ts'
import { runTakings } from '../../src/monitoring/payments/run.ts'
import type { Meter } from './meter.ts'

export interface Work {
  /** SQL that makes the work due. */
  readonly before?: string
  /** It may add figures of its own. */
  run(figures: Record<string, number>): Promise<unknown>
}

const requiredQueries: Readonly<Record<string, string>> = {
  '/search': '?q={order_id}',
  '/takings/question': '?sale={order_id}',
}

const daysAgo = (days: number): string => new Date(Date.now() - days * 86_400_000).toISOString()

export async function consoleWork(
  pool: pg.Pool,
  hookledger: Hookledger,
): Promise<Record<string, Work>> {
  const { rows } = await pool.query<Record<string, string>>(`with bulk as (
      insert into bulk_acts (bulk_id, act, filter, details, targets, reason, actor, needs_approval)
      values (gen_random_uuid(), 'replay', '{}', '{}', 1, 'bench', 'bench', true) returning bulk_id),
    finding as (
      insert into findings (finding_id, class, kind, severity, state, owner, order_id, evidence, due_at, closed_at)
      select gen_random_uuid(), 'contradiction', 'row_differs', 'high', 'closed', 'bench', min(id), '{}', now(), now() from carts
      returning finding_id, order_id)
    select bulk_id, finding.*, (select operation_id from outbox_operations limit 1), (select subject from entitlements limit 1),
      (select event_id from inbox_events where via = 'webhook' order by event_key desc limit 1), 'app-orders' as name,
      (select concat_ws(':', provider, provider_account, environment) from sources limit 1) as source
    from bulk, finding`)
  const values: Record<string, string> = { ...rows[0], day_20: daysAgo(20), day_21: daysAgo(21) }
  const api = mountConsole(partsOf(hookledger), {
    authorize: () => ({ actor: 'bench', roles: ['admin'] }),
  })
  const paths = [
    ...apiRoutes
      .filter(({ method }) => method === 'GET')
      .map(({ path }) => path + (requiredQueries[path] ?? '')),
    '/search?q=NO-SUCH-INVOICE',
    '/overview/series?window=7d',
    '/orders?all=false',
    '/customers?status=canceling&plan=pro',
    '/sales?from={day_21}&to={day_20}',
    '/export/payments.csv?paid_from={day_21}&paid_to={day_20}',
  ]
  const request = async (path: string): Promise<void> => {
    const url = path.replace(/{(\w+)}/g, (_, name: string) => encodeURIComponent(values[name]!))
    const response = await api.fetch(new Request(`http://bench.test/api${url}`))
    const body = await response.text()
    if (!response.ok) throw new Error(`${path}: ${body}`)
  }
  // Reconciliation would close the finding, so it opens only for the pages.
  const before = `update findings set state = 'open', closed_at = null where owner = 'bench'`
  return Object.fromEntries(paths.map((path) => [path, { before, run: () => request(path) }]))
}

export async function jobWork(hookledger: Hookledger): Promise<Record<string, Work>> {
  const { db, jobs } = await partsOf(hookledger).runOnceParts()
  const work: Record<string, Work> = {
    status: { run: () => status(db) },
    metrics: { run: () => gauges(db) },
    poll: {
      run: () =>
        dueConditions(
          db,
          jobs.map(({ condition }) => condition),
        ),
    },
  }
  // The index gets the events of the last 200 sales.
  const before = `update customer_index_progress set event_key = (select max(event_key) - 2500 from inbox_events);
    delete from customer_index where event_key > (select event_key from customer_index_progress)`
  for (const job of jobs)
    work[`job ${job.name}`] = {
      run: () => job.turn(Infinity),
      ...(job.name === 'customer index' && { before }),
    }
  return work
}

/** The work of options that the shop does not set, and an erasure. It changes the data, so it comes last. */
export async function optionalWork(
  pool: pg.Pool,
  hookledger: Hookledger,
): Promise<Record<string, Work>> {
  const parts = partsOf(hookledger)
  const db = parts.database()
  const { rows } = await pool.query<{ subject: string }>(
    'select subject from credit_accounts except select subject from entitlements order by 1 limit 1',
  )
  const erasure = { subject: rows[0]!.subject, reason: 'bench', actor: 'bench' }
  return {
    'job notifications': { run: () => findCauses(db, parts.config, problemSignals) },
    'job roll-up': { run: () => rollUpCredits(db, { creditRetentionDays: 35 }, Infinity) },
    'job kept buyers': { run: () => keepBuyers(db, Infinity) },
    erasure: {
      async run() {
        const result = await hookledger.erase(erasure)
        if (result.status !== 'done') throw new Error(JSON.stringify(result))
      },
    },
    'job shadow': {
      before: `insert into shadow_workflows (workflow) values ('billing-stripe-subscription')`,
      run: async (figures) =>
        Object.assign(
          figures,
          await compareShadow(db, { ...parts.config, appEntitlements: async () => [] }),
        ),
    },
  }
}

/** `atMs` is the time of the newest sale. */
export async function runWork(
  hookledger: Hookledger,
  meter: Meter,
  atMs: number,
): Promise<Record<string, Work>> {
  const parts = partsOf(hookledger)
  const { config, signals } = parts
  const [db, installed] = [parts.database(), await parts.installation()]
  const setup = createSetup({ db, installed, config, signals, features: [] })
  const reconciler = await parts.reconciler({ decides: true })
  const due = { actor: 'bench', isDue: true }
  const takings = (how: 'scheduled' | 'deep') => () =>
    withSourceRuns(setup, { ...due, how }, [], ([run]) => runTakings(config, setup, run!))
  const reconcile = (how: 'scheduled' | 'deep') => async () => {
    const { complete, runs } = await reconciler.run({ ...due, how })
    if (!complete) throw new Error(`the run failed: ${runs[0]?.error}`)
  }
  const ago = (time: string): string => `to_timestamp(${atMs / 1000}) - interval '${time}'`
  const tenMinutesPassed = `update reconciliation_checkpoints set through = ${ago('10 minutes')} where kind = 'event';
    update check_rotations set after_order = '${atMs - 600_000}' where name = 'app-orders'`
  const hourPassed = `update takings_positions set due_at = now() - interval '1 hour', through = ${ago('1 hour')} where kind in ('payment', 'sale');
    update takings_sources set counted_at = now() - interval '61 minutes'`
  const dayPassed = `${tenMinutesPassed}; ${hourPassed}; update reconciliation_checkpoints set through = ${ago('1 day')} where kind <> 'event';
    update reconciliation_runs set started_at = started_at - interval '1 day';
    update looked_at set checked_at = now() - interval '25 hours' where kind = 'subscription'`
  const onCron = async (figures: Record<string, number>): Promise<void> => {
    for (let calls = 1; calls <= 50; calls++) {
      const { idle, failures } = await hookledger.runOnce({ budgetMs: 50_000 })
      if (failures) throw new Error(`call ${calls} failed: ${failures.join('; ')}`)
      if (idle) return void (figures['calls'] = calls)
    }
    throw new Error('the daily checks do not end')
  }
  const count = async (figures: Record<string, number>): Promise<void> => {
    const { complete, counts } = await hookledger.takings()
    if (!complete || counts.payment.unexplained > 0)
      throw new Error(`the sales were not served: ${JSON.stringify(counts.payment)}`)
    figures['served'] = counts.payment.served
  }
  return {
    'first run': { run: reconcile('scheduled') },
    'scheduled run': { before: tenMinutesPassed, run: reconcile('scheduled') },
    'takings, hourly': { before: hourPassed, run: takings('scheduled') },
    'takings, daily': { before: hourPassed, run: takings('deep') },
    'takings, full review': {
      before: `update takings_sources set review_before = 'infinity', reviews_all = true`,
      run: takings('scheduled'),
    },
    'takings()': { run: count },
    'daily checks on cron': {
      before: dayPassed,
      run: (figures) => meter.onCountedClock(() => onCron(figures)),
    },
  }
}
