// @module-tag slow
// @module-tag isolated
/** Rewording a message changes no cause and no problem. */
import { expect, it, vi } from 'vitest'
import { codeSql, storedCodeSql } from '../../../src/base/core/failure-codes.ts'
import { useSite } from './site.ts'

const text = vi.hoisted(() => ({ isReadable: true }))

// While no text is readable, the writers behave as if every message had other words.
vi.mock('../../../src/base/core/codes-in-text.ts', async (original) => {
  const real = await original()
  const readers = ['callCodeIn', 'eventCodeIn', 'fetchCodeIn', 'runCodeIn'].map((name) => [
    name,
    (error) => (text.isReadable ? real[name](error) : 'unknown'),
  ])
  return { ...real, ...Object.fromEntries(readers) }
})

const open = useSite()

const columns = {
  inbox_delayed: 'last_error',
  inbox_dead: 'reason',
  fetches: 'last_error',
  outbox_operations: 'last_error',
  reconciliation_runs: 'error',
}

async function update(site, change: (column: string) => string) {
  for (const [table, column] of Object.entries(columns))
    await site.rows(`update ${table} set ${change(column)} where ${column} is not null`)
}

/** What the owner is told, without the quoted error. */
async function told(site) {
  const { causes } = await site.overview()
  const problems = (await site.cli('problems', 'list', '--json')).stdout
  return {
    causes: causes.map(({ code, name, title, reason, action, severity, count }) => ({
      ...{ code, name, title, action, severity, count },
      reason: reason.split(' The error: ')[0],
    })),
    problems: problems.match(/"(?:kind|state|title|advice)":"[^"]*"/g),
  }
}

const fault = (status, type) => ({
  respond: {
    status,
    headers: { 'stripe-should-retry': 'false', 'retry-after': '0' },
    body: { error: { type } },
  },
})
const once = (limits) => ({ options: { limits: { maxAttempts: 1, ...limits } } })
const never = () => new Promise(() => {})

const incidents = [
  {
    name: 'a missing table',
    reason: 'Its SQL names a table',
    broken: { fulfill: ({ db }) => db.query('insert into shop.licenses values (1)') },
  },
  {
    name: 'a hook that hangs until its event is dead',
    reason: 'It hangs',
    broken: { fulfill: never, ...once({ watchdogMs: 300 }) },
  },
  {
    name: 'a creates that throws',
    reason: 'Your function throws',
    broken: { creates: (sale) => sale.nothing.id },
  },
  {
    name: 'a forbidden email',
    reason: 'The service forbids it',
    broken: { mail: () => ({ data: null, error: { statusCode: 403 } }) },
  },
  {
    name: 'an email function that throws',
    reason: 'Your function threw without an HTTP status',
    broken: { mail: () => Promise.reject(new Error('no key')) },
  },
  {
    name: 'a revoked key',
    reason: 'The key is wrong',
    stripe: fault(401, 'invalid_request_error'),
  },
  { name: 'a key without a permission', reason: 'The key lacks', stripe: fault(403, 'api_error') },
  { name: 'an outage', reason: 'The provider has an outage', stripe: fault(503, 'api_error') },
]

it.each(incidents)('tells the same about $name', async ({ reason, broken, stripe }) => {
  text.isReadable = false
  const site = await open('cron', broken)
  if (stripe) site.stripe.fault(stripe)
  await site.sell()
  await site.keepRunning(11)
  await site.pass(6, ['invocations'])
  const expected = await told(site)
  expect(expected.causes[0].reason).toContain(reason)

  // Releases up to 0.12.0 have stored these words without a code. A column with a prefix has no valid one.
  text.isReadable = true
  await update(site, () => `error_code = 'hidden:' || error_code`)
  expect(await told(site)).toEqual(expected)
  await update(site, () => `error_code = substring(error_code from 'hidden:(.+)')`)

  // By themselves, these words would mean another failure.
  const words = `'HTTP 429: no connection'`
  await update(
    site,
    (column) => `${column} = ${words}, error_code = ${storedCodeSql(codeSql(column), words)}`,
  )
  expect(await told(site)).toEqual(expected)
})

it('ignores a code whose text a worker of 0.12.0 has replaced', async () => {
  text.isReadable = true
  const site = await open('cron', { mail: () => ({ data: null, error: { statusCode: 403 } }) })
  await site.sell()
  await site.pass(6, ['invocations'])
  await site.rows(`update outbox_operations set last_error = 'connection refused'`)
  expect((await told(site)).causes).toMatchObject([{ reason: 'The service does not respond.' }])
})
