/**
 * The example projects as their users run them: the package is built, each project has it in its node_modules, its database is
 * prepared by its own `npx hookledger migrate`, and its own `npm test` runs.
 */
import { execFile } from 'node:child_process'
import {
  chmodSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { createTestDatabase } from '../support/test-database.ts'

const root = join(import.meta.dirname, '../..')
const examples = join(root, 'examples/testing')
const run = promisify(execFile)

let directory: string

/** The projects, and a node_modules of theirs with the package as it would be published. */
beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'hookledger-testing-'))
  cpSync(examples, directory, { recursive: true })
  const modules = join(directory, 'node_modules')
  const installed = join(modules, 'hookledger')
  mkdirSync(installed, { recursive: true })
  for (const name of readdirSync(join(root, 'node_modules')))
    if (!['hookledger', '.bin'].includes(name))
      symlinkSync(join(root, 'node_modules', name), join(modules, name))
  const programs = join(modules, '.bin')
  mkdirSync(programs)
  for (const name of readdirSync(join(root, 'node_modules/.bin')))
    if (name !== 'hookledger')
      symlinkSync(join(root, 'node_modules/.bin', name), join(programs, name))
  cpSync(join(root, '.build/package.json'), join(installed, 'package.json'))
  cpSync(join(root, '.build/src'), join(installed, 'src'), { recursive: true })
  symlinkSync(join(root, 'migrations'), join(installed, 'migrations'))
  const program = join(installed, 'src/cli/main.js')
  chmodSync(program, 0o755)
  symlinkSync(program, join(programs, 'hookledger'))
})
afterAll(() => rmSync(directory, { recursive: true, force: true }))

interface Ended {
  readonly code: number
  readonly output: string
}

/** Runs a command in a project; answers how it ended. One that does not end by itself has no exit code. */
async function runIn(
  project: string,
  url: string,
  command: string,
  args: readonly string[],
): Promise<Ended> {
  const env: NodeJS.ProcessEnv = {
    PATH: process.env['PATH'],
    HOME: directory,
    DATABASE_URL: url,
    NO_COLOR: '1',
  }
  try {
    const cwd = join(directory, project)
    const { stdout, stderr } = await run(command, args, { cwd, env, timeout: 180_000 })
    return { code: 0, output: stdout + stderr }
  } catch (error) {
    const { code, stdout, stderr } = error as { code: number; stdout: string; stderr: string }
    return { code, output: stdout + stderr }
  }
}

const npmTest = (project: string, url: string): Promise<Ended> =>
  runIn(project, url, 'npm', ['test', '--silent'])

const passed = {
  vitest: /Tests\s+5 passed \(5\)/,
  jest: /Tests:\s+5 passed, 5 total/,
  'node-test': /pass 5\b/,
}

describe.each(Object.entries(passed))('the example for %s', (project, tests) => {
  it('passes with the package that is published', async () => {
    const database = await createTestDatabase()
    try {
      const prepared = await runIn(project, database.url, 'npx', [
        'hookledger',
        'migrate',
        '--environment',
        'test',
      ])
      expect(prepared.code, prepared.output).toBe(0)
      const { code, output } = await npmTest(project, database.url)
      expect(output).toMatch(tests)
      expect(code, output).toBe(0)
    } finally {
      await database.drop()
    }
  })

  it('fails and ends where the database was not prepared', async () => {
    const database = await createTestDatabase()
    try {
      const { code, output } = await npmTest(project, database.url)
      expect(output).toContain('hookledger migrate')
      expect(code).toBe(1)
    } finally {
      await database.drop()
    }
  })

  it('has the same workflow, shop and provider as the others', () => {
    for (const file of ['sale.ts', 'shop.ts', 'hookledger.config.ts', 'provider.ts'])
      expect(readFileSync(join(examples, project, file), 'utf8')).toBe(
        readFileSync(join(examples, 'vitest', file), 'utf8'),
      )
  })
})

it('a fault in the workflow fails the example: its tests are not decoration', async () => {
  const file = join(directory, 'node-test/sale.ts')
  const text = readFileSync(file, 'utf8')
  const broken = text.replace("to: 'refunded'", "to: 'paid'")
  expect(broken).not.toBe(text)
  writeFileSync(file, broken)
  const { code, output } = await npmTest('node-test', 'postgresql://127.0.0.1:1/none')
  writeFileSync(file, text)
  expect(code).not.toBe(0)
  expect(output).toContain('in every order of the events')
})
