/** Every kind of finding and every cause has a row in the table of advice, or is listed here. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { adviceFor, findingKinds } from '../../../src/monitoring/registry/finding-kinds.ts'

const words = (text) => text.trim().split(/\s+/)

/** Their advice names no command, repair, dismissal or serving by hand. */
const kindsWithoutSteps = words(`
  foreign_account transition_refused over_refunded amount_differs name_of_other_order workflow_differs two_claims
  order_differs unknown_status event_stuck source_silent event_missing effect_without_event request_overdue
  approval_uncaptured access_differs catalogues_compete`)

/** Causes whose advice concerns the host or the provider's dashboard, or is that of a finding. `test/monitoring/health` has them. */
const causesWithoutSteps = words(`
  connect_endpoint_unfit database_blocked database_read_only database_unreachable dispute_open job_fails never_checked
  never_reconciled no_cron not_audited not_recovered pass_failed webhooks_missing webhooks_refused worker_stuck`)

function textsIn(folder, name) {
  const path = join(import.meta.dirname, folder)
  const files = readdirSync(path).filter((file) => name.test(file))
  return files.map((file) => readFileSync(join(path, file), 'utf8')).join('\n')
}

const namesIn = (text, pattern) => [...text.matchAll(pattern)].map(([, name]) => name)
const causes = namesIn(
  textsIn('../../../src/monitoring/health/causes', /\.ts$/),
  /\bcode: '(\w+)'/g,
)
const rows = namesIn(textsIn('.', /\.(db|system)\.test\.ts$/), /^row\(\s*'(\w+)'/gm)

it('has a row for each kind and cause that is not listed, and lists none that has one', () => {
  const known = new Set([...findingKinds, ...causes])
  const listed = [...kindsWithoutSteps, ...causesWithoutSteps]
  expect([...known].filter((name) => !rows.includes(name)).sort()).toEqual(listed.sort())
  expect(rows.filter((name) => !known.has(name))).toEqual([])
})

it('needs a row once the advice of a listed kind names a step', () => {
  for (const kind of kindsWithoutSteps)
    expect(adviceFor({ kind, evidence: {} }), kind).not.toMatch(
      /hookledger [a-z]+ |dismiss|repair|replay|by hand|yourself/,
    )
})
