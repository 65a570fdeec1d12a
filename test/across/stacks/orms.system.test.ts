// @module-tag infrastructure
/** The ORMs on both ends of the supported versions. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { checkOutRelease } from '../compatibility/released.ts'
import { blocks, page } from '../../docs/pages.ts'
import { createHookledgerDatabase } from '../../support/hookledger-database.ts'
import { installPacked, root, type Project } from '../../support/packed.ts'
import { applyOnce, describeInApp, describeInHandler, useScene } from './conformance.ts'
import { compare, expectSameRows, ormClients } from './differential.ts'
import { describeBothModes } from './inline-orms.ts'
import { describeJoinablePrisma, describeJoinableTypeOrm } from './joinable-orms.ts'
import { features } from './old-programs.ts'
import { describeQueryBuilders } from './query-builder-cases.ts'
import { describeSequelize } from './sequelize-cases.ts'
import { expectEveryStatementInPlace, misplaced, runUntilKilled } from './shared-traffic.ts'
import { ends, packagesOf, versionOf } from './supported-versions.ts'
import { describeTypeOrm } from './typeorm-cases.ts'

const scene = useScene()
const nest = ['common', 'core', 'platform-express'].map((name) => `@nestjs/${name}@12.9.0`)

describe.each(ends)('the %s supported ORMs', (end) => {
  const prisma = versionOf('prisma', end)
  let project: Project
  const load = (name: string) => createRequire(join(project.dir, 'package.json'))(name)

  beforeAll(async () => {
    const packages = ['@prisma/client', '@prisma/adapter-pg'].map((name) => `${name}@${prisma}`)
    project = await installPacked(
      [...packages, ...packagesOf('orms', end), ...nest],
      'test/across/stacks/fixtures/orms',
    )
    for (const { file, text } of blocks(page('docs/guides/orms.md')))
      if (file) project.write(file, text)
    if (prisma.startsWith('6')) {
      const schema = project.read('schema.prisma')
      project.write(
        'schema.prisma',
        schema.replace('"postgresql"', '$&\nurl = env("DATABASE_URL")'),
      )
    }
    // Generating uses no native engine. Naming a file keeps the CLI from downloading one.
    project.write('no-engine', '')
    await project.run(['node_modules/.bin/prisma', 'generate'], {
      PRISMA_SCHEMA_ENGINE_BINARY: 'no-engine',
      PRISMA_QUERY_ENGINE_LIBRARY: 'no-engine',
    })
  }, 600_000)
  afterAll(() => project?.remove())

  describeInHandler('Prisma', scene, {
    open: (db) => load('hookledger/prisma').prisma(db, load('@prisma/client').PrismaClient),
    addTeam: async (orm, id) => orm.teams.create({ data: { id } }),
    addItem: (orm, data) => orm.items.create({ data }),
    async joined(orm) {
      const { owner, ...row } = await orm.items.findFirst({ include: { owner: true } })
      return { ...row, team: owner.id, bytes: Buffer.from(row.bytes) }
    },
    updateAll: async (orm) => (await orm.items.updateMany({ data: { id: 2 } })).count,
    nested: (orm, work) => orm.$transaction(work, { maxWait: 60_000, timeout: 60_000 }),
  })

  it('refuses new PrismaPg(db) and names the adapter', async () => {
    const { PrismaPg } = load('@prisma/adapter-pg')
    const state = await applyOnce(scene, ({ db }) => new PrismaPg(db).connect())
    expect(state.last_error).toContain('hookledger/prisma')
  })

  it('refuses a joinable pool in PrismaPg', async () => {
    const pool = load('hookledger').joinable(
      new (load('pg').Pool)({ connectionString: scene.bench.database.url }),
    )
    const connect = async () => new (load('@prisma/adapter-pg').PrismaPg)(pool).connect()
    await expect(connect()).rejects.toMatchObject({ code: 'HKL_CLIENT_UNSUPPORTED' })
  })

  describeInApp('Prisma', scene, (connectionString) => {
    const adapter = new (load('@prisma/adapter-pg').PrismaPg)({ connectionString })
    const root = new (load('@prisma/client').PrismaClient)({ adapter })
    const transaction = (work) => root.$transaction(work, { maxWait: 60_000, timeout: 60_000 })
    return { root, transaction, close: () => root.$disconnect() }
  })

  describeTypeOrm(scene, (name) => load(name))
  describeQueryBuilders(scene, load)
  describeSequelize(scene, load)

  describeJoinablePrisma(scene, load)
  describeJoinableTypeOrm(scene, load)
  describeBothModes(load)

  it.each(['pg', 'Drizzle', 'Kysely', 'Knex', 'Prisma', 'TypeORM'])(
    'keeps handlers and requests apart on joinable %s',
    (library) => expectEveryStatementInPlace(project, library),
  )

  const clients = ormClients(load)
  it.each(['Prisma', 'TypeORM'])('gives old programs the same rows with %s', (library) =>
    expectSameRows(clients[library]),
  )

  it.runIf(end === 'newest').each(features)(
    'would see that 0.7.0 differs in %s',
    async (feature) => {
      const { released } = await checkOutRelease('0.7.0')
      const hookledger = await import(/* @vite-ignore */ join(released, 'src/index.js'))
      const found = await compare(clients['TypeORM'], { seeds: 200, uses: [feature], hookledger })
      expect(found.differences).toHaveLength(1)
    },
  )

  it('would mix them up if only the pool of Prisma were joinable', async () => {
    const { lines } = await runUntilKilled(project, 'the pool of Prisma')
    expect(misplaced(lines)).not.toEqual([])
  })

  it('type-checks without casts, and joins a PrismaService that NestJS injects', async () => {
    const tsc = join(root, 'node_modules/typescript/bin/tsc')
    const flags =
      '--strict --skipLibCheck --module nodenext --experimentalDecorators --emitDecoratorMetadata'
    expect(await project.run([tsc, ...flags.split(' '), 'types.ts', 'nest.ts'])).toBe('')
    const database = await createHookledgerDatabase()
    onTestFinished(() => database.drop())
    const pool = database.pool()
    await pool.query('create table public.marks (id text primary key)')
    await project.run([process.execPath, 'nest.js'], { DATABASE_URL: database.url })
    expect((await pool.query('select id from public.marks order by id')).rows).toEqual([
      { id: 'attempt 2 archived' },
      { id: 'request archived' },
    ])
  })
})
