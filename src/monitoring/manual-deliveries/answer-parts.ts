/** What an answer needs of an instance. */
import type { BillingParts } from '../../billing/calls/sellers.ts'
import type { WorkContexts } from '../../library/calls/engine-contexts.ts'

export interface AnswerParts extends BillingParts {
  contexts(): Promise<WorkContexts>
}
