/** Selects test files, and runs those that have not passed yet on today's contents of their inputs. */
import { parseArgs } from 'node:util'
import { Checkout, git, gitPaths } from './checks/checkout.ts'
import { inputsOfTest } from './checks/inputs.ts'
import { report } from './checks/results.ts'
import { hasShared, runTests, testsOf } from './checks/tests.ts'
import { isInCi, isQuick, projectOf, testFiles, type TestFile } from './test-files.ts'

const usage = `npm run test:changed -- [OPTION...]  run the files that your change can affect
npm run test:rest -- [OPTION...]     run the files that .ci/run leaves out
npm run test:all -- [OPTION...]      run every file
  --since COMMIT  compare with this commit instead of main
  --shard 2/8     run only the second of eight parts
  --full          run the long tests at full size
  --again         also run the files that have passed already
  --list          only print the selected files`

function refuse(problem: string): never {
  console.error(`${problem}\n${usage}`)
  process.exit(2)
}

function readArguments() {
  const flag = { type: 'boolean', default: false } as const
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        since: { type: 'string', default: 'main' },
        shard: { type: 'string', default: '1/1' },
        full: flag,
        again: flag,
        list: flag,
      },
    })
  } catch (error) {
    return refuse((error as Error).message)
  }
}

const { values, positionals } = readArguments()

function affected(): TestFile[] {
  let base: string
  try {
    base = git('merge-base', values.since, 'HEAD')
  } catch {
    refuse(`Git does not know "${values.since}". Name the commit to compare with in --since.`)
  }
  const changed = [
    ...gitPaths('diff', '--name-only', '--no-renames', base),
    ...gitPaths('ls-files', '--others', '--exclude-standard'),
  ]
  if (changed.length === 0) console.error(`No file differs from ${values.since}.`)
  const checkout = new Checkout()
  return testFiles().filter((file) => changed.some(inputsOfTest(checkout, file).has))
}

const selections: Record<string, () => TestFile[]> = {
  changed: affected,
  // What .ci/run adds to `npm test`.
  ci: () => testFiles().filter((file) => isInCi(file) && !isQuick(file)),
  rest: () => testFiles().filter((file) => !isInCi(file)),
  all: testFiles,
}

const select = selections[positionals.join(' ')] ?? refuse(`Unexpected: ${positionals.join(' ')}`)
const [, shard = 0, shards = 0] = (/^(\d+)\/(\d+)$/.exec(values.shard) ?? []).map(Number)
if (shard < 1 || shard > shards) refuse(`--shard must look like 2/8, but is "${values.shard}".`)

// Dealing out the files project by project gives each shard its part of the longest ones.
const selected = select()
  .sort((a, b) => projectOf(a).localeCompare(projectOf(b), 'en'))
  .filter((_, index) => index % shards === shard - 1)
const files = selected.filter(({ needs }) => hasShared || needs !== 'shared')
if (files.length < selected.length)
  console.error('NOT RUN: the shared tests, because ../shared is missing')

if (values.list) for (const { path } of files) console.log(path)
else {
  const tests = testsOf(new Checkout(), files, values.full)
  const due = tests.filter(({ result }) => values.again || result.state !== 'passed')
  console.log(`Selected ${tests.length} test files, of which ${due.length} need to run.`)
  const hasSucceeded = await runTests(due, values.full)
  process.exitCode = report(tests.map(({ result }) => result)) && hasSucceeded ? 0 : 1
}
