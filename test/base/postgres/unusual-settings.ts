/** Sells, renews, refunds and spends in a database whose every format and default is unusual. */
import { defineWorkflow } from 'hookledger'
import pg from 'pg'
import { expect, onTestFinished } from 'vitest'
import { serveStripeDouble } from '../../../src/testing/simulators/stripe/serve.ts'
import { diagnose } from '../../../src/base/postgres/schema/doctor.ts'
import { migrate } from '../../../src/base/postgres/schema/migrate.ts'
import { createDatabase } from '../../../src/base/postgres/connection/pool.ts'
import { Store } from '../../billing/store.ts'

const settings = {
  DateStyle: 'SQL, DMY',
  IntervalStyle: 'sql_standard',
  TimeZone: 'Pacific/Chatham',
  default_transaction_isolation: 'serializable',
  search_path: 'decoy',
  standard_conforming_strings: 'off',
  bytea_output: 'escape',
}

/** The statements that apply the settings to new connections, beside tables with Hookledger's names. */
export const unusualSql = (database) => [
  'create schema decoy; create table decoy.orders (); create table decoy.credit_lots ()',
  ...Object.entries(settings).map(
    ([name, value]) => `alter database ${database} set ${name} = '${value}'`,
  ),
]

const manual = defineWorkflow('manual', {
  sources: ['stripe'],
  initial: 'open',
  states: { open: {} },
  transitions: {},
  effects: {},
})

/** `pool` is Hookledger's. The app's transactions use a client of their own to `url`. */
export async function runUnderUnusualSettings(pool, url) {
  const db = createDatabase(pool, 'hookledger')
  await migrate(db, { environment: 'test', partitionsAheadDays: 3 })
  const rows = (text) =>
    db.transaction((tx) => tx.query({ text }), { setup: 'set local search_path = hookledger' })
  await rows(`update installation set created_at = now() - interval '2 hours'`)
  const store = new Store({ pool, db, rows })
  const served = await serveStripeDouble(store.stripe)
  onTestFinished(() => served.close())
  store.url = served.url
  await store.deploy({ workflows: [manual], source: { connect: false } })
  await rows(`update workflow_versions set first_registered_at = now() - interval '1 hour'`)

  const { paymentIntent } = store.buy('lifetime')
  const { id } = store.subscribe('solo')
  const events = store.take()
  await Promise.all([1, 2, 3].map(() => store.receive(events)))
  expect(await store.settled()).toEqual({ pro: 1, tokens: 1000 })
  store.stripe.renewSubscription(id, { early: true })
  store.stripe.refund({ paymentIntent })
  store.buy('pack')
  // The pack's webhooks are lost.
  await store.deliver(store.take(/^(?!checkout|payment_intent)/))
  await store.reconcile()
  expect(await store.holdings()).toEqual({ pro: 1, tokens: 2500 })

  const spend = { subject: 'ada', credit: 'tokens', amount: 10 }
  const spends = Array.from({ length: 20 }, (_, n) =>
    store.billing.spend({ ...spend, key: `${n}` }),
  )
  expect((await Promise.all(spends)).filter(({ ok }) => ok)).toHaveLength(20)
  await useAppTransaction(store, url, spend)
  await repeatReads(store)

  expect(await store.findings()).toEqual([])
  expect(await store.failedChecks()).toEqual([])
  expect((await diagnose(db)).map(({ message }) => message.split(':')[0])).toEqual(
    expect.arrayContaining([
      'DateStyle is SQL, DMY',
      'default_transaction_isolation is serializable',
    ]),
  )
  await store.hookledger.stop()
}

/** A read is prepared at its third use, and keeps its plan five uses later. Neither may change its result. */
async function repeatReads({ hookledger, billing }) {
  const read = (subject) =>
    Promise.all([
      hookledger.entitlements(subject),
      billing.account(subject),
      billing.overview(subject),
      billing.history({ subject }),
    ])
  const readBoth = () => Promise.all(['ada', 'bob'].map(read))
  const first = await readBoth()
  expect(first[0]).not.toEqual(first[1])
  for (let n = 0; n < 20; n++) expect(await readBoth()).toEqual(first)
}

async function useAppTransaction({ hookledger, billing }, url, spend) {
  const client = new pg.Client({ connectionString: url })
  await client.connect()
  const timeTypes = [1082, 1114, 1184, 1186]
  const tx = {
    async query(text, values) {
      const result = await client.query(text, values)
      // The app's driver cannot parse these under its own settings.
      expect(result.fields.filter(({ dataTypeID }) => timeTypes.includes(dataTypeID))).toEqual([])
      return result
    },
  }
  // Read with day and month swapped, this would be 2 March.
  const until = new Date('2099-02-03T04:05:06Z')
  const audited = { reason: 'test', actor: 'test' }
  try {
    await client.query('begin')
    await billing.spend({ ...spend, key: 'own', tx })
    await billing.grantCredits({
      ...spend,
      ...audited,
      key: 'gift',
      amount: 5,
      expiresAt: until,
      tx,
    })
    await hookledger.openOrder(tx, { id: 'order-1', workflow: 'manual', subject: 'ada' })
    const grant = { id: 'g', subject: 'bob', entitlements: ['beta'], until, ...audited }
    await hookledger.grant(tx, grant)
    await hookledger.grant(tx, grant)
    await hookledger.linkCustomer(tx, {
      source: 'stripe',
      customer: 'cus_1',
      subject: 'bob',
      ...audited,
    })
    expect((await client.query('show DateStyle')).rows).toEqual([{ DateStyle: 'SQL, DMY' }])
    await client.query('commit')
  } finally {
    await client.end()
  }
  expect(await billing.balance('ada', 'tokens')).toBe(2295)
  expect(await hookledger.entitlements('bob')).toMatchObject([{ validUntil: until }])
}
