/** Checks that connected accounts' events are delivered. They need an endpoint of their own, which is easy to forget. */
import type { ResolvedConfig } from '../../../library/config/options.ts'
import { endpointProblem } from '../../../recovery/reconciliation/compare/endpoints.ts'
import { RecordsError } from '../../../engine/workflow/provider-reads/records.ts'

const readMs = 15_000

/**
 * One line for each source with `connect` that has no Connect endpoint, or one that lacks a type of `orders`.
 *
 * @param isProvenOnly - Leave out the endpoints that could not be read.
 */
export async function connectProblems(
  { sources, orders }: ResolvedConfig,
  isProvenOnly: boolean = false,
): Promise<string[]> {
  const problems: string[] = []
  for (const { name, source } of sources.values()) {
    if (source.records?.connectEndpoints === undefined) continue
    // A handler's types may be meant for the platform's own account.
    const needed = (orders?.options.accounts && source.payments?.types) || []
    const problem = await source.records.connectEndpoints(AbortSignal.timeout(readMs)).then(
      (endpoints) =>
        endpoints.some(({ enabled }) => enabled)
          ? (endpointProblem(endpoints, needed, null)?.text ?? null)
          : 'none is enabled: add one that listens to connected accounts, and put its secret in signingSecrets',
      (error: unknown) => {
        if (error instanceof RecordsError)
          return isProvenOnly ? null : `it cannot be checked: ${error.message}`
        throw error
      },
    )
    if (problem !== null) problems.push(`the Connect endpoint of source "${name}": ${problem}`)
  }
  return problems
}
