/**
 * Builds a source from a signature scheme and a description of its events.
 *
 * A verification that cannot finish gets 503, and a signed body without an event type becomes a
 * dead letter. Each item of a batch is stored as its own event, and the response is 200 only when
 * all are stored.
 */
import { parseJsonText } from '../../../base/core/json-values.ts'
import type { Environment } from '../../../base/core/environment.ts'
import { withDeferredProblem } from './deferred-problem.ts'
import {
  bodyIdentity,
  dateOfSeconds,
  dateOfText,
  keepableName,
  unknownType,
} from './event-naming.ts'
import type { NamedEvent, RawRequest, Source, StandInOptions } from './provider.ts'
import {
  badSecret,
  givenMembers,
  requireSecrets,
  resolveSourceOptions,
  type SourceOptions,
} from './source-options.ts'

/** Options of every source in `hookledger/providers`. */
export interface SignedSourceOptions extends SourceOptions {
  /** The endpoint's secret; during a rotation, the old and the new. */
  readonly signingSecrets: readonly (string | undefined)[]
}

/** Options of a source that calls its provider's API. */
export interface ApiOptions {
  /** Needed for billing and reconciliation, but not for receiving. */
  readonly apiKey?: string | undefined
  /** Replaces the provider's API URL. It may have a path. */
  readonly apiBase?: string | undefined
  /**
   * The most API calls of each process. Default: the provider's limit.
   *
   * That is 240 on Paddle, 300 on Lemon Squeezy, and 500 on Polar or 100 in its sandbox. With several processes, divide
   * it among them. Each sends up to half of its share at once, spreads the rest evenly, and obeys `Retry-After`.
   */
  readonly callsPerMinute?: number | undefined
}

/** A verified delivery. */
export interface Delivery extends RawRequest {
  /** The value at a dotted path of the JSON body, or undefined. */
  readonly field: (path: string) => unknown
}

/** What a delivery says about its event. Values of the wrong type count as missing. */
export interface EventDescription {
  /** Use only what the signature covers. Default: the body's SHA-256. */
  readonly id?: unknown
  /** Without one, the event is stored as a dead letter. */
  readonly type: unknown
  /** ISO 8601 text or Unix seconds. */
  readonly time?: unknown
  readonly environment?: Environment | undefined
  readonly account?: unknown
}

/** The checked options that a signature scheme needs. */
export interface SigningSettings {
  readonly secrets: readonly [string, ...string[]]
  readonly toleranceSeconds: number
}

/** What a definition is built from. A drill passes its own secret and API here. */
export interface SourceSettings extends SigningSettings, ApiOptions {
  readonly environment: Environment | undefined
}

/** What differs between providers. */
export interface SourceDefinition
  extends Pick<Source, 'verify'>, Partial<Omit<Source, 'verify' | 'name' | 'provider'>> {
  describe(delivery: Delivery): EventDescription
}

/** Makes a source. A bad option does not throw here; it stops the start. */
export function defineSource<const Name extends string>(
  provider: Name,
  options: SignedSourceOptions & ApiOptions,
  define: (settings: SourceSettings) => SourceDefinition,
  billing?: Source['billing'],
): Source<Name> {
  const given = givenMembers(options)
  const standIn = ({ secret, ...api }: StandInOptions): Source => {
    const test = { signingSecrets: [secret], environment: 'test', callsPerMinute: 1e6 } as const
    const source = defineSource(
      provider,
      { ...options, ...test, ...api, records: undefined },
      define,
      billing,
    )
    // Only a simulator can serve the provider's lists.
    return billing?.simulate ? source : { ...source, records: undefined }
  }
  const make = (): Source<Name> => {
    const { account, environment, toleranceSeconds } = resolveSourceOptions(provider, options)
    const { apiKey, apiBase, callsPerMinute } = options
    const secrets = secretsOf(provider, options)
    const settings = { secrets, toleranceSeconds, environment, apiKey, apiBase, callsPerMinute }
    const { describe, apiIn, ...rest } = define(settings)
    return Object.freeze({
      provider,
      account,
      environment,
      allowsAccount: (other: string) => other === account,
      name: (request: RawRequest) => [nameEvent(request, describe)],
      unusable: unknownShape,
      billing,
      standIn,
      ...rest,
      ...given,
      ...(apiIn && { apiIn: (other: Environment) => ({ ...apiIn(other), ...given }) }),
    })
  }
  return withDeferredProblem(provider, make, { billing, standIn, ...given })
}

/** Why an event without a type cannot be processed. */
export function unknownShape(eventType: string): string | undefined {
  if (eventType !== unknownType) return undefined
  return "the signed delivery has no event type: check the sender's payload format and version"
}

/** Secrets that users choose may contain spaces, but one at either end is a copying mistake. */
function secretsOf(
  provider: string,
  { signingSecrets }: SignedSourceOptions,
): SigningSettings['secrets'] {
  if (!Array.isArray(signingSecrets))
    throw badSecret(provider, 'signingSecrets', 'must be an array')
  const joined = signingSecrets.map((each: unknown) =>
    typeof each === 'string' && each === each.trim() ? each.replaceAll(' ', '') : each,
  )
  requireSecrets(provider, 'signingSecrets', joined)
  return [...signingSecrets] as [string, ...string[]]
}

/** Names the event of a verified delivery. */
export function nameEvent(request: RawRequest, describe: SourceDefinition['describe']): NamedEvent {
  let body: unknown
  const { id, type, time, environment, account } = describe({
    headers: request.headers,
    rawBody: request.rawBody,
    field: (path) => fieldOf((body ??= parseJson(request.rawBody)), path),
  })
  const occurredAt = dateOfText(time) ?? dateOfSeconds(time)
  const providerAccount = keepableName(account)
  return {
    eventId: joinNames(':', id) ?? bodyIdentity(request.rawBody),
    eventType: keepableName(type) ?? unknownType,
    ...(occurredAt && { occurredAt }),
    ...(environment && { environment }),
    ...(providerAccount && { providerAccount }),
  }
}

const utf8 = new TextDecoder()

/** Undefined if the bytes are not JSON. */
export function parseJson(bytes: Uint8Array): unknown {
  return parseJsonText(utf8.decode(bytes))
}

/** The value at a dotted path, or undefined. */
export function fieldOf(value: unknown, path: string): unknown {
  return path
    .split('.')
    .reduce((outer, key) => (outer as Record<string, unknown> | null)?.[key], value)
}

/** Joins texts and exact integers. Undefined if any part is neither, so that two events never share a name. */
export function joinNames(separator: string, ...parts: readonly unknown[]): string | undefined {
  const names = parts.map((part) => keepableName(Number.isSafeInteger(part) ? String(part) : part))
  return names.includes(undefined) ? undefined : keepableName(names.join(separator))
}

/** Translates a provider's two words for its environments. */
export function environmentOf(
  value: unknown,
  live: unknown,
  test: unknown,
): Environment | undefined {
  return value === live ? 'live' : value === test ? 'test' : undefined
}
