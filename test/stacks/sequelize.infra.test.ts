/** Sequelize in both directions, with the recipe as the reference prints it. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { blocks, page } from '../docs/pages.ts'
import { createProject, pinned } from '../support/packed.ts'
import { applyOnce, describeInApp, describeInHandler, useScene } from './conformance.ts'

const scene = useScene()
const project = createProject()
const load = createRequire(join(project.dir, 'package.json'))
let sequelize, Team, Item

beforeAll(async () => {
  await project.install('--ignore-scripts', 'sequelize@6.37.8', pinned('pg'))
  for (const { file, text } of blocks(page('docs/reference/orms.md'))) project.write(file, text)
  const { Sequelize, DataTypes: types } = load('sequelize')
  const define = { timestamps: false }
  sequelize = new Sequelize(scene.bench.database.url, { logging: false, define })
  Team = sequelize.define('team', {})
  const columns = { big: types.BIGINT, at: types.DATE, bytes: types.BLOB, data: types.JSONB }
  Item = sequelize.define('item', columns)
  Item.belongsTo(Team, { as: 'owner', foreignKey: 'team' })
}, 300_000)
afterAll(async () => {
  await sequelize?.close()
  await project.remove()
})

const transactionOf = (input) => load('./sequelize.js').transactionOf(sequelize, input)
const addTeam = (transaction, id) => Team.create({ id }, { transaction })

describeInHandler('Sequelize', scene, {
  open: (db) => transactionOf({ db }),
  addTeam,
  addItem: (transaction, item) => Item.create(item, { transaction }),
  async joined(transaction) {
    const { owner, ...row } = (await Item.findOne({ include: 'owner', transaction })).toJSON()
    return { ...row, team: owner.id, big: BigInt(row.big) }
  },
  updateAll: async (transaction) => (await Item.update({ id: 2 }, { where: {}, transaction }))[0],
  nested: (transaction, work) => sequelize.transaction({ transaction }, work),
})

it.each([
  [false, [1]],
  [true, []],
])('runs afterCommit only after the real commit (failing: %s)', async (fails, expected) => {
  const counts = []
  await applyOnce(scene, async (input) => {
    const transaction = transactionOf(input)
    await addTeam(transaction, 1)
    transaction.afterCommit(async () => counts.push(await Team.count()))
    if (fails) throw new Error('planned')
  })
  expect(counts).toEqual(expected)
})

it('creates a row once with findCreateFind', async () => {
  const created = []
  await applyOnce(scene, async (input) => {
    const options = { where: { id: 1 }, transaction: transactionOf(input) }
    for (let n = 0; n < 2; n++) created.push((await Team.findCreateFind(options))[1])
  })
  expect([created, await Team.count()]).toEqual([[true, false], 1])
})

describeInApp('Sequelize', scene, () => ({
  root: sequelize,
  transaction: (work) => sequelize.transaction(work),
  close() {},
}))
