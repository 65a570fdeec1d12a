/** The package as users get it: packed once per test run and installed outside the checkout. */
import { execFile } from 'node:child_process'
import { hash } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import pg from 'pg'
import { databaseUrl } from './test-database.ts'
import { withUsersDeadlines } from './deadlines.ts'

export const root = join(import.meta.dirname, '../..')
const manifest = JSON.parse(fs.readFileSync(join(root, 'package.json'), 'utf8'))

/** `name@version`, at the version that the checkout uses. */
export const pinned = (name: string): string => `${name}@${manifest.devDependencies[name]}`

/** A user's environment: nothing from the test runner or for Hookledger, and telemetry off. */
export function userEnvironment(extra: NodeJS.ProcessEnv = {}): NodeJS.ProcessEnv {
  const dropped =
    /^(?:VITEST|NODE_ENV$|NODE_PATH$|TEST$|DATABASE_URL$|STRIPE_|npm_(?:package|lifecycle|config_local))/
  return {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !dropped.test(name))),
    NODE_EXTRA_CA_CERTS: process.env['INSTALL_CA_CERTS'],
    ...withUsersDeadlines,
    NO_COLOR: '1',
    NEXT_TELEMETRY_DISABLED: '1',
    CHECKPOINT_DISABLE: '1',
    DO_NOT_TRACK: '1',
    ...extra,
  }
}

async function runIn(cwd: string, [command, ...args]: string[], env = {}): Promise<string> {
  try {
    return (await promisify(execFile)(command, args, { cwd, env: userEnvironment(env) })).stdout
  } catch (error) {
    throw new Error(`${error.message}\n${error.stdout}`, { cause: error })
  }
}

/** The path of the tarball. The first test file of a run builds it while the others wait. */
export async function packedTarball(): Promise<string> {
  // To save the build while you work on a test, name a tarball that you have packed.
  if (process.env['HOOKLEDGER_TARBALL']) return process.env['HOOKLEDGER_TARBALL']
  const lock = new pg.Client(databaseUrl('postgres'))
  await lock.connect()
  try {
    const { rows } = await lock.query(
      `select pg_advisory_lock(hashtext('pack')), pg_postmaster_start_time()::text as run`,
    )
    const folder = join(root, '.build/packed', hash('sha1', `${rows[0].run} ${process.ppid}`))
    const tarball = join(folder, `hookledger-${manifest.version}.tgz`)
    if (fs.existsSync(tarball)) return tarball
    await runIn(root, [process.execPath, 'scripts/build.mjs', folder])
    fs.writeFileSync(join(folder, 'package.json'), JSON.stringify({ ...manifest, scripts: {} }))
    await runIn(folder, ['npm', 'pack'])
    fs.rmSync(join(folder, 'dist'), { recursive: true })
    return tarball
  } finally {
    await lock.end()
  }
}

/** An empty project in a temporary folder, or a copy of the checkout's folder `from`. */
export function createProject(from?: string) {
  const dir = fs.mkdtempSync(join(tmpdir(), 'hookledger-project-'))
  const project = {
    dir,
    /** Resolves with stdout. Rejects with all output if the command fails. */
    run: (command: string[], env: NodeJS.ProcessEnv = {}, folder = '.') =>
      runIn(join(dir, folder), command, env),
    install: (...packages: string[]) =>
      runIn(dir, ['npm', 'install', '--no-audit', '--no-fund', '--prefer-offline', ...packages]),
    read: (path: string) => fs.readFileSync(join(dir, path), 'utf8'),
    write(path: string, content: string | object) {
      fs.mkdirSync(dirname(join(dir, path)), { recursive: true })
      fs.writeFileSync(
        join(dir, path),
        typeof content === 'string' ? content : JSON.stringify(content),
      )
    },
    copy(source: string, to = '.') {
      const filter = (path: string) => !/\/(?:node_modules|\.next|\.hookledger)$/.test(path)
      fs.cpSync(join(root, source), join(dir, to), { recursive: true, filter })
    },
    remove: () => fs.promises.rm(dir, { recursive: true, force: true }),
  }
  project.write('package.json', { private: true, type: 'module' })
  if (from !== undefined) project.copy(from)
  return project
}

export type Project = ReturnType<typeof createProject>

/** A project with the packed package and these others installed, without their install scripts. */
export async function installPacked(packages: string[], from?: string): Promise<Project> {
  const project = createProject(from)
  await project.install('--ignore-scripts', await packedTarball(), ...packages)
  return project
}
