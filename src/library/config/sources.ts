/** Configured sources as the receiver takes them, and the accounts for which each may speak. */
import type { ConfiguredSource } from '../../providers/shared/source/configured-source.ts'
import { priority } from '../../base/core/priority.ts'
import { sequencesOf, urgentTypes } from '../../engine/workflow/define/urgent-types.ts'
import { eventPriority, priorityOfKind } from '../../billing/rules/event-priority.ts'
import { tagKey } from '../../orders/rules/options/options.ts'
import { invalid } from '../../base/core/config-problem.ts'
import type { InboxSource, RawRequest } from '../../engine/inbox/source.ts'
import type { Environment } from '../../base/core/environment.ts'
import type { Source } from '../../providers/shared/source/provider.ts'
import { parseJson } from '../../providers/shared/source/define-source.ts'
import { hasBilling, type Registry } from '../../engine/workflow/define/registry.ts'
import { unadmittedAccount } from '../../engine/workflow/events/unadmitted.ts'

/** Checks the option `sources`, and gives each source its account and environment. */
export function configuredSources(
  option: Readonly<Record<string, Source>>,
  environment: Environment,
  hasOrders: boolean = false,
): Map<string, ConfiguredSource> {
  if (typeof option !== 'object' || option === null)
    throw invalid('sources must be an object: name → source')
  const sources = new Map<string, ConfiguredSource>()
  for (const [name, given] of Object.entries(option)) {
    if (!/^[a-z0-9][a-z0-9_-]{0,62}$/.test(name)) {
      throw invalid(
        `source "${name.slice(0, 80)}": a name must be lower-case letters, digits, - or _, at most 63`,
      )
    }
    if (typeof given?.verify !== 'function')
      throw invalid(`source "${name}" is not a source: use stripe(…) or standardWebhooks(…)`)
    if (name === 'hookledger') throw invalid('the source name "hookledger" is reserved')
    const { apiIn, configure } = given
    const source =
      configure?.(name, environment, { hasOrders }) ??
      (apiIn && environment === 'live' ? { ...given, ...apiIn(environment) } : given)
    sources.set(name, { name, source, account: source.account ?? name, environment })
  }
  return sources
}

/** The sources as the receiver takes them. Events get a priority with billing, or with `orders` beside other events. */
export function inboxSources(
  sources: ReadonlyMap<string, ConfiguredSource>,
  registry: Registry,
): ReadonlyMap<string, InboxSource> {
  const [withBilling, isUrgent] = [hasBilling(registry), urgentTypes(registry)]
  if (!withBilling && isUrgent === undefined) return verifyingSources(sources)
  return verifyingSources(sources, (name, { billing }) => (type, rawBody) => {
    const readers = registry.candidates(name, type)
    const body = (): unknown => parseJson(rawBody)
    if (readers === null || !isUrgent?.(name, type))
      return withBilling ? eventPriority(billing, readers, type, body) : undefined
    if (!withBilling || billing === undefined || sequencesOf(readers).length > 0)
      return priority.access
    // `orders` also reads the invoice and the payment of each renewal, and a burst of those must not delay new
    // subscribers. A payment does not say what it is for, so only an order's tag makes it urgent.
    const ofKind = priorityOfKind(billing, type, body)
    const isTagged = ofKind === priority.change && Buffer.from(rawBody).includes(tagKey)
    return ofKind === priority.access || isTagged ? priority.access : priority.change
  })
}

/** The sources as `verifyRequest` takes them. */
export function verifyingSources(
  sources: ReadonlyMap<string, ConfiguredSource>,
  priorityIn?: (name: string, source: Source) => InboxSource['priorityOf'],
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
        hasCopies: source.records?.changesOf !== undefined,
        reply: source.reply,
        invalidSignatureStatus: source.invalidSignatureStatus,
        priorityOf: priorityIn?.(name, source),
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
      hasCopies: own.records?.changesOf !== undefined,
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
