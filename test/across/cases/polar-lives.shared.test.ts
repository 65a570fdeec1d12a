// @module-tag long
/** Every life in ../shared/recorded-polar, in this process and at its recorded times. */
import { readdirSync, readFileSync } from 'node:fs'
import { polar } from 'hookledger/providers'
import { expect, onTestFinished, test, vi } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import { useReusedBench } from '../../support/reused-database.ts'
import { recordedPolar } from './recorded-polar.ts'

const folder = new URL('../../../../shared/recorded-polar/', import.meta.url)
const files = readdirSync(folder).filter((file) => file.endsWith('.json'))
const subject = 'user:1'
const createBench = useReusedBench()
let hasClock = false

/**
 * Reconciliation reads PostgreSQL's own clock, so moving billing's is not enough. In this one database,
 * the built-in functions become SQL that the planner inlines.
 */
const movableClock = `create table public.shift as select interval '0' as ahead;
  create function public.ahead() returns interval language plpgsql stable as 'begin return (select ahead from public.shift); end';
  ${Object.entries({ now: 'stable', statement_timestamp: 'stable', clock_timestamp: 'volatile' })
    .map(
      ([name, volatility]) => `
      create function public.real_${name}() returns timestamptz language internal ${volatility} as '${name}';
      create or replace function pg_catalog.${name}() returns timestamptz language sql ${volatility}
        as 'select public.real_${name}() + public.ahead()';`,
    )
    .join('')}`

async function start({ apiVersion, signingSecret, products, steps }) {
  const api = await recordedPolar(apiVersion)
  // The recordings are older than the default version, which their server does not know.
  const source = { signingSecrets: [signingSecret], apiKey: 'key', apiBase: api.url, apiVersion }
  const bench = await createBench({
    sources: { polar: polar({ ...source, callsPerMinute: 1e6 }) },
    billing: { products },
    reconcile: { callsPerSecond: 500 },
    gather: { callsPerSecond: 500, callsPerSecondPerAccount: 500 },
  })
  onTestFinished(async () => {
    vi.useRealTimers()
    await bench.close()
    await api[Symbol.asyncDispose]()
  })
  const { hookledger, rows } = bench
  // The clock outlives a test, but its row is deleted with the others.
  await rows(hasClock ? `insert into public.shift values ('0')` : movableClock)
  hasClock = true
  vi.useFakeTimers({ toFake: ['Date'], now: 0, shouldAdvanceTime: true })
  async function moveTo(time) {
    vi.setSystemTime(Math.max(Date.now(), Date.parse(time)))
    await rows(
      `update shift set ahead = make_interval(secs => $1 - extract(epoch from real_now()))`,
      [Date.now() / 1000],
    )
  }
  await moveTo(steps[0].at)
  await partsOf(hookledger).register()
  const reconciler = await partsOf(hookledger).reconciler({ decides: true })
  const settle = () => hookledger.runOnce({ budgetMs: 60_000, checks: false })
  return { api, hookledger, rows, moveTo, settle, reconciler }
}

/** A call that is refused for a loss is made again with the loss allowed, so that the whole life is played. */
async function call({ billing }, { name, args }, { result: accepted, orRefused }) {
  let result = await billing[name](args).catch((error) => error)
  if (orRefused && result.code === 'would_lose') {
    const allowLoss = result.losses.map(({ kind }) => kind)
    result = await billing[name]({ ...args, key: `${args.key} again`, allowLoss })
  }
  const outcome =
    result instanceof Error
      ? result.code
      : (result.code ?? result.status ?? result.outcome ?? 'returns')
  expect(accepted, `${name}: ${result.message ?? JSON.stringify(result)}`).toContain(outcome)
  return result
}

async function checkHoldings(rows, { at, expected: { access, credits } = {} }) {
  if (access) {
    const held = await rows(
      'select entitlement, quantity::int from current_entitlements where subject = $1',
      [subject],
    )
    expect(Object.fromEntries(held.map(Object.values)), at).toEqual(access)
  }
  if (!credits) return
  const [{ balance }] = await rows(`select credit_balance($1, 'tokens')::int as balance`, [subject])
  expect(balance, at).toBeGreaterThanOrEqual(credits[0])
  expect(balance, at).toBeLessThanOrEqual(credits[1])
}

/** What a call must announce. Polar discarded usage when these were recorded, which only reconciliation now reports. */
const announced = {
  'deferred-upgrade-cancel-now': ['proration'],
  'scheduled-declined': ['schedule'],
}

/** A declined change now schedules the earlier one again. The recording has no response to that, so it is rejected. */
const unrecorded = { 'scheduled-declined': [{ body: { proration_behavior: 'next_period' } }] }

/** The findings beyond the recorded ones: 0.4.0 lost this proration and this schedule silently. */
const reported = {
  'deferred-upgrade-cancel-now': ['money_forfeited'],
  'scheduled-declined': ['action_differs'],
}

test('finds the lives', () => expect(files.length).toBeGreaterThanOrEqual(46))

test.each(files)('%s', async (file) => {
  const life = JSON.parse(readFileSync(new URL(file, folder), 'utf8'))
  const { api, hookledger, rows, moveTo, settle, reconciler } = await start(life)
  const losses = []
  for (const step of life.steps) {
    await moveTo(step.at)
    api.expect(step.requests)
    const result = step.call && (await call(hookledger, step.call, step.expected))
    losses.push(...(result?.losses ?? []).map(({ kind }) => kind))
    api.store(step.objects)
    await moveTo(step.until)
    const webhooks = step.lost ? [] : (step.webhooks ?? [])
    for (const { headers, body } of webhooks)
      await hookledger.ingest({ source: 'polar', headers, rawBody: Buffer.from(body) })
    for (const _ of step.reconcile ? [1, 2] : [])
      await reconciler.run({ how: 'manual', actor: 'test' })
    if (step.requests || webhooks.length > 0) await settle()
    await checkHoldings(rows, step)
  }
  expect([api.unexpected, api.unsent()]).toMatchObject([unrecorded[life.name] ?? [], []])
  expect(await rows(`select error from reconciliation_runs where error is not null`)).toEqual([])
  const open = await rows(`select kind, evidence from findings where state = 'open' order by kind`)
  const kinds = open.map(({ kind }) => kind)
  expect(kinds, JSON.stringify(open)).toEqual([...(reported[life.name] ?? []), ...life.findings])
  expect(losses).toEqual(announced[life.name] ?? [])
})
