/** Advice is no part of a problem's evidence, so no change of it ends a dismissal. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { conditionalFindings, findingsPart } from '../../../src/engine/ledger/findings.ts'
import { comparedSql } from '../../../src/engine/workflow/kinds/causes.ts'
import { adviceFor, evidenceOf } from '../../../src/monitoring/registry/finding-kinds.ts'
import { createBench } from '../../support/hookledger-database.ts'

let bench
beforeAll(async () => void (bench = await createBench({ sources: {} })))
afterAll(() => bench.close())

const policy = { owner: 'ops', owners: {}, dueMs: { lag: 1000, contradiction: 1000 } }
const kind = 'unknown_price'
const older = {
  prices: 'price_1',
  fix: 'add the price to billing.products, or set billing.sharedAccount, then run "hookledger billing sync"',
}
const present = { prices: 'price_1', cause_code: 'catalogue' }

/** The statement of 0.12.0 is the same, but compares all of the evidence. */
async function find(release: '0.12.0' | 'present', { kind: other = kind, ...figures }) {
  const draft = {
    kind: other,
    class: 'contradiction',
    severity: 'medium',
    about: 'order:1',
    figures,
  }
  const found = [{ draft, source: 'stripe', orderId: null, eventKey: null }]
  const part = findingsPart(bench.db.schema, '00000000-0000-4000-8000-000000000000', policy, found)
  const statement = conditionalFindings(part, 'true')
  const whole = ['f.dismissed_evidence', 'excluded.evidence'].reduce(
    (text, column) => text.replaceAll(comparedSql(column), column),
    statement.text,
  )
  expect(whole).not.toBe(statement.text)
  await bench.db.query({ ...statement, ...(release === '0.12.0' && { text: whole }) })
  return (await bench.rows('select state, due_at, escalations from findings'))[0]
}

async function dismissed(release, figures, until = `now() + interval '1 day'`) {
  await bench.rows('delete from findings')
  await find(release, figures)
  const [row] = await bench.rows(`update findings set state = 'dismissed', escalations = 2,
    dismissed_evidence = evidence, dismissed_until = ${until} returning state, due_at, escalations`)
  return row
}

describe.each([
  ['0.12.0', older, 'present', present],
  ['present', present, '0.12.0', older],
] as const)('a problem that %s has found', (first, stored, second, found) => {
  it('stays dismissed while both releases find it', async () => {
    const row = await dismissed(first, stored)
    expect([await find(second, found), await find(first, stored)]).toEqual([row, row])
  })

  it('reopens if a figure changes', async () => {
    await dismissed(first, stored)
    expect(await find(second, { ...found, prices: 'price_2' })).toMatchObject({ state: 'open' })
  })

  it('reopens at the end of its dismissal', async () => {
    await dismissed(first, stored, 'now()')
    expect(await find(second, found)).toMatchObject({ state: 'open', escalations: 0 })
  })
})

it.each([
  ['dead_event', { reason: 'failed' }, { reason: 'has failed' }, 'dismissed'],
  ['endpoint_unfit', { problem: 'a', cause_code: 'none' }, { problem: 'b' }, 'dismissed'],
  [
    'endpoint_unfit',
    { problem: 'a', cause_code: 'none' },
    { problem: 'b', cause_code: 'disabled' },
    'open',
  ],
  [
    'endpoint_unfit',
    { cause_code: 'types', cause_detail: 'a' },
    { problem: 'b', cause_detail: 'a, b' },
    'open',
  ],
  ['endpoint_unfit', { problem: 'a' }, { cause_code: 'none' }, 'dismissed'],
  ['endpoint_unfit', { problem: 'a' }, { problem: 'b', cause_code: 'none' }, 'open'],
])(
  'judges a dismissed %s with %j by its cause, when it gains %j',
  async (kind, stored, changed, state) => {
    await dismissed('present', { kind, ...stored })
    expect(await find('present', { kind, ...stored, ...changed })).toMatchObject({ state })
  },
)

it('gives an older finding the advice of today, and never shows its stored text', () => {
  expect(evidenceOf({ kind, evidence: older })).toEqual(present)
  expect(adviceFor({ kind, evidence: older })).toBe(adviceFor({ kind, evidence: present }))
  const unknown = { kind, evidence: { fix: 'other words' } }
  expect([evidenceOf(unknown), adviceFor(unknown)]).toEqual([{}, adviceFor({ kind, evidence: {} })])
})
