/**
 * A dry run decides each event from the provider's stored response, and calls no provider. If that response is no
 * longer stored, the recorded decision stands, and the report says so.
 */
import { isRecord } from '../../../base/core/json-values.ts'
import { freezeJson } from '../../../engine/workflow/events/any-event.ts'
import type { Answered } from '../../../engine/workflow/provider-reads/gathering.ts'
import type { OrderLedger } from '../../../engine/workflow/order.ts'
import type { Claim } from '../../../engine/workflow/route/resolve-event.ts'
import { targetOfClaim } from '../../../engine/worker/decide/evidence.ts'
import { usesFetch } from '../../../engine/workflow/route/resolve-event.ts'
import type { RecordedStep } from './dry-run-compare.ts'
import type { HistoryReader } from './dry-run-reads.ts'

/** A stored response of the provider. */
export interface KeptAnswer extends Answered {
  readonly kind: string
  readonly objectId: string
  readonly value: unknown
}

/** The id of the response that a decision used, if one is recorded. */
export function evidenceOf({ evidence }: Pick<RecordedStep, 'evidence'>): string | null {
  const { fetch } = evidence
  const id = isRecord(fetch) ? fetch['evidence'] : null
  return typeof id === 'string' && /^[0-9]{1,19}$/.test(id) ? id : null
}

/** The responses with these ids that are still stored and readable. */
export async function readKept(
  { db, tx, reading }: HistoryReader,
  ids: readonly string[],
): Promise<ReadonlyMap<string, KeptAnswer>> {
  const kept = new Map<string, KeptAnswer>()
  if (ids.length === 0) return kept
  const rows = await tx.query<{
    evidence_id: string
    kind: string
    object_id: string
    number: string
    is_found: boolean
    fetched_at: Date | string
    body_sha256: Uint8Array
    body: Uint8Array | null
  }>({
    text: `select e.evidence_id::text as evidence_id, e.kind, e.object_id, e.number, e.is_found, e.fetched_at, e.body_sha256, e.body
      from unnest($1::bigint[]) as k(evidence_id) join ${db.schema}evidence e on e.evidence_id = k.evidence_id`,
    values: [[...new Set(ids)]],
  })
  for (const row of rows) {
    if (row.is_found && row.body === null) continue
    const content = row.is_found && row.body !== null ? reading.parse(row.body, 'fetch') : null
    if (content?.readable === false) continue
    kept.set(row.evidence_id, {
      kind: row.kind,
      objectId: row.object_id,
      evidenceId: BigInt(row.evidence_id),
      number: BigInt(row.number),
      fetchedAt: new Date(row.fetched_at),
      sha256: Buffer.from(row.body_sha256).toString('hex'),
      value: content === null ? null : freezeJson(content.value['value']),
    })
  }
  return kept
}

/**
 * Adds the response that the claim's decision used. Null if it needs one and no stored one matches, which includes
 * an `object` function that throws.
 */
export function withKept(claim: Claim, answer: KeptAnswer | undefined): Claim | null {
  if (!usesFetch(claim)) return claim
  if (answer === undefined) return null
  const { kind, objectId, value, ...answered } = answer
  const at = lookedAt(claim)
  if (at === null || at.kind !== kind || at.objectId !== objectId) return null
  if (claim.candidate.handler.mirror === undefined)
    return { ...claim, inputs: { gather: { ...answered, evidence: value, orderVersion: null } } }
  const object = { kind, value: objectId }
  const mirror = { ...answered, object, current: value ?? null, applied: 0n }
  return { ...claim, inputs: { mirror } }
}

function lookedAt(claim: Claim): ReturnType<typeof targetOfClaim> | null {
  try {
    return targetOfClaim(claim)
  } catch {
    return null
  }
}

/** Tracks which responses an order's history has used so far. */
export class AppliedAnswers {
  readonly #applied = new Map<string, bigint>()

  /** The claim with the inputs that it has at this point of the order's history. */
  at(claim: Claim, order: OrderLedger): Claim {
    const { mirror, gather } = claim.inputs ?? {}
    if (mirror !== undefined) {
      const applied = this.#applied.get(keyOf(mirror.object)) ?? 0n
      return { ...claim, inputs: { ...claim.inputs, mirror: { ...mirror, applied } } }
    }
    if (gather === undefined) return claim
    const orderVersion = order.stored ? order.version : null
    return { ...claim, inputs: { ...claim.inputs, gather: { ...gather, orderVersion } } }
  }

  /** Records that the claim was decided from its response. */
  decided({ inputs }: Claim): void {
    if (inputs?.mirror === undefined) return
    const { object, number } = inputs.mirror
    const before = this.#applied.get(keyOf(object)) ?? 0n
    if (number > before) this.#applied.set(keyOf(object), number)
  }
}

function keyOf({ kind, value }: { readonly kind: string; readonly value: string }): string {
  return JSON.stringify([kind, value])
}
