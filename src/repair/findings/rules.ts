/** Repairs by rule: what the configuration says repairs itself, recorded with the rule as actor. */
import type { ActReason } from '../../core/recorded-text.ts'
import type { Database } from '../../postgres/executor.ts'
import { eachWhileAnswered } from './patience.ts'

/** Findings that one pass repairs at most. It picks them at random, or those that no rule can repair would block the rest. */
const atOnce = 500

/** Repairs open findings of these kinds; what a rule cannot repair waits for a person. Answers how many it did. */
export async function applyRules(
  db: Database,
  kinds: readonly string[],
  signal: AbortSignal | undefined,
  apply: (findingId: string, by: ActReason) => Promise<{ readonly outcome: string }>,
): Promise<number> {
  if (kinds.length === 0) return 0
  const rows = await db.query<{ finding_id: string; kind: string }>({
    text: `select * from (select finding_id::text as finding_id, kind from ${db.schema}findings
        where state = 'open' and kind = any ($1::text[]) order by random() limit ${atOnce}) picked
      order by kind, finding_id`,
    values: [kinds],
  })
  let repaired = 0
  await eachWhileAnswered(rows, signal, async ({ finding_id: id, kind }) => {
    const by = { actor: `rule:${kind}`, reason: `autoRepair: ${kind} is repaired automatically` }
    if ((await apply(id, by)).outcome === 'applied') repaired++
  })
  return repaired
}
