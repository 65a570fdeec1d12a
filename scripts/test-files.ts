/** What each test file needs, which its suffix says, and how it runs, which the tags at its top say. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export const root: string = join(import.meta.dirname, '..')

/** A file declares each of its tags in a line such as `// @module-tag slow`. Vitest refuses any other. */
export const tags = {
  slow: 'Takes more than a few seconds, so `npm test` leaves it out.',
  long: 'Takes minutes, so `.ci/run` leaves it out too.',
  core: 'Always runs in `.ci/run`, whatever its folder.',
  isolated: 'Loads a configuration, mocks a module or replaces a global, so it shares no modules.',
  crash: 'Starts and kills many processes, so it runs after the tests that it would starve.',
  infrastructure: 'Installs packages or runs servers of its own, and runs after the kills.',
  patroni: 'Needs Patroni and etcd.',
}

export interface TestFile {
  /** Relative to the checkout. */
  readonly path: string
  readonly needs: 'nothing' | 'db' | 'system' | 'shared'
  readonly tags: readonly (keyof typeof tags)[]
}

export function testFiles(): TestFile[] {
  return readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.test.ts') && !file.startsWith('across/stacks/fixtures/'))
    .map((file) => `test/${file}`)
    .sort()
    .map((path) => ({
      path,
      needs: /\.(db|system|shared)\.test\.ts$/.exec(path)?.[1] ?? 'nothing',
      tags: readFileSync(join(root, path), 'utf8').match(/(?<=^\/\/ @module-tag )\S+/gm) ?? [],
    })) as TestFile[]
}

/** The project of vitest.config.ts that runs the file. */
export function projectOf({ path, needs, tags }: TestFile): string {
  if (tags.includes('crash') && tags.includes('isolated'))
    throw new Error(`${path} cannot be isolated, because the crash tests share their workers.`)
  if (needs === 'shared') return 'shared'
  if (tags.includes('patroni')) return 'patroni'
  if (tags.includes('infrastructure')) return 'infrastructure'
  if (tags.includes('crash')) return tags.includes('long') ? 'long' : 'crash'
  if (needs === 'system' || tags.includes('slow') || tags.includes('long'))
    return tags.includes('isolated') ? 'slow-isolated' : 'slow'
  if (tags.includes('isolated')) return 'isolated'
  return needs === 'db' ? 'db' : 'unit'
}

/** The projects of `npm test`. */
export const quickProjects: readonly string[] = ['unit', 'db', 'isolated']

export const isQuick = (file: TestFile): boolean => quickProjects.includes(projectOf(file))

/** Of these folders, `.ci/run` has time for only the quick files and those with the tag `core`. */
export const lengthyFolders: readonly string[] = [
  'across/compatibility',
  'across/infrastructure',
  'across/lives',
  'across/proofs',
  'across/stacks',
  'base/postgres',
  'base/telemetry',
  'campaign',
  'cli',
  'console',
  'demo',
  'engine/maintenance',
  'examples',
  'library/calls',
  'library/import',
  'monitoring/health',
  'operator',
  'recovery',
  'testing',
]

/** Whether the file is in one of these folders of `test/`. */
export const isIn = ({ path }: TestFile, ...folders: readonly string[]): boolean =>
  folders.some((folder) => path.startsWith(`test/${folder}/`))

/** Whether `.ci/run` runs the file. `.ci/run rest` runs all others. */
export function isInCi(file: TestFile): boolean {
  if (isQuick(file) || file.tags.includes('core')) return true
  return !file.tags.includes('long') && !isIn(file, ...lengthyFolders)
}
