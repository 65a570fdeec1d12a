/** What the rules of the causes read. They are pure. */
import type { ResolvedConfig } from '../../../library/config/options.ts'
import type { Server } from '../signals/server.ts'
import type { Snapshot } from '../snapshot.ts'

export const causeSignals = [
  'invocations',
  'roles',
  'decidedAt',
  'batch',
  'waiting',
  'failingEvents',
  'replayable',
  'fetches',
  'failingFetches',
  'destinations',
  'failingOperations',
  'findings',
  'sources',
  'webhooks',
  'disputes',
  'openSkipped',
  'unverifiedRepairs',
  'retention',
  'hasRestoreCheck',
] as const

export interface Facts extends Snapshot<(typeof causeSignals)[number]> {
  /** Absent for a reader whose cost must not grow with the waiting events. */
  readonly unservedSales?: Snapshot<'unservedSales'>['unservedSales']
  readonly config: ResolvedConfig
  readonly server: Server
  /** Set for a reader who may not see what was bought. */
  readonly hidesProducts?: boolean
  /** Set if events wait for a configuration that was rolled back. */
  readonly rollback: string | undefined
}
