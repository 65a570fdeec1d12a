/**
 * Comparison, wired: it reads the ledger without locks, decides on copies by what the worker decides by, and
 * writes findings by the ledger's own statements.
 */
import type { Signals } from '../core/signals.ts'
import { operationAdder } from '../outbox/add.ts'
import { createOutboxPort } from '../outbox/outbox-port.ts'
import { Ledger } from '../ledger/ledger.ts'
import type { Database } from '../postgres/executor.ts'
import type { Installation } from '../postgres/migrate.ts'
import { createComparison } from './compare/compare.ts'
import { createFindingsWriter } from './findings/write.ts'
import type { Comparison, FindingsWriter, Preview } from './ports.ts'
import { createPreview } from './preview/preview.ts'
import type { ResolvedConfig } from '../config/options.ts'

/** What it is wired from. */
export interface ComparisonParts {
  readonly db: Database
  readonly installed: Installation
  readonly config: ResolvedConfig
  readonly signals: Signals
}

/** Comparison, with what it and others compare by. */
export interface WiredComparison {
  readonly comparison: Comparison
  readonly preview: Preview
  readonly findings: FindingsWriter
}

/** Wires it. */
export function comparisonOf(parts: ComparisonParts): WiredComparison {
  const { db, installed, config, signals } = parts
  const { registry, environment, limits } = config
  const ledger = new Ledger(db, installed, config.findings)
  const outbox = createOutboxPort(installed.id, config.destinations)
  const findings = createFindingsWriter(db.schema, ledger)
  const preview = createPreview({ db, ledger, registry, environment, outbox })
  const comparison = createComparison({
    db,
    ledger,
    preview,
    findings,
    registry,
    environment,
    sources: [...config.sources.values()],
    settings: config.reconcileByHand,
    identityRetentionDays: limits.identityRetentionDays,
    dueMs: config.findings.dueMs,
    lockTimeoutMs: limits.lockTimeoutMs,
    signals,
    escalation: config.escalation,
    addOperation: operationAdder(db.schema, installed.id, config.destinations),
  })
  return { comparison, preview, findings }
}
