// @module-tag slow
/** Plants one wrong import for each rule of .dependency-cruiser.cjs in a small tree, and expects the rule to report it. */
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join, relative } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { root } from '../../scripts/test-files.ts'

const config = join(root, '.dependency-cruiser.cjs')
const names = createRequire(import.meta.url)(config).forbidden.map(({ name }) => name)
const fileIn = (name) => (name.endsWith('.ts') ? name : `${name}/planted.ts`)

/** Each folder imports the one after it. The last can only import one that is not listed. */
function inOrder(kind) {
  const order = names.flatMap((name) => (name.startsWith(kind) ? name.slice(kind.length) : []))
  return order.map((name, at) => [kind + name, fileIn(name), fileIn(order[at + 1] ?? 'unlisted')])
}

const planted = [
  ...inOrder('folder-'),
  ...inOrder('part-'),
  ['simulators-on-demand', 'providers/a.ts', 'testing/simulators/stripe/simulator.ts'],
  ['stages-below-runners', 'engine/worker/claim/a.ts', 'engine/worker/batch.ts'],
  ['stages-through-entries', 'engine/worker/claim/a.ts', 'engine/worker/write/a.ts'],
  ['shared-below-stages', 'engine/worker/shared/a.ts', 'engine/worker/run/run.ts'],
  ['stages-without-round-trips', 'engine/worker/run/a.ts', 'base/postgres/connection/flight.ts'],
  ['generic-without-config', 'library/calls/a.ts', 'library/config/a.ts'],
  ['postgres-parts-apart', 'base/postgres/schema/a.ts', 'base/postgres/connection/a.ts'],
  ['oracle-apart', 'testing/drill/oracle/a.ts', 'base/core/a.ts'],
  ['money-checks-apart', 'billing/checks/money/a.ts', 'billing/rules/a.ts'],
  ['money-checks-apart', 'billing/checks/money/a.ts', 'engine/worker/a.ts'],
  ['takings-apart', 'monitoring/payments/a.ts', 'engine/ledger/a.ts'],
  ['takings-apart', 'monitoring/payments/a.ts', 'recovery/repair/a.ts'],
  ['stripe-without-zod', 'providers/stripe/a.ts', 'providers/shared/seller/a.ts'],
  ['generic-without-features', 'engine/worker/a.ts', 'orders/rules/a.ts'],
  ['generic-without-features', 'library/start/a.ts', 'billing/rules/a.ts'],
  ['generic-without-features', 'operator/audit/a.ts', 'billing/a.ts'],
  ['orders-without-billing', 'orders/a.ts', 'billing/a.ts'],
  ['package-without-demo', 'cli/a.ts', '../demo/a.ts'],
  ['no-cycles', 'cli/cycle.ts', 'cli/cycle.ts'],
  ['no-orphans', 'cli/orphan.ts'],
  ['pure-floors', 'base/core/a.ts', 'fs'],
  ['pure-floors', 'engine/workflow/a.ts', 'fs'],
  ['workflow-on-core', 'engine/workflow/a.ts', 'base/runtime/a.ts'],
  ['webhooks-without-api', 'web/webhooks/a.ts', 'operator/api/a.ts'],
  ['pg-in-postgres-only', 'testing/simulators/a.ts', 'pg'],
  ['nobody-imports-the-face', 'cli/a.ts', 'index.ts'],
]

const folder = fs.mkdtempSync(join(tmpdir(), 'hookledger-imports-'))
let violations

function append(path, text) {
  fs.mkdirSync(dirname(join(folder, path)), { recursive: true })
  fs.appendFileSync(join(folder, path), text)
}

beforeAll(() => {
  append('tsconfig.json', '{}')
  append('node_modules/pg/index.js', '')
  for (const [, from, to] of planted) {
    const isFile = to?.endsWith('.ts')
    if (isFile) append(`src/${to}`, '')
    const path = isFile ? `./${relative(dirname(from), to)}` : to
    append(`src/${from}`, path ? `import '${path}'\n` : '')
  }
  const args = ['src', '--config', config, '--output-type', 'json']
  const options = { cwd: folder, encoding: 'utf8', maxBuffer: 1 << 26 }
  const { stdout } = spawnSync(join(root, 'node_modules/.bin/depcruise'), args, options)
  violations = JSON.parse(stdout).summary.violations
})
afterAll(() => fs.rmSync(folder, { recursive: true, force: true }))

it('plants an import for every rule', () => {
  expect(new Set(planted.map(([rule]) => rule))).toEqual(new Set(names))
})

it.each(planted)('%s reports %s importing %s', (rule, from, to = from) => {
  const reported = violations.filter(
    (each) => each.rule.name === rule && each.from === `src/${from}`,
  )
  expect(reported.map((each) => each.to)).toContainEqual(
    expect.stringContaining(to.replace('../', '')),
  )
})
