// @module-tag slow
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { createHookledger, stripe, type Hookledger } from 'hookledger'
import { fenceFileProblem } from '../../../src/engine/maintenance/fence-file.ts'
import { Fence } from '../../../src/engine/maintenance/fence.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { identityOf } from '../../../src/base/postgres/database-identity.ts'
import { trackRestores } from '../../../src/recovery/reconciliation/checks/restore.ts'
import { audit, defaultAuditLimits } from '../../../src/operator/audit/audit.ts'
import { diagnoseCauses } from '../../../src/monitoring/health/diagnose.ts'
import { gauges } from '../../../src/operator/status/gauges.ts'
import { fenceLimits, wentBackProblems } from '../../../src/monitoring/health/setup/went-back.ts'
import { createBench, type Bench } from '../../support/hookledger-database.ts'
import { shopOptions } from '../../support/shop.ts'
import { until } from '../../support/until.ts'
let bench: Bench
let directory: string

beforeEach(async () => {
  const records = stripe({
    environment: 'test',
    signingSecrets: ['whsec_test_0123456789abcdef'],
    apiKey: 'sk_test_1',
  })
  bench = await createBench({ ...shopOptions, sources: { stripe: records } })
  await partsOf(bench.hookledger).register()
  directory = mkdtempSync(join(tmpdir(), 'hookledger-fence-'))
})

afterEach(async () => {
  await bench.close()
  rmSync(directory, { recursive: true, force: true })
})

/** A process that looks: it remembers what it was told for as long as it lives. */
function process(
  file: string | null = null,
  unaskedSources: string[] = [],
  other: { readonly db?: Bench['db']; readonly installation?: string } = {},
): Fence {
  const { signals, config } = partsOf(bench.hookledger)
  return new Fence({
    db: other.db ?? bench.db,
    signals,
    policy: config.findings,
    installationId: async () =>
      other.installation ?? (await partsOf(bench.hookledger).installation()).id,
    unaskedSources,
    destinations: [
      { name: 'sms', knowsForMs: 0 },
      { name: 'email', knowsForMs: 3_600_000 },
    ],
    file,
  })
}

/** What an older backup would have of the numbers: smaller ones, or none of processes that came later. */
const older = (): Promise<unknown> => bench.rows('update fence_marks set beat = beat - 1')
const none = (): Promise<unknown> => bench.rows('delete from fence_marks')
/** What a promotion changes. */
const otherTimeline = (): Promise<unknown> =>
  bench.rows('update incarnations set timeline = timeline + 1')

const found = (): Promise<{ state: string; evidence: Record<string, unknown>; times: number }[]> =>
  bench.rows(
    `select state, evidence, times_seen::int as times from findings where kind = 'database_went_back'`,
  )

/** The database, where something happens once beside the next statement that says this. */
function interrupted(
  says: string,
  when: 'before' | 'after',
  happens: () => Promise<unknown>,
  inner = bench.db,
): { readonly db: Bench['db']; arm(): void; isArmed(): boolean } {
  let isArmed = false
  const db = new Proxy(inner, {
    get(target, key) {
      const value: unknown = Reflect.get(target, key, target)
      if (typeof value !== 'function') return value
      if (key !== 'query') return value.bind(target) as unknown
      return async (statement: Parameters<Bench['db']['query']>[0]) => {
        const isNow = isArmed && statement.text.includes(says)
        if (isNow) isArmed = false
        if (isNow && when === 'before') await happens()
        const answer = await target.query(statement)
        if (isNow && when === 'after') await happens()
        return answer
      }
    },
  })
  return { db, arm: () => void (isArmed = true), isArmed: () => isArmed }
}

async function look(fence: Fence, times = 1): Promise<(boolean | null)[]> {
  const seen: (boolean | null)[] = []
  for (let at = 0; at < times; at++) seen.push((await fence.look())?.lost ?? null)
  return seen
}

describe('a database that is what it was', () => {
  it('is written down once, and nothing is found of it', async () => {
    expect(await look(process(), 3)).toEqual([null, null, null])
    expect(await look(process(), 2)).toEqual([null, null])
    expect(await bench.rows('select follows, lost from incarnations')).toEqual([
      { follows: null, lost: null },
    ])
    expect(await found()).toEqual([])
  })

  it('is not taken for another one by many processes that look for the first time at once', async () => {
    const fences = Array.from({ length: 8 }, () => process())
    expect(
      (await Promise.all(fences.map((each) => each.look()))).every((each) => each === null),
    ).toBe(true)
    expect(await bench.rows('select count(*)::int as n from incarnations')).toEqual([{ n: 1 }])
  })

  it('keeps no number of a process that ended, and clears those of a killed one away after months', async () => {
    const [ended, killed] = [process(), process()]
    await look(ended)
    await look(killed)
    await ended.end()
    expect(await bench.rows('select count(*)::int as n from fence_marks')).toEqual([{ n: 1 }])
    await bench.rows(`update fence_marks set seen_at = seen_at - interval '89 days'`)
    await look(process())
    expect(await bench.rows('select count(*)::int as n from fence_marks')).toEqual([{ n: 2 }])
    await bench.rows("delete from fence_marks where seen_at > now() - interval '1 day'")
    await bench.rows(`update fence_marks set seen_at = seen_at - interval '2 days'`)
    await look(process())
    expect(await bench.rows('select beat::int as beat from fence_marks')).toEqual([{ beat: 1 }])
  })
})

describe('a database that forgot what it had confirmed', () => {
  it('is found by the process that was told, once, with what is known', async () => {
    const fence = process()
    await look(fence, 2)
    await older()
    expect(await look(fence, 3)).toEqual([true, null, null])
    const [finding, ...others] = await found()
    expect(others).toEqual([])
    expect(finding).toMatchObject({
      state: 'open',
      times: 1,
      evidence: { commits: 'lost', sources_without_records: null, sent_again_to: 'sms' },
    })
    expect(Date.parse(String(finding?.evidence['known_until']))).toBeLessThanOrEqual(
      Date.parse(String(finding?.evidence['noticed_at'])),
    )
  })

  it('is found where it goes back between the question and the next number', async () => {
    const between = interrupted('beat + 1', 'before', async () => {
      await older()
      await older()
    })
    const fence = process(null, [], { db: between.db })
    await look(fence, 3)
    const [before] = await bench.rows<{ at: Date }>('select seen_at as at from fence_marks')
    between.arm()
    expect(await look(fence, 2)).toEqual([true, null])
    expect(between.isArmed()).toBe(false)
    const [finding] = await found()
    expect(finding).toMatchObject({ evidence: { commits: 'lost' } })
    // and not when the number was raised again
    expect(finding?.evidence['known_until']).toBe(before?.at.toISOString())
  })

  it('is one finding, though another process writes it down after the number was raised', async () => {
    const other = process()
    await look(other, 3)
    const between = interrupted('beat + 1', 'after', async () => {
      await older()
      await older()
      await look(other)
    })
    const fence = process(null, [], { db: between.db })
    await look(fence, 3)
    between.arm()
    await look(fence, 3)
    expect(between.isArmed()).toBe(false)
    expect(await found()).toHaveLength(1)
  })

  it('is not found where a standby had not read all of the log yet when it was asked', async () => {
    const between = interrupted('select beat', 'before', async () => {
      await older()
    })
    const caughtUp = interrupted(
      'pg_is_in_recovery',
      'before',
      () => bench.rows('update fence_marks set beat = beat + 1'),
      between.db,
    )
    const fence = process(null, [], { db: caughtUp.db })
    await look(fence, 3)
    between.arm()
    caughtUp.arm()
    expect(await look(fence, 2)).toEqual([null, null])
    expect(caughtUp.isArmed()).toBe(false)
    expect(await found()).toEqual([])
  })

  it('was at work until a moment before the loss, though a younger process looked first', async () => {
    const witness = process()
    await look(witness, 2)
    await none()
    await bench.rows(
      `insert into fence_marks (mark_id, beat, seen_at) values (gen_random_uuid(), 5, now() - interval '1 hour')`,
    )
    expect(await look(process())).toEqual([null])
    expect(await look(witness)).toEqual([true])
    const [finding] = await found()
    expect(Date.parse(String(finding?.evidence['known_until']))).toBeLessThan(
      Date.now() - 3_000_000,
    )
  })

  it('gives no number again that a call or a subscriber may have been told', async () => {
    const next = (): Promise<{ n: string }[]> =>
      bench.rows(
        `select nextval(s)::text as n from unnest(array['outbox_lease_seq', 'outbox_attempts_attempt_id_seq', 'entitlement_telling_seq']) s`,
      )
    const fence = process()
    await look(fence, 2)
    for (const { n } of await next()) expect(Number(n)).toBeLessThan(1000)
    await older()
    await look(fence)
    for (const { n } of await next()) expect(Number(n)).toBeGreaterThan(1e12)
  })

  it('is found where the number is gone altogether', async () => {
    const fence = process()
    await look(fence)
    await none()
    expect(await look(fence, 2)).toEqual([true, null])
  })

  it('is one finding for all processes that find it, and each of them is told', async () => {
    const fences = Array.from({ length: 6 }, () => process())
    for (const fence of fences) await look(fence, 2)
    await older()
    const told = await Promise.all(fences.map((fence) => look(fence, 2)))
    expect(told).toEqual(fences.map(() => [true, null]))
    expect(await found()).toHaveLength(1)
    expect(await bench.rows('select count(*)::int as n from incarnations')).toEqual([{ n: 2 }])
  })

  it('is another finding when it happens again', async () => {
    const fence = process()
    await look(fence, 2)
    for (let at = 0; at < 2; at++) {
      await older()
      expect(await look(fence, 2)).toEqual([true, null])
    }
    expect(await found()).toHaveLength(2)
  })

  it('is found again by whoever dies between writing it down and raising the number, as the same one', async () => {
    const file = join(directory, 'fence.json')
    await look(process(file), 3)
    const before = readFileSync(file, 'utf8')
    await none()
    expect(await look(process(file))).toEqual([true])
    // the file as it was: its process was killed before it could keep what it knew then
    writeFileSync(file, before)
    await none()
    expect(await look(process(file), 2)).toEqual([true, null])
    expect(await found()).toHaveLength(1)
  })

  it('is found although everything is gone, the chain too', async () => {
    const fence = process()
    await look(fence, 2)
    await none()
    await bench.rows('delete from incarnations')
    expect(await look(fence, 2)).toEqual([true, null])
    expect(await found()).toMatchObject([{ evidence: { commits: 'lost', before: null } }])
  })
})

describe('a server that says that it is another one', () => {
  it('is found by a process that was told nothing before: commits are perhaps lost', async () => {
    await look(process())
    await otherTimeline()
    const [one, other] = [process(), process()]
    expect(await look(one, 2)).toEqual([false, null])
    expect(await look(other)).toEqual([null])
    const [finding] = await found()
    const evidence = finding?.evidence ?? {}
    expect(evidence['commits']).toBe('perhaps lost')
    expect(evidence['before']).not.toBe(evidence['now'])
  })

  it('has lost commits for sure once a process says so that was told of them, in the same finding', async () => {
    const witness = process()
    await look(witness, 2)
    await otherTimeline()
    await older()
    expect(await look(process())).toEqual([false])
    expect(await look(witness, 2)).toEqual([true, null])
    expect(await found()).toMatchObject([{ evidence: { commits: 'lost' } }])
    expect(await bench.rows('select lost from incarnations where follows is not null')).toEqual([
      { lost: true },
    ])
  })

  it('is named once it may be asked, so that what follows is told apart from it', async () => {
    await look(process())
    await bench.rows('update incarnations set system_identifier = null, timeline = null')
    expect(await look(process())).toEqual([null])
    expect(
      await bench.rows('select system_identifier is not null as named from incarnations'),
    ).toEqual([{ named: true }])
    await otherTimeline()
    expect(await look(process())).toEqual([false])
  })

  it('need not say who it is: then only numbers count, and doctor says so', async () => {
    await bench.pool.query('revoke execute on function pg_control_system() from public')
    await bench.pool
      .query(`create role fence_reader; grant usage on schema hookledger to fence_reader;
      grant execute on function database_identity to fence_reader`)
    await bench.pool.query('set role fence_reader').catch(() => {})
    const client = await bench.pool.connect()
    try {
      await client.query('set role fence_reader')
      const query = async <R extends object>({ text }: { text: string }): Promise<R[]> =>
        (await client.query<R & Record<string, unknown>>(text)).rows
      const db = { query, schema: bench.db.schema }
      expect(Object.values(await identityOf(db))).toEqual([null, null, expect.any(String)])
      expect((await fenceLimits(db, null))[0]).toContain('server identity cannot be read')
    } finally {
      await client.query('reset role')
      client.release()
      await bench.pool.query('grant execute on function pg_control_system() to public')
      await bench.pool.query('drop owned by fence_reader; drop role fence_reader')
    }
  })
})

describe('the file of a fence', () => {
  it('tells a process that starts what another one was told', async () => {
    const file = join(directory, 'fence.json')
    await look(process(file), 2)
    expect(await look(process(file), 2)).toEqual([null, null])
    await older()
    await older()
    expect(await look(process(file), 2)).toEqual([true, null])
    expect(await look(process(file))).toEqual([null])
    expect(await found()).toHaveLength(1)
  })

  it('is written before anybody is told, who may end at once and would be told at each start', async () => {
    const file = join(directory, 'fence.json')
    await look(process(file), 2)
    await older()
    let told = ''
    partsOf(bench.hookledger).signals.on('database.went_back', () => {
      told = readFileSync(file, 'utf8')
    })
    expect(await look(process(file))).toEqual([true])
    expect(told).toBe(readFileSync(file, 'utf8'))
  })

  it('may be kept by several processes at once', async () => {
    const file = join(directory, 'fence.json')
    const fences = Array.from({ length: 5 }, () => process(file))
    for (let round = 0; round < 5; round++)
      expect(await Promise.all(fences.map((fence) => fence.look()))).toEqual(fences.map(() => null))
    expect(await found()).toEqual([])
  })

  it('that several processes keep hides a loss from none of them', async () => {
    const file = join(directory, 'fence.json')
    const fences = Array.from({ length: 3 }, () => process(file))
    for (let round = 0; round < 3; round++) for (const fence of fences) await fence.look()
    await bench.rows('update fence_marks set beat = 1')
    for (const fence of fences) expect(await look(fence)).toEqual([true])
    for (const fence of fences) expect(await look(fence)).toEqual([null])
    expect(await found()).toHaveLength(1)
  })

  it('that several processes keep hides none either where the others raise its number first', async () => {
    const file = join(directory, 'fence.json')
    const [first, last] = [process(file), process(file)]
    await look(first)
    await look(last)
    await look(first)
    await older()
    expect(await look(first, 3)).toEqual([true, null, null])
    expect(await look(last, 2)).toEqual([true, null])
    expect(await found()).toHaveLength(1)
  })

  it('of another installation is refused and left as it is: its numbers say nothing of this database', async () => {
    const file = join(directory, 'fence.json')
    await look(process(file, [], { installation: '6f2b1f0e-0000-4000-8000-00000000000a' }), 2)
    const before = readFileSync(file, 'utf8')
    await none()
    await expect(process(file).look()).rejects.toThrow(
      'belongs to installation 6f2b1f0e-0000-4000-8000-00000000000a',
    )
    expect(readFileSync(file, 'utf8')).toBe(before)
    expect(await found()).toEqual([])
    expect(await bench.rows('select count(*)::int as n from fence_marks')).toEqual([{ n: 0 }])
  })

  it.each([
    ['', 'is not a Hookledger fence file'],
    ['{"mark":1}', 'is not a Hookledger fence file'],
    ['{"mark":"6f2b1f0e-0000-4000-8000-000000000000","beat":-0.5,"incarnations":[]}', 'fence file'],
  ])('that holds %j is refused and left as it is', async (text, says) => {
    const file = join(directory, 'fence.json')
    writeFileSync(file, text)
    await expect(process(file).look()).rejects.toThrow(says)
    expect(readFileSync(file, 'utf8')).toBe(text)
  })

  it('that cannot be written is a failure with its path, and the process remembers by itself', async () => {
    const file = join(directory, 'missing', 'fence.json')
    const fence = process(file)
    for (let at = 0; at < 5; at++)
      await expect(fence.look()).rejects.toThrow(`${file} cannot be written`)
    expect(await bench.rows('select count(*)::int as n from fence_marks')).toEqual([{ n: 1 }])
    const heard: unknown[] = []
    partsOf(bench.hookledger).signals.on('database.went_back', (each) => heard.push(each))
    await older()
    for (let at = 0; at < 3; at++)
      await expect(fence.look()).rejects.toThrow(`${file} cannot be written`)
    expect(await found()).toHaveLength(1)
    expect(heard).toMatchObject([{ lost: true }])
  })
})

describe('an app that works in its own process', () => {
  const app = (file: string): Hookledger =>
    createHookledger({ ...shopOptions, database: bench.database.pool(), fence: { file } })

  it('does not start with a file that cannot be kept, and doctor would say so', async () => {
    const file = join(directory, 'missing', 'fence.json')
    await expect(app(file).start()).rejects.toThrow(`${file} cannot be written`)
    expect(fenceFileProblem(file, 'any')).toContain(`${file} cannot be written`)
    expect(await bench.rows('select count(*)::int as n from fence_marks')).toEqual([{ n: 0 }])
    const kept = join(directory, 'fence.json')
    writeFileSync(kept, 'not ours')
    await expect(app(kept).start()).rejects.toThrow('is not a Hookledger fence file')
    expect(fenceFileProblem(kept, 'any')).toContain('is not a Hookledger fence file')
    rmSync(kept)
    expect(fenceFileProblem(kept, 'any')).toBeNull()
  })

  it('registers again what a database from before the last deploy does not know', async () => {
    const states = async (): Promise<unknown> =>
      bench.rows('select workflow, state from workflow_states order by workflow, state')
    const before = await states()
    await bench.hookledger.start()
    await bench.rows('delete from workflow_states')
    partsOf(bench.hookledger).signals.emit('database.went_back', { findingId: 'any', lost: true })
    await until(states, (now) => isDeepStrictEqual(now, before))
    expect(before).not.toEqual([])
  })
})

describe('what is said of a database that went back', () => {
  /** A pass over all kinds of record, or over so many. */
  const whole = (started: string, most?: number): Promise<unknown> => {
    const kinds = context().sources.flatMap(({ source }) => source.records?.kinds ?? [])
    return bench.rows(
      `insert into reconciliation_runs (run_id, source, how, actor, state, coverage, started_at, finished_at)
       values (gen_random_uuid(), 'stripe', 'manual', 'test', 'complete', $2, now() + $1::interval, now() + $1::interval)`,
      [started, Object.fromEntries(kinds.slice(0, most).map(({ kind }) => [kind, {}]))],
    )
  }
  const context = (): Parameters<typeof trackRestores>[0] => ({
    db: bench.db,
    sources: [...partsOf(bench.hookledger).config.sources.values()],
    settings: { lagMs: 120_000, stuckAfterMs: 0 },
  })
  const over = async (): Promise<number> => {
    await trackRestores(context())
    return (await found()).filter(({ evidence }) => evidence['provider_events'] === 'recovered')
      .length
  }

  const lostNow = async (): Promise<number | undefined> =>
    (await gauges(bench.db)).find(({ name }) => name === 'database_lost_commits')?.values[0]?.value

  async function goBack(unasked: string[] = []): Promise<void> {
    const fence = process(null, unasked)
    await look(fence, 2)
    await older()
    await look(fence)
  }

  it('has its events recovered when a whole pass began after all that is missing was older than the lag', async () => {
    await goBack()
    expect(await over()).toBe(0)
    await whole('-1 minutes')
    await whole('1 minutes')
    expect(await over()).toBe(0)
    await whole('121 seconds')
    expect(await over()).toBe(1)
  })

  it('has not recovered them after a pass over some kinds of record', async () => {
    await goBack()
    await whole('10 minutes', 1)
    expect(await over()).toBe(0)
    await whole('10 minutes')
    expect(await over()).toBe(1)
  })

  it.each([[[]], [['other']]])('stays open until it is dismissed (no API: %j)', async (unasked) => {
    await goBack(unasked)
    await whole('10 minutes')
    expect(await over()).toBe(1)
    const [{ state, evidence }] = await found()
    expect(state).toBe('open')
    expect(evidence['not_recoverable']).toContain(
      `spends, grants, erasures, merges and customer links from ${evidence['known_until']} to ${evidence['noticed_at']}`,
    )
    await bench.rows(
      `update findings set state = 'dismissed', dismissed_evidence = evidence, dismissed_until = now() + interval '1 day'`,
    )
    expect(await trackRestores(context())).toBe(1)
    expect(await found()).toMatchObject([{ state: 'closed' }])
  })

  it('is said by audit, by doctor and by the first page', async () => {
    const broken = async (): Promise<string[]> =>
      (await audit(bench.db, defaultAuditLimits)).checks
        .filter(({ holds }) => !holds)
        .map(({ check }) => check)
    expect(await broken()).not.toContain('database_went_back')
    expect(await wentBackProblems(bench.db)).toEqual({ lost: [], perhaps: [] })
    await goBack()
    expect(await broken()).toContain('database_went_back')
    expect(await wentBackProblems(bench.db)).toEqual({
      lost: [expect.stringContaining('are lost')],
      perhaps: [],
    })
    const { found } = await diagnoseCauses(bench.db, partsOf(bench.hookledger).config)
    expect(found[0]).toMatchObject({ code: 'database_went_back', kind: 'finding' })
    expect(await lostNow()).toBe(1)
  })

  it('breaks no promise where nobody misses a commit', async () => {
    await look(process())
    await otherTimeline()
    expect(await look(process())).toEqual([false])
    const { checks } = await audit(bench.db, defaultAuditLimits)
    expect(checks.find(({ check }) => check === 'database_went_back')?.holds).toBe(true)
    expect(await wentBackProblems(bench.db)).toEqual({
      lost: [],
      perhaps: [expect.stringContaining('the database was promoted or restored')],
    })
    const { found } = await diagnoseCauses(bench.db, partsOf(bench.hookledger).config)
    expect(found.find(({ code }) => code === 'database_went_back')?.severity).toBe('warn')
    expect(await lostNow()).toBe(0)
  })

  it('names the destinations that do not know any more what they were sent in the time that is missing', async () => {
    const witness = process()
    await look(witness, 2)
    await none()
    await bench.rows(
      `insert into fence_marks (mark_id, seen_at) values (gen_random_uuid(), now() - interval '2 hours')`,
    )
    await look(witness)
    expect(await found()).toMatchObject([{ evidence: { sent_again_to: 'email, sms' } }])
  })
})

describe('the check in one statement', () => {
  it.each([
    ['a lower mark', older],
    ['a missing mark', none],
    [
      'a newer incarnation',
      () =>
        bench.rows(
          'insert into incarnations (follows, lost) select incarnation_id, true from incarnations',
        ),
    ],
  ])('leaves %s to the full check', async (_, change) => {
    const fence = process()
    const also = { text: 'nothing as (select)' }
    await look(fence, 2)
    expect(await fence.advance(also)).toBe(true)
    await change()
    expect(await fence.advance(also)).toBe(false)
    expect(await look(fence)).toEqual([true])
  })
})
