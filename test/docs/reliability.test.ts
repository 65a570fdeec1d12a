import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { isUndecided, readRecords } from '../../campaign/record.ts'
import { strikingMs } from '../../campaign/schedule.ts'
import { documentRows } from '../../campaign/summary.ts'

const docs = join(import.meta.dirname, '../../docs')
const page = readFileSync(join(docs, 'internals/fault-matrix.md'), 'utf8')

/** Rows of the tables: an id, and what it says it is done by. */
const rows = [...page.matchAll(/^\| (F\d\d|SEC-\d\d) +\| .*? \| (.*?) \|$/gm)].map(
  ([, id = '', by = '']) => ({ id, by: by.trim() }),
)
const numbers = (prefix: string, last: number): string[] =>
  Array.from({ length: last }, (_, at) => `${prefix}${String(at + 1).padStart(2, '0')}`)

describe('docs/internals/fault-matrix.md', () => {
  it('has a row for each fault of the catalog and each threat to receiver, ledger and console', () => {
    expect(rows.map(({ id }) => id)).toEqual([...numbers('F', 68), ...numbers('SEC-', 21)])
  })

  it.each(rows)('$id names existing tests', ({ by }) => {
    const files = [...by.matchAll(/`([^`]+)`/g)].map(([, file = '']) => join(docs, '..', file))
    expect(files).not.toEqual([])
    for (const file of files) {
      expect([file, existsSync(file)]).toEqual([file, true])
      expect(readFileSync(file, 'utf8')).toMatch(/^\s*(it|test)\b[.(]/m)
    }
  })
})

describe('the campaigns of docs/internals/fault-matrix.md', () => {
  const records = readRecords(join(docs, '../campaign/results.jsonl'))
  const explainedSeeds = [...page.matchAll(/^Seed (\d+) failed /gm)].map(([, seed]) => seed)
  const told = new Map(
    [...page.matchAll(/^\| ([^|]+?) +\| (.*?) +\|$/gm)].map(([, name = '', what = '']) => [
      name,
      what,
    ]),
  )

  it('are of one commit, each with 20 seconds of faults, and none failed without an explanation', () => {
    const failed = records.filter((record) => record.violations.length > 0 && !isUndecided(record))
    expect(failed.map(({ seed }) => seed)).toEqual(explainedSeeds)
    expect(
      records.filter(({ violations }) => violations.length === 0).length,
    ).toBeGreaterThanOrEqual(100)
    expect(new Set(records.map(({ seed }) => seed)).size).toBe(records.length)
    expect(records.every(({ faultsMs }) => strikingMs(faultsMs) >= 20_000)).toBe(true)
    expect(new Set(records.map(({ commit }) => commit)).size).toBe(1)
    expect(records[0]?.commit).toMatch(/^[0-9a-f]{7,}$|^v/)
    expect(records[0]?.commit).not.toContain('dirty')
  })

  it.each(documentRows(records))('has what the results say of %s', (name, what) => {
    expect(told.get(name)).toBe(what)
  })
})
