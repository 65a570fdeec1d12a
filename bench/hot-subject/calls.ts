/** The calls that `hot-subject` compares: Hookledger's, and the hand-written statements that do the same job. */
import { randomUUID } from 'node:crypto'
import type pg from 'pg'
import { createHookledger, stripe, type Hookledger } from '../../src/index.ts'

/** One call, which charges one credit or unit if it writes. Returns whether its result was right. */
export type Call = (subject: string) => Promise<boolean>

export const opening = 1_000_000_000

export function openOn(pool: pg.Pool, schema: string): Hookledger {
  const products = {
    pro: { ids: { stripe: 'pro' }, entitlements: ['pro'], credits: { tokens: 1, images: 1 } },
    events: { ids: { stripe: 'events' }, meter: 'events' },
  }
  const sources = { stripe: stripe({ signingSecrets: ['whsec_bench_0123456789abcdef'] }) }
  return createHookledger({ database: pool, schema, sources, billing: { products } })
}

export function callsOn(pool: pg.Pool, schema: string): Record<string, Call> {
  const { billing } = openOn(pool, schema)
  const job = (subject: string): Parameters<typeof billing.spend>[0] => ({
    subject,
    credit: 'tokens',
    amount: 1,
    key: randomUUID(),
  })
  const prepared =
    (name: string, text: string) =>
    async (...values: string[]): Promise<boolean> =>
      (await pool.query({ name: `${schema}_${name}`, text, values })).rowCount === 1
  const charge = prepared(
    'charge',
    `with added as (insert into ${schema}.charges (subject, key, amount) values ($1, $2, 1) on conflict do nothing returning amount)
    update ${schema}.wallets set balance = balance - amount from added where subject = $1 and balance >= amount returning balance`,
  )
  const finish = prepared(
    'finish',
    `with done as (update ${schema}.charges set settled = 1 where subject = $1 and key = $2 and settled is null returning amount - settled as back)
    update ${schema}.wallets set balance = balance + back from done where subject = $1 returning balance`,
  )
  const count = prepared(
    'count',
    `with added as (insert into ${schema}.charges (subject, key, amount) values ($1, $2, 1) on conflict do nothing returning amount)
    update ${schema}.wallets set used = used + amount from added where subject = $1 returning used`,
  )
  return {
    report: async (subject) =>
      (await billing.report({ subject, meter: 'events', amount: 1, key: randomUUID() })).billable,
    sql_report: (subject) => count(subject, randomUUID()),
    spend: async (subject) => (await billing.spend(job(subject))).ok,
    async hold(subject) {
      const request = job(subject)
      return (await billing.reserve(request)).ok && (await billing.settle(request)).amount === 1
    },
    has: (subject) => billing.has(subject, 'pro'),
    access: async (subject) => (await billing.access(subject)).entitlements['pro'] === 1,
    history: async (subject) => (await billing.history({ subject })).entries.length === 50,
    rare_history: async (subject) =>
      (await billing.history({ subject, credit: 'images' })).entries.length === 50,
    sql_spend: (subject) => charge(subject, randomUUID()),
    async sql_hold(subject) {
      const key = randomUUID()
      return (await charge(subject, key)) && finish(subject, key)
    },
    sql_read: prepared('read', `select plan, balance from ${schema}.wallets where subject = $1`),
  }
}
