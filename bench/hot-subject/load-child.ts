/** An app process with a pool of 10 per address. It makes one kind of call for as long as it is asked to. */
import { randomInt } from 'node:crypto'
import type pg from 'pg'
import { createBenchPool } from '../server.ts'
import { callsOn, type Call } from './calls.ts'

export interface Load {
  readonly url: string
  readonly schema: string
  readonly call: string
  /** A subject, or the number of subjects from `user:0` to choose from. */
  readonly subject: string | number
  readonly callers: number
  readonly ms: number
}

export interface Done {
  readonly calls: number
  readonly ms: number
  readonly memoryMb: number
}

const pools = new Map<string, pg.Pool>()
const opened = new Map<string, Record<string, Call>>()

async function run({ url, schema, call, subject, callers, ms }: Load): Promise<Done> {
  const pool = pools.get(url) ?? createBenchPool(url, 10)
  const known = opened.get(url + schema) ?? callsOn(pool, schema)
  pools.set(url, pool)
  opened.set(url + schema, known)
  const startedAt = performance.now()
  let calls = 0
  const caller = async (): Promise<void> => {
    for (; performance.now() - startedAt < ms; calls++) {
      const name = typeof subject === 'string' ? subject : `user:${randomInt(subject)}`
      if (!(await known[call]?.(name))) throw new Error(`${call} returned a wrong result`)
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
  const memoryMb = process.resourceUsage().maxRSS / 1024
  return { calls, ms: performance.now() - startedAt, memoryMb }
}

process.on('message', async (load: Load) => process.send?.(await run(load)))
process.on('disconnect', () => process.exit(0))
process.send?.({})
