// @module-tag slow
// @module-tag isolated
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { LedgerDatabase, type LedgerFixture } from '../operator/ledger-fixture.ts'
import { run, type Ran } from './memory-world.ts'

const config = join(import.meta.dirname, '../../examples/shop/hookledger.config.ts')
let database: LedgerDatabase
let fixture: LedgerFixture
let id: string

beforeAll(async () => {
  database = await LedgerDatabase.create()
  fixture = database.committing()
  await fixture.cleanHistory()
  id = await fixture.finding({ kind: 'paid_twice', order: '1001', evidence: { payment: 'pi_2' } })
})
afterAll(() => database.drop())

function hookledger(...line: string[]): Promise<Ran> {
  return run([...line, '--config', config], {
    variables: { DATABASE_URL: database.url, USER: 'ada' },
  })
}

const acts = (): Promise<object[]> =>
  fixture.sql(
    `select act, target, reason, actor, details from hookledger.operator_acts where target = 'finding:' || $1 order by act_id`,
    [id],
  )

describe('hookledger problems assign', () => {
  it('wants an owner and a reason', async () => {
    expect((await hookledger('problems', 'assign', id, '--reason', 'r')).code).toBe(2)
    expect((await hookledger('problems', 'assign', id, '--owner', 'bob')).code).toBe(2)
    for (const owner of ['bob\u001b[31m', 'bob\neve', 'x'.repeat(201)])
      expect(
        (await hookledger('problems', 'assign', id, '--owner', owner, '--reason', 'r')).code,
      ).toBe(2)
    expect(await acts()).toEqual([])
  })

  it('gives it to somebody, recorded with who and why', async () => {
    const line = ['problems', 'assign', id.slice(0, 8), '--owner', 'bob', '--reason', 'knows them']
    const { code, stdout } = await hookledger(...line)
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(`^“Paid twice” .${id.slice(0, 8)}.*ops.*bob`),
    ])
    expect(await acts()).toEqual([
      {
        act: 'findings assign',
        target: `finding:${id}`,
        reason: 'knows them',
        actor: 'ada',
        details: { from: 'ops', to: 'bob' },
      },
    ])
  })
})

describe('an unknown filter value', () => {
  it.each([
    ['problems list --owner', 'operatoins', 'operations'],
    ['dead list --type', 'refund.craeted', 'refund.created'],
    ['dead replay --type', 'refund.craeted', 'refund.created'],
    ['replay --type', 'refund.craeted', 'refund.created'],
  ])('of %s is a warning that names the known values', async (line, typo, meant) => {
    const run = (value: string) => hookledger(...line.split(' '), value, '--json', '--quiet')
    expect(await run(meant)).toMatchObject({ code: 0, stderr: '' })
    const { code, stdout, stderr } = await run(typo)
    expect(code).toBe(0)
    expect(stdout).not.toContain(typo)
    expect(stderr).toContain(`"${typo}", did you mean "${meant}"?`)
    expect(stderr.split('Known values: ')[1]).toContain(meant)
  })

  it('is not one that only stored rows have, and is printed as text', async () => {
    await fixture.put(await fixture.event({ id: 'evt_plan', type: 'plan.created' }), 'dead')
    const types = await hookledger('dead', 'list', '--type', 'plan.created,x\u001b[31m')
    expect(types.stdout).toContain('evt_plan')
    expect(types.stderr).toMatch(/^warning: unknown --type "x.*plan\.created.*\n$/)
    expect(types.stderr).not.toContain('\u001b')
    await fixture.finding({ kind: 'underpaid', order: '1001', evidence: {} })
    expect((await hookledger('problems', 'list', '--owner', 'ops')).stderr).toBe('')
  })
})

describe('hookledger problems list --kind', () => {
  it('refuses a kind that there is not, with the nearest that there is', async () => {
    const { code, stdout, stderr } = await hookledger('problems', 'list', '--kind', 'paid_twise')
    expect([code, stdout]).toEqual([2, ''])
    expect(stderr).toContain('no problem is of kind "paid_twise", did you mean "paid_twice"?')
  })

  it('takes a kind of the engine that nothing has, and one that only a workflow makes', async () => {
    const none = await hookledger('problems', 'list', '--kind', 'over_refunded')
    expect([none.code, none.stdout]).toEqual([
      0,
      expect.stringMatching(/^no problems in this list/),
    ])
    await fixture.finding({ kind: 'address_odd', order: '1001', evidence: {} })
    const own = await hookledger('problems', 'list', '--kind', 'address_odd')
    expect([own.code, own.stdout]).toEqual([0, expect.stringContaining('Address odd') as string])
  })

  it('says what is wrong with a limit below zero', async () => {
    const { code, stderr } = await hookledger('problems', 'list', '--limit', '-1')
    expect([code, stderr]).toEqual([
      2,
      'hookledger: --limit must be a positive whole number, not "-1" (HKL_CLI_USAGE)\n',
    ])
  })

  it('has one code for an id that no finding has, whichever command is asked', async () => {
    for (const line of [
      ['problems', 'show'],
      ['problems', 'assign', '--owner', 'bob', '--reason', 'r'],
      ['repair', 'plan'],
    ]) {
      const { code, stderr } = await hookledger(...line, 'ffffffff')
      expect([code, stderr]).toEqual([1, expect.stringContaining('HKL_FINDING_UNKNOWN') as string])
    }
  })
})

describe('hookledger problems dismiss', () => {
  it('wants a day to come, and a reason', async () => {
    const dismiss = (...more: string[]): Promise<Ran> =>
      hookledger('problems', 'dismiss', id, ...more)
    expect((await dismiss('--until', '2001-01-01', '--reason', 'r')).stderr).toMatch(
      /--until.*2001-01-01.*HKL_CLI_USAGE/,
    )
    expect((await dismiss('--until', 'soon', '--reason', 'r')).code).toBe(2)
    expect((await dismiss('--until', '2100-01-01')).code).toBe(2)
    for (const until of ['2027-02-31', '99999-01-01']) {
      const { code, stderr } = await dismiss('--until', until, '--reason', 'r')
      expect([code, stderr]).toEqual([
        2,
        expect.stringContaining('--until must be a time') as string,
      ])
    }
  })

  it('dismisses it until then, and says so where it is shown', async () => {
    const line = ['problems', 'dismiss', id, '--until', '2100-01-01', '--reason', 'a gift']
    const { code, stdout } = await hookledger(...line, '--actor', 'eve', '--json')
    expect(code).toBe(0)
    expect(JSON.parse(stdout)).toMatchObject({
      finding_id: id,
      state: 'dismissed',
      until: '2100-01-01T00:00:00.000Z',
    })
    expect(await acts()).toMatchObject([{}, { act: 'findings dismiss', actor: 'eve' }])
    expect((await hookledger('problems', 'show', id)).stdout).toContain(
      'dismissed until 2100-01-01',
    )
    expect((await hookledger('problems')).stdout).not.toContain('paid_twice')
  })

  it('leaves one alone that is closed', async () => {
    const closed = await fixture.finding({ kind: 'underpaid', order: '1001', state: 'closed' })
    const line = ['problems', 'dismiss', closed, '--until', '2100-01-01', '--reason', 'r']
    const { code, stderr } = await hookledger(...line)
    expect(code).toBe(1)
    expect(stderr).toContain('HKL_FINDING_NOT_OPEN')
  })
})
