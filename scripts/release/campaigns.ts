/** The campaigns of a release. Their records are kept under the hash of their inputs, seed by seed. */
import { isUndecided, readRecords } from '../../campaign/record.ts'
import { git, type Checkout } from '../checks/checkout.ts'
import { inputsOf } from '../checks/inputs.ts'
import { Result } from '../checks/results.ts'
import { run } from '../checks/run.ts'
import { read } from './edits.ts'

const needed = 20
const mostInconclusive = 10

export const campaignsOf = (checkout: Checkout): Result =>
  new Result(
    checkout,
    'campaigns',
    inputsOf(checkout, ['scripts/campaign.mjs', 'campaign/main.ts']),
  )

export const recordsFileOf = ({ stem }: Result): string => `${stem}.jsonl`

/** Runs seeds until 20 have held. A seed never runs twice, so a failure stays until the source changes. */
export async function runCampaigns(result: Result): Promise<void> {
  const file = recordsFileOf(result)
  const manual = read('docs/internals/fault-matrix.md')
  for (let before = -1; ;) {
    const records = readRecords(file)
    const held = records.filter(({ violations }) => violations.length === 0).length
    const broken = records
      .filter((record) => record.violations.length > 0 && !isUndecided(record))
      .filter(({ seed }) => !manual.includes(`\nSeed ${seed} failed `))
    if (broken.length > 0)
      return result.record(`Seeds ${broken.map(({ seed }) => seed).join(', ')} failed: ${file}`)
    if (held >= needed) return result.record(null)
    if (records.length === before) return result.record('The campaigns did not start.')
    if (records.filter(isUndecided).length > mostInconclusive)
      return result.record(`Too many were inconclusive. Read and remove ${file}.`)
    before = records.length
    const seeds = String(records.length + needed - held)
    // A later commit with the same inputs continues the series of the first.
    const commit = records[0]?.commit ?? git('rev-parse', '--short=8', 'HEAD')
    await run(
      [
        process.execPath,
        'scripts/campaign.mjs',
        '--seeds',
        seeds,
        '--no-shrink',
        '--results',
        file,
      ],
      { HOOKLEDGER_COMMIT: commit },
    )
  }
}
