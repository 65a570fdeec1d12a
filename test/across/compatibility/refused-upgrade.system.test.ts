// @module-tag isolated
/** A shop runs on release 0.12.0 with settings that are now refused. `doctor` lists them, and `migrate` waits. */
import { createStripeDouble, serveStripeDouble } from 'hookledger/testing'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { provokes } from '../../support/provokes.ts'
import { createTestDatabase } from '../../support/test-database.ts'
import { loadRelease } from '../lives/owner/release.ts'
import { secret } from './app.ts'

provokes('shadow mode compares no balances')

const signingSecrets = [secret]
const log = { debug() {}, info() {}, warn() {}, error() {} }

const timeless = (text) => text.replace(/new Date\('.*?'\)/, 'TIME')

let apiBase
beforeAll(async () => {
  const stripe = createStripeDouble({ signingSecret: secret, apiKey: 'sk_live_a', livemode: true })
  const served = await serveStripeDouble(stripe)
  apiBase = served.url
  return served.close
})

async function openDatabase() {
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const pool = database.pool()
  const common = { database: pool, log, reconcile: false, limits: { partitionsAheadDays: 7 } }
  const create = (release, optionsOf) =>
    release.createHookledger({ ...common, ...optionsOf(release) })
  const run = async (optionsOf, line, version?) => {
    const release = await loadRelease(version)
    return release.run(create(release, optionsOf), line)
  }
  async function deploy(optionsOf, version?) {
    expect(await run(optionsOf, 'migrate', version)).toMatchObject({ code: 0 })
    const app = create(await loadRelease(version), optionsOf)
    await app.runOnce({ budgetMs: 60_000, checks: false }).finally(() => app.stop())
  }
  /** `fixes` has a part of each message, in their order. */
  async function expectRefusals(optionsOf, fixes) {
    const { refused } = JSON.parse((await run(optionsOf, 'doctor --json')).stdout)
    expect(refused).toEqual(fixes.map((fix) => expect.stringContaining(fix)))
    const [doctor, migrate] = [await run(optionsOf, 'doctor'), await run(optionsOf, 'migrate')]
    expect([doctor.code, migrate.code]).toEqual([3, 2])
    for (const printed of [doctor.stdout, migrate.stderr])
      for (const message of refused) expect(timeless(printed)).toContain(timeless(message))
    const { stdout } = await run(optionsOf, 'migrate --dry-run --json')
    expect(JSON.parse(stdout).version).toBe(102)
  }
  return { deploy, expectRefusals }
}

/** Each fix is the one that the changelog gives. */
const shop = (isFixed) => (api) => {
  const fixed = (options) => isFixed && options
  const describe = ({ field }) => ({ type: field('type') ?? field('event') })
  const license = api
    .defineWorkflow('license', {
      sources: ['stripe'],
      opens: 'event',
      initial: 'pending',
      states: { pending: {}, paid: {} },
      transitions: { pending: ['paid'] },
      effects: {},
      ...fixed({ accepts: () => true }),
    })
    .on('checkout.session.completed', { order: () => api.notOurs(), decide: () => api.skip('no') })
  return {
    environment: 'live',
    sources: {
      stripe: api.stripe({ signingSecrets, apiKey: 'sk_live_a', apiBase }),
      paypal: api.paypal({
        signingSecrets: ['WH1234567890ABCDE'],
        apiKey: 'client:secret',
        apiBase,
        ...fixed({ merchantId: 'MERCHANT12345' }),
      }),
      acme: api.hmac({ signingSecrets, header: 'x-signature', ...fixed({ describe }) }),
    },
    handlers: [api.handle('stripe', isFixed ? 'invoice.paid' : 'invoice.payed', () => {})],
    workflows: [license],
    destinations: {
      mail: api.http({
        url: 'https://mail.example/',
        ...fixed({ contract: { idempotency: 'key' } }),
      }),
    },
    orders: {
      app: 'shop',
      createsFrom: isFixed ? new Date('2020-01-01') : new Date(new Date().setMilliseconds(1)),
      creates: () => false,
      fulfill: async () => {},
    },
    billing: { products: { pack: { ids: { stripe: 'price_pack' }, credits: { tokens: 500 } } } },
    shadow: isFixed ? [] : ['billing-stripe-sale'],
  }
}

it('lists every unsafe option uncut, and upgrades after their fixes', async () => {
  const { deploy, expectRefusals } = await openDatabase()
  await deploy(shop(false), '0.12.0')
  await expectRefusals(shop(false), [
    'merchantId',
    'describe',
    'write "invoice.paid"',
    'accepts: () => true',
    "idempotency: 'none' }",
    'write the fixed time',
    'billing import --rows',
  ])
  await deploy(shop(true))
})

it('refuses a preview in production’s database, and a test schema with a live key', async () => {
  const { deploy, expectRefusals } = await openDatabase()
  const app = (options) => (api) => ({
    sources: { stripe: api.stripe({ signingSecrets, apiKey: 'sk_live_a', apiBase }) },
    ...options,
  })
  await deploy(app({ environment: 'live' }), '0.12.0')
  await deploy(app({ schema: 'preview', environment: 'test' }), '0.12.0')
  await expectRefusals(app({ schema: 'preview' }), ['holds the test environment'])
  const preview = { schema: 'preview', environment: 'test' }
  await expectRefusals(app(preview), ["acceptLiveDatabase: 'your reason'"])
  await deploy(app({ environment: 'live' }))
  await deploy(app({ ...preview, acceptLiveDatabase: 'it has tables of its own' }))
})

it('refuses a live source whose key is empty', async () => {
  const { deploy, expectRefusals } = await openDatabase()
  const app = (options) => (api) => ({
    environment: 'live',
    sources: { stripe: api.stripe({ signingSecrets, apiBase, ...options }) },
  })
  await deploy(app({ apiKey: undefined }), '0.12.0')
  await expectRefusals(app({ apiKey: undefined }), ['set its environment variable'])
  await deploy(app({}))
})
