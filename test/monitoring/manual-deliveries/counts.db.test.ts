// @module-tag slow
// @module-tag isolated
/** The overview, `status` and `problems list` give one failure one count. */
import { expect, it } from 'vitest'
import { minute } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import { broken } from './apps.ts'

const { open } = useTable()

it.each(['rows', 'sales'])('counts each failing sale of %s once', async (kind) => {
  const shop = await open({ kind, serve: broken })
  for (const buyer of ['ada', 'bob']) await shop.buy(buyer)
  await shop.pass(11 * minute)
  const { summary, causes, stages } = await (await shop.api()).get('/overview')
  expect([summary.headline, causes]).toMatchObject([
    '2 problems of one kind need your attention.',
    [{ title: 'fulfill fails for 2 sales', cases: 2 }],
  ])
  expect(stages).toContainEqual(expect.objectContaining({ stage: 'findings', cases: 2 }))
  expect((await shop.cli('status')).stdout).toContain(summary.headline)
  expect(await shop.cli('problems list')).toMatchObject({
    stdout: expect.stringMatching(/^2 problems/),
    stderr: '',
  })
})

it('names a sale that status counts while it is still retried', async () => {
  const limits = { partitionsAheadDays: 1, maxAttempts: 10 }
  const shop = await open({ kind: 'sales', serve: broken, options: { limits } })
  await shop.buy('ada')
  await shop.pass(6 * minute)
  expect((await shop.cli('status')).stdout).toMatch(/^1 problem needs/)
  expect(await shop.cli('problems list')).toMatchObject({
    stdout: expect.stringMatching(/^no problems in this list/),
    stderr: expect.stringMatching(/status counts 1 problem.*fulfill fails for 1 sale/),
  })
})
