/** The job queues that the benchmarks compare with. A run installs the versions of the published figures. */
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'
import type pg from 'pg'

const versions = { 'pg-boss': '12.45.0', 'graphile-worker': '0.18.1' }

export const peersFolder: string = resolve('.build/bench-peers')
const manifest = join(peersFolder, 'package.json')
const load = createRequire(manifest)

/** Installs them unless they are there, and returns their versions for the report. */
export function installPeers(): Readonly<Record<string, string>> {
  mkdirSync(peersFolder, { recursive: true })
  writeFileSync(manifest, JSON.stringify({ private: true, dependencies: versions }))
  const flags = ['--no-audit', '--prefer-offline', '--ignore-scripts']
  execFileSync('npm', ['install', ...flags], { cwd: peersFolder })
  return versions
}

/** The calls of pg-boss that the benchmarks make. */
export interface Boss {
  start(): Promise<unknown>
  createQueue(queue: string): Promise<void>
  send(queue: string, data: object): Promise<unknown>
  insert(queue: string, jobs: readonly { data: object }[]): Promise<unknown>
  fetch<T>(queue: string, options: { batchSize: number }): Promise<{ id: string; data: T }[]>
  complete(queue: string, ids: string | string[], data?: null, options?: object): Promise<unknown>
  stop(options: { graceful: boolean }): Promise<void>
}

/** The option that makes pg-boss use this pool or client. */
export function bossDb(db: pg.Pool | pg.PoolClient): object {
  return { db: { executeSql: (text: string, values: unknown[]) => db.query(text, values) } }
}

/** Starts pg-boss with one queue, and without its maintenance. */
export async function startBoss(pool: pg.Pool, schema: string, queue: string): Promise<Boss> {
  const { PgBoss } = load('pg-boss') as { PgBoss: new (options: object) => Boss }
  const boss = new PgBoss({ ...bossDb(pool), schema, supervise: false, schedule: false })
  await boss.start()
  await boss.createQueue(queue)
  return boss
}

interface Runner {
  addJob(task: string, payload: object): Promise<unknown>
  stop(): Promise<void>
}

/** Starts graphile-worker. It fetches and completes jobs in batches, which it does not by default. */
export function startGraphile(options: {
  readonly pgPool: pg.Pool
  readonly schema: string
  readonly concurrency: number
  readonly taskList: Readonly<Record<string, (payload: unknown) => Promise<void>>>
}): Promise<Runner> {
  const { run, Logger } = load('graphile-worker') as {
    run: (options: object) => Promise<Runner>
    Logger: new (factory: () => () => void) => object
  }
  const worker = { localQueue: { size: 200 }, completeJobBatchDelay: 50, failJobBatchDelay: 50 }
  const logger = new Logger(() => () => {})
  return run({ ...options, logger, noHandleSignals: true, preset: { worker } })
}
