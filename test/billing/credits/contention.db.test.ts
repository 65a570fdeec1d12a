import { createHookledger, stripe } from 'hookledger'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { createHookledgerDatabase } from '../../support/hookledger-database.ts'
import type { TestDatabase } from '../../support/test-database.ts'
import { by } from './store.ts'

let database: TestDatabase
beforeAll(async () => void (database = await createHookledgerDatabase()))
afterAll(() => database.drop())

function billingOn(pool: object, limits = {}) {
  const { billing } = createHookledger({
    database: database.pool(pool),
    limits,
    sources: { stripe: stripe({ signingSecrets: ['whsec_0123456789abcdef'] }) },
    billing: { products: { pack: { ids: { stripe: 'pack' }, credits: { tokens: 1 } } } },
  })
  const call = (subject: string, key: string, amount = 1) =>
    ({ subject, credit: 'tokens', key, amount }) as const
  return {
    billing,
    grant: (subject: string) => billing.grantCredits({ ...call(subject, 'gift', 100), ...by }),
    spend: (subject: string, key: string, tx?: never) =>
      billing.spend({ ...call(subject, key), tx }),
  }
}

/** Runs `during` while a transaction of the app holds the subject's account. */
async function whileLocked<T>(
  app: ReturnType<typeof billingOn>,
  subject: string,
  during: () => Promise<T>,
) {
  const client = await database.pool({ max: 1 }).connect()
  try {
    await client.query('begin')
    await app.spend(subject, 'held', client as never)
    return await during()
  } finally {
    await client.query('commit')
    client.release()
  }
}

it.each([1, 3])('serves other subjects while one is locked, with a pool of %i', async (max) => {
  const app = billingOn({ max })
  const [locked, other] = [`locked${max}`, `other${max}`]
  await Promise.all([app.grant(locked), app.grant(other)])
  const { waiting } = await whileLocked(app, locked, async () => {
    const calls = Array.from({ length: 20 }, (_, index) => app.spend(locked, `job${index}`))
    expect(await app.billing.balance(locked, 'tokens')).toBe(100)
    expect(await app.spend(other, 'job')).toMatchObject({ ok: true })
    return { waiting: Promise.all(calls) }
  })
  expect((await waiting).map(({ balance }) => balance)).toEqual(
    Array.from({ length: 20 }, (_, index) => 98 - index),
  )
})

it('gives up after the statement timeout, having spent nothing', async () => {
  const app = billingOn({ max: 2 }, { statementTimeoutMs: 1000 })
  await app.grant('stuck')
  await whileLocked(app, 'stuck', () =>
    expect(app.spend('stuck', 'job')).rejects.toMatchObject({ code: '55P03' }),
  )
  expect(await app.spend('stuck', 'job')).toEqual({ ok: true, balance: 98, replayed: false })
})

it.each(['repeatable\\ read', 'serializable'])(
  'spends under the default isolation %s',
  async (level) => {
    const options = `-c default_transaction_isolation=${level}`
    const apps = Array.from({ length: 5 }, () => billingOn({ max: 1, options }))
    await apps[0]!.grant(level)
    const results = await Promise.all(
      Array.from({ length: 30 }, (_, index) => apps[index % 5]!.spend(level, `job${index}`)),
    )
    expect(Math.min(...results.map(({ balance }) => balance))).toBe(70)
  },
)
