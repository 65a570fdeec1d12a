/**
 * Configured sources as the other parts see them: for receiving, and for knowing which of them a
 * stored event belongs to. Receiver, worker and every later door use this one rule.
 */
import type { SourceLookup, VersionedSource } from '../providers/known-source.ts'
import { eventPriority } from '../billing/rules/event-priority.ts'
import type { InboxSource, RawRequest } from '../inbox/source.ts'
import type { Environment } from '../workflow/event.ts'
import type { Source } from '../providers/provider.ts'
import { HookledgerError } from '../core/errors.ts'
import { parseJson } from '../providers/define-source.ts'
import { hasBilling, lookedForTypes } from '../workflow/registry.ts'
import type { Registry } from '../workflow/registry.ts'
import { isBilling, isBuiltIn } from '../workflow/workflow.ts'
import { readUnadmitted, unadmittedAccount } from '../workflow/unadmitted.ts'

/** A configured source with everything decided. */
export interface ConfiguredSource {
  readonly name: string
  readonly source: Source
  readonly account: string
  readonly environment: Environment
}

/** The sources as the receiver takes them. With billing in the registry, events get a priority. */
export function inboxSources(
  sources: ReadonlyMap<string, ConfiguredSource>,
  registry?: Registry,
): ReadonlyMap<string, InboxSource> {
  return new Map(
    [...sources].map(([name, { source, account, environment }]) => [
      name,
      {
        provider: source.provider,
        account,
        environment,
        verify: (delivery, nowMs) => source.verify(delivery, nowMs),
        name: (delivery) => source.name(delivery),
        accountFor: accountGuard(sources, name),
        forAccount: source.forAccount && merchantSources(source, environment),
        prepare: source.prepare,
        unpack: source.unpack,
        reply: source.reply,
        invalidSignatureStatus: source.invalidSignatureStatus,
        priorityOf:
          registry !== undefined && hasBilling(registry)
            ? (type, body) =>
                eventPriority(source.billing, registry.candidates(name, type), type, () =>
                  parseJson(body),
                )
            : undefined,
      },
    ]),
  )
}

/** A merchant can sign any body, so its events belong to the account in the route, whatever they say. */
function merchantSources(
  { provider, forAccount }: Source,
  environment: Environment,
): InboxSource['forAccount'] {
  return async (account = '', age) => {
    const own = await forAccount?.(account, age)
    if (own == null) return null
    return {
      provider,
      account,
      environment,
      verify: (delivery, nowMs) => own.verify(delivery, nowMs),
      name: (delivery) => own.name(delivery),
      accountFor: () => account,
      prepare: own.prepare,
      unpack: own.unpack,
      reply: own.reply,
    }
  }
}

/**
 * Keeps one source from speaking for another. With its own secret, the owner of source B can sign a body that
 * names A's account. So the named account counts only if a source that allows it also accepts the signature.
 * That is usually the receiving source, but an organization's endpoint has one secret for several sources.
 * A provider with a single source needs no guard.
 */
function accountGuard(
  sources: ReadonlyMap<string, ConfiguredSource>,
  name: string,
): InboxSource['accountFor'] {
  const receiving = sources.get(name)
  const peers = [...sources.values()].filter(
    ({ source }) => source.provider === receiving?.source.provider,
  )
  if (peers.length < 2) return undefined
  return (account, signed, nowMs) => {
    // Without the `account` option, a source's account is its name, which no provider would send.
    const named = peers.find((each) => each.account === account && !each.source.account)
    const admitting = named ? [named] : peers.filter(({ source }) => source.allowsAccount(account))
    const isAdmitted = admitting.some((each) => each === receiving || verifies(each, signed, nowMs))
    return isAdmitted ? account : unadmittedAccount({ account, source: name })
  }
}

function verifies({ source }: ConfiguredSource, signed: RawRequest, nowMs: number): boolean {
  try {
    return source.verify(signed, nowMs).ok
  } catch {
    return false
  }
}

/** No configuration lists this account, so a source that allows it allows every account. */
export const anyAccount = 'acct_anybody'

/**
 * An earlier source that allows every account of the provider, if this one does too. An event is stored without
 * the source that received it, so the earlier one gets the events of both.
 */
export function overlappingSource(
  sources: ReadonlyMap<string, ConfiguredSource>,
  name: string,
): string | undefined {
  const provider = sources.get(name)?.source.provider
  const open = [...sources.values()]
    .filter(({ source }) => source.provider === provider && source.allowsAccount(anyAccount))
    .map((each) => each.name)
  return open.indexOf(name) > 0 ? open[0] : undefined
}

/** What each source expects of its events. */
export function versionedSources(
  sources: ReadonlyMap<string, ConfiguredSource>,
  registry: Registry,
): ReadonlyMap<string, VersionedSource> {
  return new Map(
    [...sources].map(([name, { source, account, environment }]) => {
      const { isThin = () => false } = source
      const otherVersion: VersionedSource['otherVersion'] = (body, type) => {
        const readers = registry.candidates(name, type)
        const isBillingOnly =
          readers?.plain === null && readers.workflows.every(({ workflow }) => isBuiltIn(workflow))
        return source.otherVersion?.(body, isBillingOnly) ?? null
      }
      const text = `${source.provider}:${account}:${environment}`
      return [name, { text, environment, otherVersion, isThin }]
    }),
  )
}

/**
 * Finds the configured source of a stored event: the one whose account it is, else one of the same
 * provider and environment that admits the account (Connect), else the only one of that provider,
 * which does not allow it.
 */
export function sourceLookup(sources: ReadonlyMap<string, ConfiguredSource>): SourceLookup {
  const all = [...sources.values()]
  return {
    identify({ provider, account, environment }) {
      const candidates = all.filter((each) => each.source.provider === provider)
      const unadmitted = readUnadmitted(account)
      const own = candidates.find((each) => each.account === account)
      const admitting = candidates.find((each) => !unadmitted && each.source.allowsAccount(account))
      const found = unadmitted
        ? candidates.find((each) => each.name === unadmitted.source)
        : (own ?? admitting ?? candidates[0])
      return {
        identity: Object.freeze({
          name: found?.name ?? null,
          provider,
          account,
          environment: environment as Environment,
        }),
        accountAllowed: own !== undefined || admitting !== undefined,
        requestKey: found?.source.requestKey,
        unusable: found?.source.unusable,
      }
    },
  }
}

/**
 * Start refuses a workflow that looks at Stripe without a key. The `fetch` of other sources may need no API.
 *
 * @throws HookledgerError HKL_GATHER_NO_API, one line that names workflow and source
 */
export function requireApis(
  registry: Registry,
  sources: ReadonlyMap<string, ConfiguredSource>,
): void {
  for (const workflow of registry.workflows.values()) {
    const types = lookedForTypes(new Map([[workflow.name, workflow]]))
    if (types.length === 0) continue
    for (const name of workflow.sources) {
      const configured = sources.get(name)
      const { calls, problem } = configured?.source ?? {}
      if (isBilling(workflow) && calls === undefined)
        throw (
          problem ??
          new HookledgerError(
            'HKL_GATHER_NO_API',
            `billing needs the API of source "${name}": set its apiKey`,
          )
        )
      if (configured?.source.provider !== 'stripe' || configured.source.calls !== undefined)
        continue
      throw new HookledgerError(
        'HKL_GATHER_NO_API',
        `workflow "${workflow.name}" fetches from the source "${name}", which has no API key: set its apiKey to a secret or restricted key`,
      )
    }
  }
}
