/** Configured sources as the engine sees them. `config/sources.ts` builds these. */
import type { Environment, SourceIdentity } from '../workflow/event.ts'
import type { Source } from './provider.ts'

/** A configured source, as far as the versions of its events are concerned. */
export interface VersionedSource {
  /** Under which its findings are kept: one for all of its accounts. */
  readonly text: string
  readonly environment: Environment
  readonly isThin: (eventType: string) => boolean
  /** Null where the body is of the expected version, or of none. Never throws. */
  readonly otherVersion: (
    body: Readonly<Record<string, unknown>>,
    type: string,
  ) => ReturnType<NonNullable<Source['otherVersion']>>
}

/** Reads a source row; names the configured source that it belongs to. */
export interface SourceLookup {
  identify(row: {
    readonly provider: string
    readonly account: string
    readonly environment: string
  }): KnownSource
}

/** What a source row is to the configuration. */
export interface KnownSource {
  readonly identity: SourceIdentity
  readonly accountAllowed: boolean
  readonly unusable?: Source['unusable']
  /** The key of the request that caused an event, where the provider says so. Never throws. */
  readonly requestKey?: ((body: Readonly<Record<string, unknown>>) => string | null) | undefined
}
