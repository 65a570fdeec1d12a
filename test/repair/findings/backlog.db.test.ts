/** A pass takes a limited number of findings. Those that stay as they are must not keep the others waiting. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { applyRules } from '../../../src/repair/findings/rules.ts'
import { unverifiedRepairs } from '../../../src/repair/findings/verify.ts'
import { createRepairBench } from '../../support/repair-bench.ts'

let bench
beforeAll(async () => {
  bench = await createRepairBench()
  await bench.rows(`insert into findings (finding_id, class, kind, severity, owner, evidence, due_at)
    select gen_random_uuid(), 'lag', 'order_stuck', 'low', 'ops', '{}', now() from generate_series(1, 1000);
    insert into repairs (repair_id, finding_id, plan, reason, actor, previous_state, new_state)
    select gen_random_uuid(), finding_id, '{}', 'x', 'ops', '{}', '{}' from findings`)
})
afterAll(() => bench.close())

it('tries other findings in the next pass if the rules repair none', async () => {
  const tried = []
  const apply = async (id) => tried.push(id) && { outcome: 'recorded' }
  for (const _ of [1, 2]) await applyRules(bench.db, ['order_stuck'], undefined, apply)
  expect(tried).toHaveLength(1000)
  expect(new Set(tried).size).toBeGreaterThan(500)
})

it('verifies other repairs in the next pass if all keep waiting', async () => {
  const taken = [...(await unverifiedRepairs(bench, 200)), ...(await unverifiedRepairs(bench, 200))]
  expect(taken).toHaveLength(400)
  expect(new Set(taken.map(({ findingId }) => findingId)).size).toBeGreaterThan(200)
})
