/** Wires the gatherer to the findings of the ledger, the sources' APIs, and the inbox's reading. */
import type { Limits } from '../../core/limits.ts'
import type { Signals } from '../../core/signals.ts'
import { closedPart, findingId, findingsPart, type FindingPolicy } from '../../ledger/findings.ts'
import type { Database } from '../../postgres/executor.ts'
import type { WritePart } from '../../postgres/write-parts.ts'
import type { Source } from '../../providers/provider.ts'
import { finding } from '../../workflow/finding-kinds.ts'
import type { GatherSettings } from '../../workflow/gathering.ts'
import { lookedForTypes, type Registry } from '../../workflow/registry.ts'
import type { FetchTarget } from '../shared/fetch-targets.ts'
import type { EventReading } from '../shared/stored-events.ts'
import type { FetchFindings, GatherContext } from './context.ts'

/** What the gatherer of one configuration is made of. */
export interface GathererParts {
  readonly db: Database
  readonly installationId: string
  readonly registry: Registry
  readonly sources: ReadonlyMap<string, { readonly source: Source }>
  readonly reading: EventReading
  readonly settings: GatherSettings
  readonly policy: FindingPolicy
  readonly limits: Limits
  readonly signals: Signals
}

/** The source that findings about requests name. */
const source = 'gather'

/** A finding's id is derived from its target, so each target has at most one. */
function fetchFindings({ db, installationId, policy }: GathererParts): FetchFindings {
  return {
    parts(opened, answered) {
      const found = opened.map((each) => ({
        draft: finding('fetch_overdue', about(each.about), {
          order: each.about.orderId,
          about: `${each.about.kind} ${each.about.objectId}`,
          account: each.source.account,
          attempts: each.attempts,
          waiting_since: each.waitingSince,
          error: each.error,
        }),
        source,
        orderId: each.about.orderId,
        eventKey: null,
      }))
      return [
        findingsPart(db.schema, installationId, policy, found),
        endedFindings(db, installationId, answered, 'the fetch succeeded'),
      ].filter((part): part is WritePart => part !== null)
    },
  }
}

function about({ orderId, sourceId, kind, objectId }: FetchTarget): string {
  return `fetch:${sourceId}:${kind}:${objectId}:${orderId}`
}

function endedFindings(
  db: Database,
  installationId: string,
  looked: readonly FetchTarget[],
  because: string,
): WritePart | null {
  const ids = looked.map((each) => findingId(installationId, 'fetch_overdue', source, about(each)))
  return closedPart(db.schema, ids, because)
}

/** Closes the findings about fetches that are no longer needed. */
export function unaskedFindings(
  db: Database,
  installationId: string,
): (looked: readonly FetchTarget[]) => readonly WritePart[] {
  return (looked) => {
    const part = endedFindings(db, installationId, looked, 'the fetch is no longer needed')
    return part === null ? [] : [part]
  }
}

/** What a gatherer of this process works with. */
export function gatherContextOf(parts: GathererParts): GatherContext {
  const { db, registry, sources, reading, settings, limits, signals } = parts
  return {
    db,
    workflows: registry.workflows,
    reading,
    apiOf: (name) => sources.get(name)?.source.calls,
    settings,
    findings: fetchFindings(parts),
    signals,
    answerBytes: limits.bodyBytes,
    lockTimeoutMs: limits.lockTimeoutMs,
    random: Math.random,
  }
}

/** Whether any workflow mirrors or gathers: only then is there anything for a gatherer to do. */
export function asksProviders(registry: Registry): boolean {
  return lookedForTypes(registry.workflows).length > 0
}
