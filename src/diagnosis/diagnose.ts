/** The one diagnosis that `status`, the overview, `doctor` and notifications print. */
import type { ResolvedConfig } from '../config/options.ts'
import type { Database } from '../postgres/executor.ts'
import type { Cause, FoundCause } from './cause.ts'
import { causesOf } from './causes.ts'
import { readFacts } from './facts.ts'
import { cannotStart, hostOf, neverRun, type Host } from './host.ts'

export interface Diagnosed {
  readonly found: readonly FoundCause[]
  /** How long the host may be silent. */
  readonly patienceMs: number
  /** What the commands and the API add to their JSON. */
  readonly report: {
    readonly causes: Cause[]
    readonly host: { readonly kind: Host['kind']; readonly seen_at: string | null }
    readonly never_run: string[]
  }
}

export async function diagnoseCauses(db: Database, config: ResolvedConfig): Promise<Diagnosed> {
  const facts = await readFacts(db, config)
  if ('schemaError' in facts) return diagnosed([cannotStart(facts.schemaError)], null, [])
  const host = hostOf(facts)
  return diagnosed(causesOf(facts), host, neverRun(facts, host))
}

function diagnosed(found: FoundCause[], host: Host | null, unchecked: string[]): Diagnosed {
  const causes = found.map(({ code, name, count, since, text, action, kind, id }) => {
    return { code, name, count, since, text, action, kind, id }
  })
  const seen = host?.seenAt == null ? null : new Date(host.seenAt).toISOString()
  return {
    found,
    patienceMs: host?.patienceMs ?? 0,
    report: { causes, host: { kind: host?.kind ?? null, seen_at: seen }, never_run: unchecked },
  }
}
