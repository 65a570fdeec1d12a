import type { ResolvedConfig } from '../../config/options.ts'
import type { Signals } from '../../core/signals.ts'
import type { Database } from '../../postgres/executor.ts'
import type { Installation } from '../../postgres/migrate.ts'

/** What an operator action needs of a configured Hookledger. */
export interface AdminContext {
  readonly config: ResolvedConfig
  readonly signals: Signals
  database(): Database
  installation(): Promise<Installation>
}
