/** Where the repository's `demo/` joins a session of `dev`. The package has no demo, and leaves the slot empty. */
import type { Database } from '../../base/postgres/executor.ts'
import type { WebhookSender } from '../../testing/simulators/stripe/webhook-sender.ts'
import type { CommandWorld } from '../command.ts'
import type { Output } from '../format/output.ts'
import type { Project } from '../project.ts'
import type { Mail } from './mail.ts'
import type { Provider } from './provider.ts'

/** A session that is ready for buyers. */
export interface DemoStage {
  readonly world: CommandWorld
  readonly out: Output
  readonly project: Project
  readonly provider: Provider
  readonly mail: Mail
  readonly sender: WebhookSender
  readonly db: Database
  /** Where the receiver and the app's routes are. */
  readonly url: string
  /** The same server's address for a person, which outlives a reload. */
  readonly printedUrl: string
  readonly consoleUrl: string | undefined
  readonly signal: AbortSignal
}

/** `play` runs once in a run of `dev`, and not after a reload. */
export const demoSlot: { play?: (stage: DemoStage) => Promise<void> } = {}
