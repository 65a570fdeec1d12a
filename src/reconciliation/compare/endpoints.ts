/**
 * Whether the provider delivers what the workflows need: an endpoint that is switched off, lacks a type or
 * speaks another version of the API loses events without a word, and reconciliation would hide it.
 */
import { isSameRelease } from '../../core/api-release.ts'
import { finding } from '../../workflow/finding-kinds.ts'
import { KeyRefused, RecordsError, type EndpointState } from '../../workflow/records.ts'
import { accountSource, type CompareContext } from '../id-set.ts'
import type { CompareInput, Discrepancy } from '../ports.ts'

/** Null: the provider cannot be asked about its endpoints, or did not answer. */
export async function endpointDiscrepancies(
  ctx: CompareContext,
  { source, signal }: Pick<CompareInput, 'source' | 'signal'>,
): Promise<readonly Discrepancy[] | null> {
  const { records } = source.source
  if (records?.endpoints === undefined) return null
  const handled = [...(ctx.registry.types.get(source.name) ?? [])].sort()
  let problem: string | null
  try {
    const endpoints = await records.endpoints(source.account, signal)
    problem = endpointProblem(endpoints, handled, records.apiVersion ?? null)
  } catch (error) {
    // a key that may not read endpoints is no reason to give up the comparison
    if (!(error instanceof RecordsError)) throw error
    if (!(error instanceof KeyRefused)) return null
    problem = `the endpoint cannot be checked: ${error.fix}`
  }
  if (problem === null) return []
  const at = await accountSource(ctx, source, source.account)
  const figures = { source: source.name, account: source.account, problem }
  return [
    {
      draft: finding('endpoint_unfit', `endpoints:${source.account}`, figures),
      source: at.text,
      orderId: null,
      eventKey: null,
      sourceId: at.sourceId,
      reference: null,
    },
  ]
}

/** What is wrong, in words; null: everything that is handled is delivered. */
export function endpointProblem(
  endpoints: readonly EndpointState[],
  handled: readonly string[],
  apiVersion: string | null,
): string | null {
  if (handled.length === 0) return null
  const enabled = endpoints.filter((each) => each.enabled)
  if (enabled.length === 0)
    return endpoints.length === 0
      ? 'the provider delivers to no endpoint'
      : `every endpoint is disabled: ${urlsOf(endpoints)}`
  const delivered = new Set(enabled.flatMap(({ types }) => types ?? []))
  const missing = enabled.some(({ types }) => types === null)
    ? []
    : handled.filter((type) => !delivered.has(type))
  const problems: string[] = []
  if (missing.length > 0) problems.push(`not delivered: ${missing.join(', ')}`)
  const fits = enabled.some(
    ({ apiVersion: own }) => own === null || isSameRelease(own, apiVersion ?? own),
  )
  if (apiVersion !== null && !fits) {
    const versions = [...new Set(enabled.map(({ apiVersion: own }) => own ?? ''))].sort()
    problems.push(
      `delivered in API version ${versions.join(', ')}, records are read in ${apiVersion}`,
    )
  }
  return problems.length === 0 ? null : problems.join('; ')
}

function urlsOf(endpoints: readonly EndpointState[]): string {
  return endpoints.map(({ url }) => url.replace(/[?#].*/, '')).join(', ')
}
