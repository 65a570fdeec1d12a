import { describe, expect, it } from 'vitest'
import { reconciliationText } from '../../../src/cli/format/status-reconciliation.ts'
import type {
  CheckpointView,
  ReconciliationStatus,
  RunView,
} from '../../../src/operator/findings/reconciliation.ts'

const now = Date.parse('2026-11-30T12:00:00Z')
const ago = (ms: number): string => new Date(now - ms).toISOString()

function checkpoint(kind: string, ageMs: number, inWork = false): CheckpointView {
  return {
    source: 'stripe:acct_1:live',
    kind,
    through: ago(ageMs),
    age_ms: ageMs,
    moved_at: ago(ageMs),
    in_work: inWork,
    deep_at: null,
  }
}

function run(more: Partial<RunView>): RunView {
  return {
    run_id: 'r1',
    source: 'stripe',
    how: 'scheduled',
    actor: 'reconciler',
    state: 'complete',
    coverage: {},
    calls: 42,
    injected: 7,
    opened: 2,
    closed: 1,
    repaired: 0,
    error: null,
    started_at: ago(20_000),
    seen_at: ago(10_000),
    finished_at: ago(10_000),
    ...more,
  }
}

function report(more: Partial<ReconciliationStatus>): ReconciliationStatus {
  const repairs = { applied: 0, unverified: 0, oldest_unverified_age_ms: null }
  return { checkpoints: [], runs: [], repairs, ...more }
}

describe('reconciliation in the status', () => {
  it('says nothing where there is none', () => {
    expect(reconciliationText(report({}))).toEqual([])
  })

  it('gives each source the age of its oldest frequent checkpoint, and what its last pass did', () => {
    const checkpoints = [checkpoint('event', 125_000), checkpoint('refund', 400_000, true)]
    const repairs = { applied: 3, unverified: 1, oldest_unverified_age_ms: 5000 }
    const text = reconciliationText(report({ checkpoints, runs: [run({})], repairs })).join('\n')
    expect(text).toMatch(/stripe:acct_1:live +up to 2 min 5 s ago +2 kinds +1 running/)
    expect(text).toMatch(/last run for stripe \(scheduled\) complete .*: 42 calls, 7 recovered/)
    expect(text).toContain('2 problems opened, 1 closed')
    expect(text).toContain('3 repairs, 1 not verified yet')
  })
})
