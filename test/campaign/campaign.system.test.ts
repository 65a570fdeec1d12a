// @module-tag long
// @module-tag crash
/**
 * One short campaign of the product as it is, and one of each product that is wrong on purpose: what finds nothing wrong
 * with those would find nothing at all.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, it } from 'vitest'
import { mutants } from '../../campaign/mutants.ts'
import type { CampaignRecord } from '../../campaign/record.ts'
import { compiled } from '../support/compiled.ts'
import { isFull, sampled, sized } from '../support/size.ts'
import { withUsersDeadlines } from '../support/deadlines.ts'

const directory = mkdtempSync(join(tmpdir(), 'hookledger-campaign-'))
afterAll(() => rmSync(directory, { recursive: true, force: true }))

/** Runs one campaign as a person would; resolves with its exit code and what it printed. */
function run(
  ...args: string[]
): Promise<{ readonly code: number | null; readonly record: CampaignRecord }> {
  return new Promise((resolve, reject) => {
    // Only a mutant's failure is expected. Any other keeps its logs, tables and sessions in the default folder.
    const keep = args.includes('--mutant') ? ['--keep', join(directory, 'kept')] : []
    const child = spawn(process.execPath, [compiled('campaign/main.ts'), ...keep, ...args], {
      stdio: ['ignore', 'pipe', 'inherit'],
      env: { ...process.env, ...withUsersDeadlines },
    })
    let said = ''
    child.stdout.on('data', (chunk: Buffer) => (said += chunk.toString()))
    child.once('error', reject)
    child.once('exit', (code) => {
      const at = said.indexOf('{\n')
      if (at === -1) return reject(new Error(`no record: ${said}`))
      resolve({ code, record: JSON.parse(said.slice(at)) as CampaignRecord })
    })
  })
}

const broken = ({ violations }: CampaignRecord): string[] => [
  ...new Set(violations.map(({ invariant }) => invariant)),
]

const size = sized({ small: ['--seconds', '20', '--orders', '30'], full: [] })

describe('a campaign', () => {
  it('of the product as it is breaks nothing, and something happened in it', async () => {
    const { code, record } = await run('--seed', 'long', ...size)
    expect(record.violations, 'see .hookledger/campaign/failed/long').toEqual([])
    expect(code).toBe(0)
  })

  it.each(
    sampled(1, [
      ['acknowledges-first', /^I1_/],
      ['sends-anew', /^I8_mail_differs$/],
      ['never-reconciles', /^L2_not_here$/],
    ] as const),
  )('of a product that %s is broken, and says by what', async (mutant, invariant) => {
    expect(mutants).toContain(mutant)
    const { code, record } = await run(
      ...[
        '--seed',
        'long',
        '--seconds',
        '20',
        '--orders',
        '60',
        '--rest',
        '20',
        '--mutant',
        mutant,
      ],
    )
    expect(code).toBe(3)
    expect(broken(record).some((each) => invariant.test(each))).toBe(true)
  })

  // The second refund can come late, so this one needs the whole time to settle.
  it.runIf(isFull)('of a product that requests anew finds the second refund', async () => {
    const { record } = await run('--seed', 'long', '--mutant', 'requests-anew')
    expect(broken(record)).toContain('I3_refund_unasked')
  })
})
