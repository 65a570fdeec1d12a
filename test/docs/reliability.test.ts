import { readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { isUndecided, readRecords } from '../../campaign/record.ts'
import { strikingMs } from '../../campaign/schedule.ts'
import { documentRows } from '../../campaign/summary.ts'

const docs = join(import.meta.dirname, '../../docs')
const page = readFileSync(join(docs, 'internals/fault-matrix.md'), 'utf8')

const patterns = [...page.matchAll(/`([\w/-]+\*[\w*]*)`/g)].map(([, pattern = '']) => pattern)

it('docs/internals/fault-matrix.md names existing tests', () => {
  const exists = (pattern: string): boolean => {
    const name = new RegExp(`^${basename(pattern).replaceAll('*', '.*')}\\.test\\.ts$`)
    return readdirSync(join(docs, '../test', dirname(pattern))).some((file) => name.test(file))
  }
  expect(patterns).not.toEqual([])
  expect(patterns.filter((pattern) => !exists(pattern))).toEqual([])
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
    ).toBeGreaterThanOrEqual(20)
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
