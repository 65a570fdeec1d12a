/** Every case in ../shared/cases, cases-credits and cases-4/stripe, over HTTP, on each target that it names, with variations. */
import {
  defineWorkflow,
  handle,
  standardWebhooks,
  stripe,
  stripeSubscription,
  type HookledgerOptions,
} from 'hookledger'
import { expect, onTestFinished, test } from 'vitest'
import { hookledger as readme } from '../../../examples/catalogue/hookledger.config.ts'
import { subscription } from '../../../examples/saas/plans.ts'
import { hookledger as shop, setup } from '../../../examples/demo/hookledger.config.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { createNodeHandler } from '../../../src/web/webhooks/node.ts'
import { useReusedBench } from '../../support/reused-database.ts'
import { shopOptions } from '../../support/shop.ts'
import { listen, startCaseStripe } from './case-stripe.ts'
import { playCase, readCases, signingSecret, type Case } from './play-case.ts'
import { variations } from './variations.ts'

const orgOf = ({ metadata }: { metadata: Record<string, string | undefined> }) =>
  metadata['org'] && `org:${metadata['org']}`

const targets: Record<string, (settings: NonNullable<Case['settings']>) => object> = {
  catalogue: ({ billing }) => ({ billing }),
  purchase: () => partsOf(readme).options,
  billing: (settings) => ({
    billing: {
      products: {
        pro: { ids: { stripe: 'pro_monthly' }, entitlements: ['pro'] },
        team: { ids: { stripe: 'team_monthly' }, entitlements: ['team'] },
      },
      subject: orgOf,
      ...settings.subscription,
    },
  }),
  subscription: (settings) => {
    const plans = settings.subscription
      ? stripeSubscription({
          plans: { pro_monthly: 'pro' },
          grace: { days: 3 },
          subject: (input) => orgOf(input.subscription),
          ...settings.subscription,
        })
      : subscription
    return {
      workflows: [
        defineWorkflow('plans', {
          sources: ['stripe'],
          opens: 'event',
          ...plans.workflow,
          effects: {},
        }).mirror(plans.types, plans.mirror),
      ],
    }
  },
  shop: () => ({ ...partsOf(shop).options, destinations: shopOptions.destinations }),
  sender: () => ({ handlers: [handle('sender', 'order.paid', async () => {})] }),
}

const cases = [...readCases(), ...readCases('cases-credits'), ...readCases('cases-4/stripe')]
const runs = cases.flatMap((each) => {
  const { name, on } = each
  return [...on, ...(on.includes('subscription') ? ['billing'] : [])].flatMap((target) =>
    Object.entries(variations)
      .slice(0, target === 'sender' ? 1 : undefined)
      .filter(([, { fits }]) => fits?.(each, target) ?? true)
      .map(([variation]) => [name, target, variation, each] as const),
  )
})

/** Declares a test for each case and target, in the variations whose names `isChosen` accepts. */
export function playCases(isChosen: (variation: string) => boolean): void {
  const createBench = useReusedBench()
  const chosen = runs.filter(([, , variation]) => isChosen(variation))
  test('finds the cases', () => {
    expect(cases.length).toBeGreaterThanOrEqual(39)
    expect(chosen.length).toBeGreaterThanOrEqual(cases.length)
  })
  test.each(chosen)('%s on %s, %s', (_, ...run) => play(createBench, ...run))
}

async function play(createBench, target: string, variation: string, each: Case) {
  const { settings = {} } = each
  const { secrets = [], ...senderOptions } = settings.source ?? {}
  await using api = await startCaseStripe()
  const source = target === 'sender' ? 'sender' : 'stripe'
  const sources: HookledgerOptions['sources'] = {
    [source]:
      target === 'sender'
        ? standardWebhooks({ signingSecrets: secrets, ...senderOptions })
        : stripe({
            signingSecrets: [signingSecret],
            apiKey: 'sk_test_cases',
            apiBase: api.url,
            ...settings.source,
          }),
  }
  const bench = await createBench({
    ...targets[target]!(settings),
    sources,
    reconcile: { callsPerSecond: 500 },
    gather: { callsPerSecond: 500, callsPerSecondPerAccount: 500 },
  })
  onTestFinished(() => bench.close())
  const { hookledger, pool } = bench
  if (target === 'shop') await setup(pool)
  // Unlike a start, this does not play the shop's histories again for each case.
  await partsOf(hookledger).registration.ensure()
  await bench.rows(`update installation set created_at = now() - interval '1 hour';
    update workflow_versions set first_registered_at = now() - interval '1 hour'`)
  const receive = createNodeHandler({ ...hookledger, source })
  await using server = await listen((request, response) => void receive(request, response))
  await playCase(
    each,
    {
      webhookUrl: server.url,
      pool,
      stripe: api,
      settle: () => hookledger.runOnce({ budgetMs: 60_000, checks: false }),
      reconcile: async () =>
        (await partsOf(hookledger).reconciler({ decides: true })).run({
          how: 'manual',
          actor: 'test',
        }),
      spend: (request) => hookledger.billing.spend(request),
      link: (link) =>
        hookledger.linkCustomer(pool, { ...link, source, reason: 'test', actor: 'test' }),
    },
    variations[variation],
  )
}
