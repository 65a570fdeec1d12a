/**
 * Set-up mistakes that events reveal: another API release, thin payloads, and live events on a test schema.
 * A process reports each once an hour, so that the end of a dismissal can tell whether it still occurs.
 */
import { hourMs } from '../../../base/core/durations.ts'
import type { FoundDiscrepancy } from '../../ledger/findings.ts'
import type { VersionedSource } from '../../inbox/known-source.ts'
import { finding } from '../../workflow/finding-kinds.ts'
import type { FindingDraft, Outcome } from '../../workflow/outcome.ts'
import type { Settled } from '../shared/batch-data.ts'

/** More versions than any provider has; further ones are not reported. */
const mostVersions = 200

/** Remembers which versions were reported. */
export class ApiVersions {
  readonly #sources: ReadonlyMap<string, VersionedSource>
  readonly #reported = new Map<string, Set<string>>()
  #forgetsAt = Date.now() + hourMs

  constructor(sources: ReadonlyMap<string, VersionedSource>) {
    this.#sources = sources
  }

  /** The mistakes in a batch that this process has not reported. */
  found(settled: readonly Settled[]): readonly FoundDiscrepancy[] {
    if (Date.now() > this.#forgetsAt) {
      this.#reported.clear()
      this.#forgetsAt = Date.now() + hourMs
    }
    const found = new Map<string, FoundDiscrepancy>()
    for (const { outcome } of settled) {
      const source = this.#sources.get(outcome.event.source.name ?? '')
      const draft = source === undefined ? null : mistakeOf(outcome, source)
      if (source === undefined || draft === null) continue
      const reported = this.#reported.get(source.text)
      if (reported !== undefined && (reported.has(draft.about) || reported.size >= mostVersions))
        continue
      const key = `${source.text} ${draft.about}`
      if (found.has(key)) continue
      found.set(key, { draft, source: source.text, orderId: null, eventKey: outcome.event.key })
    }
    return [...found.values()]
  }

  /** Call it once the findings are committed. */
  reported(found: readonly FoundDiscrepancy[]): void {
    for (const { source, draft } of found) {
      const reported = this.#reported.get(source) ?? new Set<string>()
      this.#reported.set(source, reported.add(draft.about))
    }
  }
}

function mistakeOf({ event, kind }: Outcome, expects: VersionedSource): FindingDraft | null {
  const { name: source, environment } = event.source
  if (kind !== 'ignored') {
    const differs = event.content.readable
      ? expects.otherVersion(event.content.value, event.eventType)
      : null
    if (differs === null) return null
    return finding('api_version_differs', `version:${differs.version}`, { source, ...differs })
  }
  // The reverse is normal: a live Connect endpoint also receives test events.
  if (environment === 'live' && expects.environment === 'test') {
    const day = (event.occurredAt ?? event.receivedAt).toISOString().slice(0, 10)
    return finding('environment_differs', `live:${day}`, {
      source,
      cause_code: 'live',
      cause_detail: day,
    })
  }
  if (!expects.isThin(event.eventType)) return null
  return finding('thin_events', 'thin', { source })
}
