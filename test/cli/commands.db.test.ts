// @module-tag slow
// @module-tag isolated
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { writeDevFile } from '../../src/cli/dev/dev-file.ts'
import { createTestDatabase } from '../support/test-database.ts'
import { LedgerDatabase, type LedgerFixture } from '../operator/ledger-fixture.ts'
import { run, type Ran } from './memory-world.ts'

const config = join(import.meta.dirname, '../../examples/shop/hookledger.config.ts')
let database: LedgerDatabase
let fixture: LedgerFixture

beforeAll(async () => {
  database = await LedgerDatabase.create()
  fixture = database.committing()
  await fixture.cleanHistory()
  await fixture.put(await fixture.event({ id: 'evt_dead', type: 'refund.created' }), 'dead')
  await fixture.sql(`update hookledger.findings set class = 'lag' where kind = 'dead_event'`)
  await fixture.put(
    await fixture.event({ id: 'evt_gone', type: 'refund.updated', body: null }),
    'ignored',
  )
  await fixture.put(
    await fixture.event({ id: 'evt_wait', type: 'charge.dispute.closed' }),
    'deferred',
  )
  await fixture.finding({ kind: 'paid_twice', order: '1001', evidence: { payment: 'pi_2' } })
})

afterAll(() => database.drop())

function hookledger(...line: string[]): Promise<Ran> {
  return run([...line, '--config', config], {
    variables: { DATABASE_URL: database.url, USER: 'ada' },
  })
}

/** A data directory that names this process as a running `dev`. */
function fakeDev(databaseUrl: string) {
  const directory = mkdtempSync(join(tmpdir(), 'hookledger-dev-'))
  const before = { ...process.env }
  writeDevFile(directory, { url: '', databaseUrl, pid: process.pid, providerUrl: '', emailUrl: '' })
  return {
    variables: { HOOKLEDGER_DATA_DIR: directory },
    async [Symbol.asyncDispose]() {
      for (const name of Object.keys(process.env)) if (!(name in before)) delete process.env[name]
      rmSync(directory, { recursive: true })
    },
  }
}

async function json<T = Record<string, unknown>>(...line: string[]): Promise<T> {
  const { code, stdout } = await hookledger(...line, '--json')
  expect(code).toBe(0)
  expect(stdout.trimEnd()).not.toContain('\n')
  return JSON.parse(stdout) as T
}

async function jsonRows(...line: string[]): Promise<Record<string, unknown>[]> {
  const { code, stdout } = await hookledger(...line, '--json')
  expect(code).toBe(0)
  return stdout
    .split('\n')
    .filter((row) => row !== '')
    .map((row) => JSON.parse(row) as Record<string, unknown>)
}

describe('hookledger status', () => {
  it('prints counts for a person and one object for a program', async () => {
    expect((await json('status'))['events']).toEqual({
      total: 6,
      pending: 0,
      deferred: 1,
      processed: 3,
      ignored: 1,
      dead: 1,
    })
    const { code, stdout, stderr } = await hookledger('status')
    expect([code, stderr]).toEqual([0, ''])
    expect(stdout).toContain('6 events in 8 deliveries, 2 duplicates')
    expect(stdout).toContain('for an operator, 0 resolving automatically')
    expect(stdout).toMatch(
      /Then replay the 1 dead event with hookledger replay --failed --source \S+\. .+See: hookledger dead errors/,
    )
  })
})

describe('hookledger explain', () => {
  it('tells the story of an order, and finds it by what belongs to it', async () => {
    const { stdout } = await hookledger('explain', '1001', '--verbose')
    expect(stdout).toContain('order 1001 of workflow license is paid and grants access')
    expect(stdout).toContain('checkout.session.completed evt_paid: fulfilled, pending → paid')
    expect(stdout).toContain('because pending to paid: license')
    expect(stdout).toContain('Paid twice (high severity, owner: ops)')
    for (const id of ['evt_intent', 'pi_1', 're_1']) {
      expect((await hookledger('explain', id)).stdout).toContain('of order 1001')
    }
  })

  it('says of a waiting event what for and until when', async () => {
    expect((await hookledger('explain', 'evt_wait')).stdout).toMatch(
      /waits for payment_intent pi_9 until \d{4}-/,
    )
  })

  it('says what to try when nothing knows the id', async () => {
    const { code, stdout, stderr } = await hookledger('explain', 'pi_nobody')
    expect([code, stdout]).toEqual([1, ''])
    expect(stderr).toContain('problem matches "pi_nobody"')
    expect(stderr).toContain('hookledger status')
  })

  it('prints one object with the whole record', async () => {
    const found = await json<{ asked: object; records: { order: object; timeline: object[] }[] }>(
      'explain',
      '1001',
    )
    expect(found.asked).toMatchObject({ kind: 'order', id: '1001', order_ids: ['1001'] })
    expect(found.records[0]?.order).toMatchObject({ order_id: '1001', state: 'paid' })
    expect(found.records[0]?.timeline.length).toBeGreaterThan(6)
  })
})

describe('hookledger audit', () => {
  it('exits 0 while every guarantee holds, an open finding or not', async () => {
    const { code, stdout } = await hookledger('audit')
    expect(code).toBe(0)
    expect(stdout).toMatch(/^holds {2}one effect/m)
    expect(stdout).toContain("every guarantee holds in Hookledger's tables")
    expect(stdout).toContain('not covered: your own tables')
  })

  it('exits 3 on a broken promise and names what broke it', async () => {
    const key = await fixture.event({ id: 'evt_stray', type: 'plan.updated' })
    const { code, stdout } = await hookledger('audit', '--verbose')
    expect(code).toBe(3)
    expect(stdout).toContain('P5 BROKEN')
    expect(stdout).toContain(`event:${key}: plan.updated evt_stray has no state and no decision`)
    const report = await hookledger('audit', '--json')
    expect(report.code).toBe(3)
    expect(JSON.parse(report.stdout)).toMatchObject({ holds: false })
    await fixture.put(key, 'ready')
    expect((await hookledger('audit')).code).toBe(0)
    await fixture.sql('delete from hookledger.inbox_ready')
    await fixture.put(key, 'ignored')
  })
})

describe('hookledger problems', () => {
  it('lists open ones, one JSON line each, and shows one by the beginning of its id', async () => {
    const rows = await jsonRows('problems')
    expect(rows.map((row) => row['kind']).sort()).toEqual(['dead_event', 'paid_twice'])
    const [paidTwice] = await jsonRows('problems', 'list', '--kind', 'paid_twice')
    const id = String(paidTwice?.['finding_id'])
    expect(await json('problems', 'show', id.slice(0, 8))).toMatchObject({
      finding_id: id,
      evidence: { payment: 'pi_2' },
    })
    expect((await hookledger('problems', 'show', id)).stdout).toContain('hookledger explain 1001')
    for (const line of [['problems', 'show'], ['explain'], ['repair', 'plan']]) {
      const { stdout, stderr } = await hookledger(...line, id)
      expect(stdout + stderr).toContain('what to do: Refund or cancel one of the two.')
    }
    for (const line of [['problems'], ['problems', 'show', id], ['explain', '1001']]) {
      const { stdout } = await hookledger(...line)
      expect(stdout).toContain('Paid twice')
      expect(stdout).toMatch(/ USD.* · \d{4}-/)
      expect(stdout).not.toMatch(RegExp(`paid_twice|${id}`))
      expect((await hookledger(...line, '--verbose')).stdout).toContain('paid_twice')
    }
    expect(await jsonRows('problems', 'list', '--overdue')).toEqual([])
    expect((await hookledger('problems', 'show', 'ffffff')).code).toBe(1)
  })
})

describe('hookledger dead and replay', () => {
  it('lists and shows dead events', async () => {
    expect((await jsonRows('dead')).map((row) => row['event_id'])).toEqual(['evt_dead'])
    const { stdout } = await hookledger('dead', 'show', 'evt_dead')
    expect(stdout).toContain('because it threw')
    expect(stdout).toContain('hookledger replay evt_dead')
    expect((await hookledger('dead', 'show', 'evt_paid')).code).toBe(1)
  })

  it('answers an event with a final decision with it', async () => {
    const { code, stdout } = await hookledger('replay', 'evt_paid')
    expect(code).toBe(0)
    expect(stdout).toMatch(
      /^evt_paid has its final decision: fulfilled pending → paid about order 1001, because pending to paid: license \(decision \d+\); nothing changed\n$/,
    )
  })

  it('says "payload expired" and fails for an event whose body is gone', async () => {
    const { code, stderr } = await hookledger('replay', 'evt_gone')
    expect(code).toBe(1)
    expect(stderr).toContain('payload expired')
  })

  it('replays all dead ones, prints how many match first, and records who and why', async () => {
    const { code, stdout, stderr } = await hookledger(
      'replay',
      '--all-dead',
      '--reason',
      'the parser is fixed',
    )
    expect(stderr).toContain('matched: 1 dead; 3 events with a final decision will not be touched')
    expect(stdout).toContain('1 event replayed')
    expect(code).toBe(0)
    const acts = await fixture.sql('select act, actor, reason from hookledger.operator_acts')
    expect(acts).toEqual([{ act: 'replay', actor: 'ada', reason: 'the parser is fixed' }])
    expect(await json('replay', 'evt_dead')).toMatchObject({
      event_id: 'evt_dead',
      outcome: 'pending',
    })
  })

  it('replays what waits and what is ignored by its type, and fails for what has no body', async () => {
    const ignored = await fixture.event({ id: 'evt_ignored', type: 'plan.created' })
    await fixture.put(ignored, 'ignored')
    const types = ['--type', 'charge.dispute.closed', '--type', 'plan.created,refund.updated']
    const { code, stdout } = await hookledger('replay', ...types, '--json')
    expect(code).toBe(1)
    expect(JSON.parse(stdout)).toMatchObject({
      replayed: 2,
      expired: 1,
      matched: { deferred: 1, ignored: 2 },
    })
    expect(await json('dead', 'replay', '--type', 'plan.created')).toMatchObject({ replayed: 0 })
  })
})

describe('hookledger migrate, doctor and prune', () => {
  it('prints SQL without a configuration, on whose result the app can start', async () => {
    const empty = await createTestDatabase()
    onTestFinished(() => empty.drop())
    const variables = { DATABASE_URL: empty.url }
    const line = ['migrate', '--print', '--environment', 'test']
    const printed = await run(line, { variables, cwd: '/' })
    expect([printed.code, printed.stderr]).toEqual([0, expect.stringContaining('no configuration')])
    await empty.pool().query(printed.stdout)
    expect(await run(['status', '--config', config], { variables })).toMatchObject({ code: 0 })
    expect((await run(line, { variables, cwd: '/' })).stdout.trim()).toBe('')
  })

  it('makes a schema, says what it would do first, and is content the second time', async () => {
    const empty = await createTestDatabase()
    try {
      const on = (...line: string[]): Promise<Ran> =>
        run([...line, '--config', config], { variables: { DATABASE_URL: empty.url } })
      const status = await on('status')
      expect([status.code, status.stderr]).toEqual([
        1,
        expect.stringContaining('run "hookledger migrate"'),
      ])
      expect((await on('doctor')).code).toBe(3)
      expect((await on('migrate', '--dry-run')).code).toBe(3)
      const printed = await on('migrate', '--print')
      expect(printed.stdout).toContain('create table "hookledger".inbox_events')
      const migrated = await on('migrate')
      expect(migrated.code).toBe(0)
      expect(migrated.stdout).toMatch(/is at migration (\d+): ran \1 migrations\n$/)
      expect(migrated.stderr).toContain('permanently a test schema')
      expect((await on('migrate', '--dry-run')).code).toBe(0)
      const again = await on('migrate')
      expect(again.stdout).toContain('is already up to date')
      const { host, password } = new URL(empty.url)
      for (const text of [status.stderr, again.stdout]) {
        expect(text).toContain(`schema hookledger in database ${empty.name} at ${host}`)
        expect(text).not.toContain(password || 'postgres://')
      }
      expect(again.stderr).not.toContain('restriction of payloads')
      await using dev = fakeDev(empty.url)
      const beside = await run(['migrate', '--config', config], { variables: dev.variables })
      expect(beside.stderr).toContain('the database of the running "hookledger dev"')
      expect((await on('migrate', '--environment', 'live')).code).toBe(2)
      expect((await on('prune')).code).toBe(0)
      const doctor = await on('doctor', '--verbose')
      expect(doctor.stdout).toContain('no problems found')
      expect(doctor.stdout).toContain('the restriction of payloads')
      expect(doctor.stdout).not.toMatch(/\bP\d/)
      expect(doctor.stdout).toMatch(
        /event types[^]+ {2}refund\.failed[^]+read permission[^]+ {2}Subscriptions/,
      )
      expect(doctor.code).toBe(0)
    } finally {
      await empty.drop()
    }
  })

  it("leaves accepted durability out of the doctor's count", async () => {
    const empty = await createTestDatabase()
    onTestFinished(empty.drop)
    await empty.pool().query(`alter database ${empty.name} set synchronous_commit = off`)
    const accepting = join(import.meta.dirname, 'accepting.config.ts')
    const { stdout } = await run(['doctor', '--config', accepting], {
      variables: { DATABASE_URL: empty.url },
    })
    expect(stdout).toContain('accepted synchronous_commit is off')
    const problems = stdout.match(/^(look at|breaks) /gm)
    expect(stdout).toMatch(new RegExp(`^the setup has ${problems.length} problems?$`, 'm'))
  })

  it('prints the SQL of separate roles without making them', async () => {
    const { code, stdout } = await hookledger('migrate', '--roles', '--print')
    expect(code).toBe(0)
    expect(stdout).toContain('hookledger_receiver')
    expect(
      await fixture.sql(`select 1 from pg_roles where rolname = 'hookledger_receiver'`),
    ).toEqual([])
  })

  it('retires a version that was taken back, and names those there are for any other', async () => {
    await fixture.sql(
      `insert into hookledger.workflow_versions (workflow, version, event_types, effect_types) values ('license', 'v9', '{}', '{}')`,
    )
    expect(await json('migrate', '--retire', 'v9')).toEqual({
      version: 'v9',
      workflows: ['license'],
    })
    const other = await hookledger('migrate', '--retire', 'v8')
    expect([other.code, other.stderr]).toEqual([
      1,
      expect.stringContaining('no workflow has a version "v8"'),
    ])
  })
})
