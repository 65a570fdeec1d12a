/** Which group of `.ci/run` each test file belongs to. Run with a group's name, it prints the files. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'

/** The folders of `test/` that belong to each group. A folder that is not listed is in `default`. */
export const groupFolders: Readonly<Record<string, readonly string[]>> = {
  default: [],
  billing: ['lives'],
  releases: ['compatibility'],
  tools: ['cli', 'dev', 'examples', 'simulators'],
  console: ['api', 'console', 'health', 'observe', 'operator'],
  stacks: ['stacks'],
  faults: [
    'app',
    'campaign',
    'import',
    'infrastructure',
    'maintenance',
    'postgres',
    'proofs',
    'reconciliation',
    'repair',
  ],
  patroni: [],
}

/** The `.long` tests of these folders are in `billing`, and all others in `faults`. */
const billingFolders: readonly string[] = ['billing', 'buyer', 'cases', 'providers']

/** Every test file, relative to the checkout. */
export function testFiles(): string[] {
  return readdirSync(join(import.meta.dirname, '../test'), { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.test\.tsx?$/.test(file) && !file.startsWith('stacks/fixtures/'))
    .map((file) => `test/${file}`)
    .sort()
}

/** A suffix decides before the folder. The files of `npm test` run in `default`, whatever this returns. */
export function groupOf(file: string): string {
  const [, folder = ''] = file.split('/')
  if (file.includes('.core.')) return 'default'
  if (file.includes('.patroni.')) return 'patroni'
  if (file.includes('.long.')) return billingFolders.includes(folder) ? 'billing' : 'faults'
  return (
    Object.keys(groupFolders).find((group) => groupFolders[group]!.includes(folder)) ?? 'default'
  )
}

if (process.argv[1] === import.meta.filename)
  for (const file of testFiles()) if (groupOf(file) === process.argv[2]) console.log(file)
