/** Reports two catalogues that keep deciding events on one schema, as when a preview uses production's database. */
import { finding } from '../rules/finding-kinds.ts'
import { discrepancy } from '../../recovery/reconciliation/findings/discrepancy.ts'
import { resolveOthers, type CheckResult } from '../../recovery/reconciliation/checks/check.ts'
import type { BillingCheckDeps } from '../with-billing.ts'

/** A rolling deploy switches back and forth for some minutes, which counts as one turn. */
const turnMinutes = 15
/** A deploy, its rollback and a second deploy are three turns. */
const usualTurns = 3
const mostDecisions = 50_000

/** The minutes of the last day in which one catalogue took over from another. Commands such as `import` do not count. */
function switchesSql(s: string): string {
  return `select least(version, previous) as one, greatest(version, previous) as other,
      array_agg(distinct minute order by minute) as minutes
    from (select workflow_version as version, lag(workflow_version) over (order by decision_id) as previous,
        (extract(epoch from decided_at) / 60)::integer as minute
      from ${s}ledger_decisions d
      where (select count(distinct version) > 1 from ${s}workflow_versions
          where workflow = any ($1::text[]) and coalesce(seen_at, last_registered_at) > now() - interval '1 day')
        and decision_id > (select max(decision_id) - ${mostDecisions} from ${s}ledger_decisions)
        and decided_at > now() - interval '1 day' and workflow = any ($1::text[]) and workflow_version is not null and supersedes is null
        and (select via from ${s}inbox_events e where e.event_key = d.event_key) in ('webhook', 'confirm')) d
    where version <> previous group by 1, 2`
}

export async function checkCatalogues(deps: BillingCheckDeps): Promise<CheckResult> {
  const { db, billing } = deps
  if (billing === null) return {}
  const pairs = await db.query<{ one: string; other: string; minutes: number[] }>({
    text: switchesSql(db.schema),
    values: [billing.providers.flatMap(({ sale, subscription }) => [sale.name, subscription.name])],
  })
  const found = pairs
    .filter(({ minutes }) => countTurns(minutes) > usualTurns)
    .map(({ one, other }) => {
      const figures = { versions: `${one}, ${other}` }
      return discrepancy(finding('catalogues_compete', `catalogues:${one}:${other}`, figures))
    })
  return resolveOthers(deps, found, {
    kinds: ['catalogues_compete'],
    because: 'the catalogues no longer take turns',
  })
}

function countTurns(minutes: readonly number[]): number {
  let turns = 0
  let next = -Infinity
  for (const minute of minutes) {
    if (minute < next) continue
    turns++
    next = minute + turnMinutes
  }
  return turns
}
