/** The released versions, checked out from this repository's history and compiled. */
import { execFile, execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import pg from 'pg'
import { compile } from '../../../scripts/compile.mjs'
import { localEnv } from '../../support/compiled.ts'
import { databaseUrl } from '../../support/test-database.ts'

const root = join(import.meta.dirname, '../../..')

export const releases = {
  '0.1.0': '229b97c',
  '0.2.0': '80b85a2',
  '0.3.0': '5a176c1',
  '0.4.0': 'a4dffc5',
  '0.5.0': '7705db48',
  '0.6.0': '26620501',
  '0.7.0': 'd4cddf29',
  '0.8.0': '9b66de5b',
  '0.9.0': 'eb8f5e95',
  '0.10.0': '61118ba1',
  '0.11.0': '1b321e78',
  '0.12.0': 'dafde21e',
  '0.13.0': '1218b0b8',
}

const versions = Object.keys(releases)

/** This release and every later one, so that a test covers a new release as soon as it is pinned. */
export const since = (first: keyof typeof releases) => versions.slice(versions.indexOf(first))

/** The releases that may run on today's schema, during a deploy or after a rollback. */
export const runnable = since('0.12.0')

/** The latest release, whose names and results the current source must keep. */
export const previous = versions.at(-1)

/** The compiled checkout, in which `hookledger` means the current source. */
export const current = join(root, '.build')

/**
 * Returns three folders, which are kept between runs. `source` is the release's checkout. `released`
 * is its compiled form, with this folder's programs. `upgraded` has the same examples and programs,
 * but there `hookledger` means the current source.
 */
export async function checkOutRelease(version: keyof typeof releases) {
  const folder = join(current, 'releases', releases[version])
  const source = join(folder, 'source')
  const released = join(source, '.build')
  const upgraded = join(folder, 'upgraded')
  const lock = new pg.Client(databaseUrl('postgres'))
  await lock.connect()
  try {
    await lock.query('select pg_advisory_lock(hashtext($1))', [folder])
    if (!fs.existsSync(source)) extract(releases[version], source)
    await compile(source, ['examples', 'test/across/compatibility'])
    for (const name of ['examples', 'test']) copyNewer(join(released, name), join(upgraded, name))
  } finally {
    await lock.end()
  }
  return { source, released, upgraded }
}

function extract(commit: string, source: string) {
  const unfinished = `${source}-unfinished`
  fs.rmSync(unfinished, { recursive: true, force: true })
  const programs = join(unfinished, 'test/across/compatibility')
  fs.mkdirSync(dirname(programs), { recursive: true })
  const paths = ['src', 'migrations', 'examples', 'test/types', 'package.json', 'tsconfig.json']
  const archive = execFileSync('git', ['archive', commit, ...paths], { maxBuffer: 1 << 28 })
  execFileSync('tar', ['-x', '-C', unfinished], { input: archive })
  fs.mkdirSync(join(unfinished, 'console'))
  fs.symlinkSync(import.meta.dirname, programs)
  fs.renameSync(unfinished, source)
}

/** Unchanged files are left in place, because another test file may be running them. */
function copyNewer(from: string, to: string) {
  const filter = (source: string, target: string) =>
    !fs.existsSync(target) ||
    fs.statSync(source).isDirectory() ||
    fs.statSync(source).mtimeMs > fs.statSync(target).mtimeMs
  fs.cpSync(from, to, { recursive: true, filter })
}

/** Starts a compiled program in `directory`. The promise has the process as `child`. */
export function startIn(directory: string, args: string[], env = {}) {
  return promisify(execFile)(process.execPath, args, {
    cwd: directory,
    env: localEnv(env),
    maxBuffer: 1 << 26,
  })
}

/** Runs a compiled program in `directory` and returns its output. */
export async function runIn(directory: string, args: string[], env = {}): Promise<string> {
  return (await startIn(directory, args, env)).stdout
}

/** Runs the command line of the version that `directory` uses. */
export async function runCliIn(directory: string, args: string[], env = {}): Promise<string> {
  const own = join(directory, 'src/cli/main.js')
  if (args[0] === 'migrate' && env.DATABASE_URL) {
    const pool = new pg.Pool({ connectionString: env.DATABASE_URL })
    await outliveHeartbeats(pool).finally(() => pool.end())
  }
  const main = fs.existsSync(own) ? own : join(current, 'src/cli/main.js')
  return runIn(directory, [main, ...args], env)
}

/** Runs that command line with the example shop's configuration. */
export const runShopCli = (directory, url, ...args) =>
  runCliIn(directory, [...args, '--config', 'examples/shop/hookledger.config.js'], {
    DATABASE_URL: url,
  })

/** A killed process of a release before 0.12.0 makes `migrate` refuse for 30 seconds. This skips them. */
export async function outliveHeartbeats(pool: pg.Pool) {
  await pool.query(`do $$ begin
    update hookledger.processes set seen_at = now() - interval '31 seconds'
    where seen_at > now() - interval '30 seconds' and version ~ '^0[.]([0-9]|1[01])[.]';
  exception when undefined_table or invalid_schema_name then end $$`)
}

/** Returns a function that reads every row of the tables and views that exist now, in today's columns. */
export async function rowReader(pool: pg.Pool) {
  await outliveHeartbeats(pool)
  const column = async (text: string) => (await pool.query({ text, rowMode: 'array' })).rows.flat()
  const reads = await column(
    `select format('select %L || row(%s)::text from hookledger.%I', table_name,
                   string_agg(quote_ident(column_name), ','), table_name)
     from information_schema.columns where table_schema = 'hookledger' group by table_name`,
  )
  return () => column(reads.join(' union all '))
}
