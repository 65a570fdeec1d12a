/** Which group of `.ci/run` each test file belongs to. Run with a group's name, it prints the files. */
import { testFiles, type TestFile } from './test-files.ts'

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

/** The `long` tests of these folders are in `billing`, and all others in `faults`. */
const billingFolders: readonly string[] = ['billing', 'buyer', 'cases', 'providers']

/** A tag decides before the folder. The files of `npm test` run in `default`, whatever this returns. */
export function groupOf({ path, tags }: TestFile): string {
  const [, folder = ''] = path.split('/')
  if (tags.includes('core')) return 'default'
  if (tags.includes('patroni')) return 'patroni'
  if (tags.includes('long')) return billingFolders.includes(folder) ? 'billing' : 'faults'
  return (
    Object.keys(groupFolders).find((group) => groupFolders[group]!.includes(folder)) ?? 'default'
  )
}

if (process.argv[1] === import.meta.filename)
  for (const file of testFiles()) if (groupOf(file) === process.argv[2]) console.log(file.path)
