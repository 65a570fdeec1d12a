/** Derives the ledger's part of the write from a batch's decisions, without a query. */
import type { LedgerBatch } from '../../ledger/batch.ts'
import type { FoundDiscrepancy } from '../../ledger/findings.ts'
import type { Ledger } from '../../ledger/ledger.ts'
import type { InboxEvent } from '../../workflow/events/event.ts'
import type { FindingKind } from '../../workflow/finding-kinds.ts'
import { nameKey, type SourceName } from '../../workflow/order.ts'
import { diesAgain, type DecidedBatch, type Settled } from '../shared/batch-data.ts'
import { staysOverdue } from './inbox-parts.ts'

/** A name with its order. */
export interface LearnedName extends SourceName {
  readonly orderId: string
}

/** The names that the decisions bind for the first time. */
export function newNames({
  settled,
  bound,
}: Pick<DecidedBatch, 'settled' | 'bound'>): LearnedName[] {
  const learned: LearnedName[] = []
  for (const { outcome } of settled) {
    const { orderId, event } = outcome
    if (orderId === null) continue
    for (const { kind, value } of outcome.learned) {
      const name = { sourceId: event.sourceId, kind, value, orderId }
      if (!bound.has(nameKey(name))) learned.push(name)
    }
  }
  return learned
}

/** An event's source, as findings name it. */
export function sourceText(event: InboxEvent): string {
  return `${event.source.provider}:${event.source.account}:${event.source.environment}`
}

/** The new names and changed orders. Events that wait for them become ready. */
export function wakesOf(
  { before, after }: Pick<DecidedBatch, 'before' | 'after'>,
  learned: readonly LearnedName[],
): SourceName[] {
  const wakes: SourceName[] = [...learned]
  for (const { id, stored, version } of after.values()) {
    if (stored && version !== before.get(id)?.version) {
      wakes.push({ sourceId: 0, kind: 'order', value: id })
    }
  }
  return wakes
}

/** The ledger's part of the batch. */
export function ledgerBatch(
  { settled, before, after }: DecidedBatch,
  ledger: Ledger,
  actor: string,
  setupMistakes: readonly FoundDiscrepancy[],
): LedgerBatch {
  const news = settled.filter((each) => !diesAgain(each))
  return {
    decided: news.map(({ row, outcome }) => ({
      outcome,
      attempts: row.attempts + 1,
      recorded: outcome.kind !== 'deferred' || row.waitsFor !== outcome.wait?.description,
    })),
    before,
    after,
    findings: [...news.flatMap(findingsOf), ...setupMistakes],
    closedFindings: settled.flatMap((each) => endedFindings(each, ledger)),
    actor,
  }
}

/** The ledger's part for events that become dead letters outside a batch. It changes no order. */
export function deadBatch(
  dead: readonly (Pick<Settled, 'outcome' | 'undone'> & { readonly attempts: number })[],
  actor: string,
  ledger: Ledger,
): LedgerBatch {
  return {
    decided: dead.map(({ outcome, attempts }) => ({ outcome, attempts, recorded: true })),
    before: new Map(),
    after: new Map(),
    findings: dead.flatMap(findingsOf),
    closedFindings: dead.map(({ outcome: { event } }) =>
      ledger.findingId('wait_overdue', sourceText(event), `event:${event.key}`),
    ),
    actor,
  }
}

/** A dead event's decision was rolled back, but its finding still names the order that it was for. */
function findingsOf({ outcome, undone }: Pick<Settled, 'outcome' | 'undone'>): FoundDiscrepancy[] {
  const { findings, event, orderId } = outcome
  return findings.map((draft) => ({
    draft,
    source: sourceText(event),
    orderId: orderId ?? undone?.orderId ?? null,
    eventKey: event.key,
  }))
}

/** The findings that an outcome closes, about its event and about its order. */
function endedFindings(each: Settled, ledger: Ledger): string[] {
  const { outcome, row } = each
  const source = sourceText(outcome.event)
  return [
    ...resolvedKinds(each).map((kind) => ledger.findingId(kind, source, `event:${row.key}`)),
    ...(outcome.settles ?? []).map((kind) =>
      ledger.findingId(kind, outcome.settlesUnder ?? source, `order:${outcome.orderId}`),
    ),
  ]
}

function resolvedKinds(each: Settled): readonly FindingKind[] {
  if (!each.row.overdue) return []
  if (each.outcome.kind === 'dead') return ['wait_overdue']
  if (each.outcome.kind === 'deferred' && staysOverdue(each)) return []
  return ['wait_overdue', 'dead_event']
}
