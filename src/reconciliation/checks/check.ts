/** What a check receives and returns. */
import type { Executor } from '../../postgres/executor.ts'
import type { Discrepancy, Resolution } from '../findings/discrepancy.ts'
import { openFindings, type OpenFinding } from '../findings/read.ts'
import type { CoveredWaits } from '../../engine/upkeep/wait-finding.ts'
import type { RunDeps } from '../run-deps.ts'
import type { CheckProgress } from './progress.ts'

export interface CheckDeps extends RunDeps {
  readonly identityRetentionDays: number
  /** How long a finding of each class may stay open. */
  readonly dueMs: Readonly<Record<'lag' | 'contradiction', number>>
  readonly featureChecks: readonly FeatureChecks[]
}

/** The period that is new to the run, by the database's clock. */
export interface CheckWindow {
  readonly from: Date
  readonly to: Date
  readonly signal: AbortSignal
  /** The run is one of the frequent scheduled ones, and neither deep nor started by hand. */
  readonly isRoutine?: boolean
  /** Without it, the checks read the whole period. */
  readonly progress?: CheckProgress
  /** Has these subscriptions fetched, at most daily, and returns those that are now up to date. */
  readonly verifySuspects: (orderIds: readonly string[]) => Promise<ReadonlySet<string>>
}

export interface CheckResult {
  readonly found?: readonly Discrepancy[]
  readonly resolved?: readonly Resolution[]
  /** The ids of open findings that must stay open, because there was no time to judge them. */
  readonly unjudged?: readonly string[]
  /** The number of orders that were checked. */
  readonly compared?: number
}

/** A check only reads. It reports all that holds now, and the same discrepancy keeps the same finding. */
export type Check = (deps: CheckDeps, window: CheckWindow) => Promise<CheckResult>

/** What a feature adds to this stage. */
export interface FeatureChecks {
  /** They run after the generic checks, in this order. */
  readonly database?: readonly Check[]
  /** Rules about single orders. */
  readonly orders?: {
    readonly kinds: readonly string[]
    /** Whether a finding of those kinds closes when `check` no longer reports it. */
    owns(kind: string, evidence: object): boolean
    check(deps: CheckDeps, tx: Executor, ids: readonly string[]): Promise<Discrepancy[]>
  }
  readonly coveredWaits?: CoveredWaits
}

/** The {@link CoveredWaits} of all features. */
export function coveredWaitsOf(features: readonly FeatureChecks[]): CoveredWaits {
  return async (schema, tx) => {
    const keys: (readonly bigint[])[] = []
    for (const { coveredWaits } of features) keys.push((await coveredWaits?.(schema, tx)) ?? [])
    return keys.flat()
  }
}

/** For a check that asks the provider about orders. See {@link CheckProgress.fetchEach}. */
export async function fetchEach(
  { progress }: CheckWindow,
  check: string,
  orders: readonly string[],
  fetch: (order: string) => Promise<void>,
): Promise<void> {
  if (progress) return progress.fetchEach(check, orders, fetch)
  for (const order of orders) await fetch(order)
}

/** For a check that sees everything at once: resolves its open findings that are not among `found`. */
export async function resolveOthers(
  { db, findings }: Pick<CheckDeps, 'db' | 'findings'>,
  found: readonly Discrepancy[],
  own: { kinds: readonly string[]; because: string; isOwn?: (open: OpenFinding) => boolean },
): Promise<CheckResult> {
  const ids = new Set(found.map((each) => findings.idOf(each)))
  const resolved: Resolution[] = []
  for await (const page of openFindings(db, own.kinds))
    for (const open of page)
      if (!ids.has(open.id) && (own.isOwn?.(open) ?? true))
        resolved.push({ id: open.id, because: own.because })
  return { found, resolved }
}
