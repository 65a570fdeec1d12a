/** A simulated Stripe and deployments of the example apps, over one database per test file. */
import type Stripe from 'stripe'
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest'
import { createHookledger, stripe, type HookledgerOptions } from 'hookledger'
import { setup } from '../../examples/saas/credits.ts'
import { saas } from '../../examples/saas/saas.ts'
import { license } from '../../examples/shop/license.ts'
import { partsOf } from '../../src/hookledger.ts'
import type { StripeOptions } from '../../src/providers/stripe/stripe.ts'
import type { RunOptions } from '../../src/recovery/reconciliation/report.ts'
import { signStripe } from '../../src/testing/simulators/sign.ts'
import { serveStripeDouble } from '../../src/testing/simulators/stripe/serve.ts'
import {
  createStripeDouble,
  type StripeDoubleOptions,
} from '../../src/testing/simulators/stripe/stripe-double.ts'
import { createBench, type Bench } from './hookledger-database.ts'
import { emptyTables } from './probe.ts'
import { shopOptions, shopSecret } from './shop.ts'

/** Registers the database hooks, and returns the function that starts a test's scene. */
export function useStripeScene() {
  let bench: Bench
  beforeAll(async () => {
    bench = await createBench(shopOptions)
    await setup(bench.pool)
    await bench.rows(`update installation set created_at = now() - interval '4 days'`)
  })
  afterAll(() => bench.close())
  return (options: Partial<StripeDoubleOptions> = {}) => openScene(bench, options)
}

async function openScene({ pool, rows }: Bench, options: Partial<StripeDoubleOptions>) {
  await emptyTables(pool)
  await rows('delete from saas.credit_entries')
  await rows('delete from workflow_versions')
  const clock = { ms: Date.now() - 1_800_000 }
  const double = createStripeDouble({
    signingSecret: shopSecret,
    account: 'acct_ours',
    clock: () => clock.ms,
    ...options,
  })
  const served = await serveStripeDouble(double)
  onTestFinished(() => served.close())
  return {
    double,
    clock,
    pool,
    rows,
    deploy: (source: Partial<StripeOptions> = {}, more: Partial<HookledgerOptions> = {}) =>
      deploy({ apiBase: served.url, ...source }, { database: pool, ...more }),
    findings: () =>
      rows<{ kind: string; evidence: Record<string, string> }>(
        `select kind, evidence from findings where state = 'open' order by kind`,
      ),
    /** Buys a license for `email:NAME@example.com`; the result is the payment intent. */
    buy: (name: string) =>
      double.hold(() => {
        const { id } = double.createSession({ clientReferenceId: name })
        return double.completeSession(id, { email: `${name}@example.com` }).payment_intent as string
      }),
    /** Subscribes `org:1` to `pro` for 20 USD. */
    subscribe: () =>
      double.hold(() => {
        const price = double.createPrice({
          unitAmount: 2000,
          interval: 'month',
          lookupKey: 'pro_monthly',
        }).id
        const customer = double.createCustomer({ email: 'org@example.com' }).id
        return double.createSubscription({ customer, price, metadata: { org: '1' } })
      }),
  }
}

async function deploy(source: Partial<StripeOptions>, options: Partial<HookledgerOptions>) {
  const hookledger = createHookledger({
    environment: 'test',
    sources: {
      stripe: stripe({ signingSecrets: [shopSecret], apiKey: 'sk_test_ours', ...source }),
    },
    destinations: shopOptions.destinations,
    // Other tests play the histories, which would slow down every start.
    workflows: [license, saas].map((workflow) => ({ ...workflow, histories: undefined })),
    reconcile: { callsPerSecond: 10_000 },
    gather: { callsPerSecond: 10_000, callsPerSecondPerAccount: 10_000, firstRetryMs: 300_000 },
    ...options,
  })
  onTestFinished(async () => void (await hookledger.stop()))
  const parts = partsOf(hookledger)
  const { warnings } = await parts.register()
  const reconciler = await parts.reconciler({ decides: true })
  const work = async () => {
    while ((await hookledger.runOnce({ budgetMs: 60_000, checks: false })).events > 0);
  }
  return {
    warnings,
    reconciler,
    async deliver(events: readonly (Stripe.Event | object)[]) {
      for (const event of events) {
        const rawBody = Buffer.from(JSON.stringify(event))
        const headers = signStripe(rawBody, shopSecret)
        expect((await hookledger.ingest({ source: 'stripe', headers, rawBody })).status).toBe(200)
      }
      await work()
    },
    async reconcile(more: Partial<RunOptions> = {}) {
      const { runs } = await reconciler.run({ how: 'manual', actor: 'test', ...more })
      await work()
      return runs[0]!
    },
    access: async (subject: string) =>
      (await hookledger.entitlements(subject)).map(({ entitlement }) => entitlement),
  }
}
