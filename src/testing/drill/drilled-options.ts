/**
 * A configuration as it is drilled: the user's workflows, handlers and limits on the drill's own database, provider and
 * destinations. Nothing of it can reach a real provider or a real destination.
 */
import type { HookledgerOptions, ResolvedConfig } from '../../library/config/options.ts'
import type { Destination, DestinationContract } from '../../engine/outbox/destination.ts'
import { http } from '../../engine/outbox/destinations/http.ts'
import type { Source } from '../../providers/shared/source/provider.ts'
import { standardWebhooks } from '../../providers/standard-webhooks.ts'
import { stripe } from '../../providers/stripe/stripe.ts'
import { simulatedSecret } from '../kit/simulate-seller.ts'
import { factsOfBody } from '../../engine/workflow/events/body-event.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import type { DrillConfig } from './drill-config.ts'
import type { DrillWorld } from './messages.ts'
import { drilledOrders } from './own-order.ts'
import {
  listsEvents,
  standInPayments,
  standInRecords,
  withAccounts,
} from './world/stand-in-records.ts'

/** The key of the simulated provider's API. */
const apiKey = 'sk_test_drill_0123456789'

/** Everything that waits, waits briefly: a drill measures recovery, and not the pauses that a shop may choose. */
const quickLimits = {
  firstRetryMs: 50,
  maxRetryMs: 400,
  requestTimeoutMs: 4000,
  statementTimeoutMs: 2500,
} as const
const quickContract = {
  callMs: 800,
  leaseMs: 1600,
  firstRetryMs: 50,
  maxRetryMs: 400,
  breakerFailures: 20,
  breakerMs: 200,
  maxAttempts: 200,
  ratePerSecond: null,
} as const
const quickGather = {
  callsPerSecond: 500,
  callsPerSecondPerAccount: 500,
  callMs: 800,
  leaseMs: 1800,
} as const
const quickReconcile = { everyMs: 300, lagMs: 1000, overlapMs: 600_000, callsPerSecond: 500 }

/** The options of the Hookledger that is drilled. */
export function drilledOptions(
  options: HookledgerOptions,
  config: ResolvedConfig,
  drill: DrillConfig,
  world: DrillWorld,
): HookledgerOptions {
  const { database, limits, findings, workflows } = options
  return {
    ...options,
    // a pool of the app's own was made from DATABASE_URL, and is asked where it leads before anything is done
    database: typeof database === 'object' ? database : world.databaseUrl,
    schema: config.schemaName,
    // a drill plays in the test environment, whatever the configuration is for
    environment: 'test',
    sources: Object.fromEntries(
      [...config.sources.values()].map(({ name, source }) => {
        const drilled = drilledSource(name, source, world)
        const isPlatform = options.orders?.accounts === true && source.payments !== undefined
        return [
          name,
          isPlatform ? withAccounts(drilled, `${world.providerUrl}/records/${name}`) : drilled,
        ]
      }),
    ),
    destinations: drilledDestinations(config, drill, world),
    // played in memory before: a process that starts need not do it again
    workflows: workflows?.map((each) => Object.freeze({ ...each, histories: undefined })),
    orders: options.orders && drilledOrders(options.orders),
    limits: { ...limits, ...quickLimits },
    // Nothing gets overdue within a drill, and a destination of its own would only be one more to configure.
    findings: findings && { ...findings, escalate: undefined },
    gather: { ...options.gather, ...quickGather },
    reconcile: quickReconcile,
    // Its faults are planted, and its report has their results.
    log: { debug() {}, info() {}, warn() {}, error() {} },
    console: undefined,
    notifications: undefined,
    traces: false,
  }
}

/** A source with the drill's secret and API. One that cannot sign is delivered to as Standard Webhooks. */
export function drilledSource(name: string, source: Source, world: DrillWorld): Source {
  const { provider, account, calls, billing, otherVersion } = source
  const apiBase = billing?.simulate ? `${world.providerUrl}/sellers/${name}` : world.providerUrl
  const standIn = [world.stripeSecret, simulatedSecret]
    .map((secret) => source.standIn?.({ secret, apiKey, apiBase }))
    .find((each) => each?.sign) ?? {
    ...standardWebhooks({ environment: 'test', account, signingSecrets: [simulatedSecret] }),
    provider,
    calls,
    billing,
  }
  const sales =
    source.payments?.saleOf && stripe({ signingSecrets: [world.stripeSecret], apiKey, apiBase })
  const served = `${world.providerUrl}/records/${name}`
  return {
    ...standIn,
    ...(source.forAccount && { provider }),
    ...(listsEvents(source) && { records: standInRecords(served) }),
    payments: standInPayments(source, served, sales?.payments),
    allowsAccount: (other) => source.allowsAccount(other),
    otherVersion,
    // A history holds single events, and their `id` and `type` name them as in memory.
    unpack: undefined,
    name(request) {
      const { eventId, eventType } = factsOfBody(Buffer.from(request.rawBody).toString())
      return [{ ...standIn.name(request)[0], eventId, eventType, environment: 'test' }]
    },
  }
}

/** Where operations of a destination go in a drill. */
export function destinationUrl(world: Pick<DrillWorld, 'destinationUrl'>, name: string): string {
  return `${world.destinationUrl}/${encodeURIComponent(name)}`
}

function drilledDestinations(
  config: ResolvedConfig,
  drill: DrillConfig,
  world: DrillWorld,
): Record<string, Destination> {
  const names = [...config.destinations.keys()]
  const urls = Object.fromEntries(names.map((name) => [name, destinationUrl(world, name)]))
  const own = drill.destinations?.(urls) ?? {}
  const unknown = Object.keys(own).find((name) => !names.includes(name))
  if (unknown !== undefined)
    throw new HookledgerError(
      'HKL_CONFIG_UNKNOWN_NAME',
      `drill.destinations defines "${unknown}", which the configuration does not have`,
    )
  return Object.fromEntries(
    [...config.destinations].map(([name, { contract }]) => [
      name,
      own[name] === undefined
        ? plainDestination(urls[name] ?? '', contract)
        : { ...own[name], contract: { ...own[name].contract, ...quickContract } },
    ]),
  )
}

/** A destination that takes the body as JSON under the contract of the one that it stands for. */
function plainDestination(url: string, contract: DestinationContract): Destination {
  const { idempotency, retentionMs, marginMs, concurrency, sequence } = contract
  return http({
    url,
    allow: [new URL(url).host],
    contract: {
      ...quickContract,
      concurrency,
      sequence,
      idempotency,
      ...(idempotency === 'key' && { retentionMs, marginMs }),
    },
  })
}
