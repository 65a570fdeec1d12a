/** The one diagnosis that `status`, the overview, `doctor` and notifications print. */
import type { ResolvedConfig } from '../config/options.ts'
import type { Database } from '../postgres/executor.ts'
import { takingsSummary } from '../takings/counts.ts'
import { takingsStanding, type TakingsStanding } from '../takings/headline.ts'
import type { Cause, FoundCause } from './causes/cause.ts'
import { causesOf } from './causes/rank.ts'
import { readFacts } from './snapshot.ts'
import { cannotStart, hostOf, neverRun, type Host } from './causes/host.ts'

export interface Diagnosed {
  readonly found: readonly FoundCause[]
  /** Null if the schema cannot be read. */
  readonly host: Host | null
  readonly unchecked: string[]
}

export async function findCauses(db: Database, config: ResolvedConfig): Promise<Diagnosed> {
  const facts = await readFacts(db, config)
  if ('schemaError' in facts)
    return { found: [cannotStart(facts.schemaError)], host: null, unchecked: [] }
  const host = hostOf(facts)
  return { found: causesOf(facts), host, unchecked: neverRun(facts, host) }
}

/** What the commands and the API add to their JSON. */
export interface DiagnosisReport {
  readonly causes: Cause[]
  readonly host: { readonly kind: Host['kind']; readonly seen_at: string | null }
  /** Null if no source sells. A declined sale and an unread period are told here, and are no causes. */
  readonly takings: TakingsStanding | null
  readonly never_run: string[]
}

export async function diagnoseCauses(
  db: Database,
  config: ResolvedConfig,
): Promise<{ readonly found: readonly FoundCause[]; readonly report: DiagnosisReport }> {
  const { found, host, unchecked } = await findCauses(db, config)
  const report = {
    causes: found.map(({ code, name, count, since, text, action, kind, id }) => {
      return { code, name, count, since, text, action, kind, id }
    }),
    host: {
      kind: host?.kind ?? null,
      seen_at: host?.seenAt ? new Date(host.seenAt).toISOString() : null,
    },
    takings: host && takingsStanding(await takingsSummary(db, config)),
    never_run: unchecked,
  }
  return { found, report }
}
