/**
 * Checks that the provider delivers what the workflows handle. A disabled endpoint, a missing event type or
 * another API version loses events silently, and recovery would hide that.
 */
import type { EndpointFailure } from '../../../base/core/failure-codes.ts'
import { isSameRelease } from '../../../base/core/api-release.ts'
import { finding } from '../../../engine/workflow/finding-kinds.ts'
import {
  EndpointUnmatched,
  KeyRefused,
  RecordsError,
  type EndpointState,
  type Records,
} from '../../../engine/workflow/provider-reads/records.ts'
import { discrepancy, type Discrepancy } from '../findings/discrepancy.ts'
import { openFindings } from '../findings/read.ts'
import { accountSource, type ConfiguredSourceLike } from '../provider/sources.ts'
import type { CompareDeps } from './judge-records.ts'

/** Null if the provider does not list its endpoints, or did not respond. */
export async function checkEndpoints(
  deps: CompareDeps,
  source: ConfiguredSourceLike,
  signal: AbortSignal,
): Promise<readonly Discrepancy[] | null> {
  if (source.source.records?.endpoints === undefined) return null
  const checksVersion = !(await isVersionReported(deps, source.name))
  const problem = await readEndpoints(deps.registry, source, checksVersion, signal)
  if (problem === undefined) return null
  if (problem === null) return []
  const at = await accountSource(deps.db, source, source.account)
  const figures = {
    source: source.name,
    account: source.account,
    problem: problem.text,
    cause_code: problem.code,
    ...(problem.types !== undefined && { cause_detail: problem.types }),
    ...(problem.option !== undefined && { option: problem.option }),
  }
  const draft = finding('endpoint_unfit', `endpoints:${source.account}`, figures)
  return [discrepancy(draft, { source: at.text, sourceId: at.sourceId })]
}

/** Null if the endpoints fit. Undefined if the provider does not list them, or did not respond. */
export async function readEndpoints(
  registry: CompareDeps['registry'],
  source: ConfiguredSourceLike,
  checksVersion: boolean,
  signal: AbortSignal,
): Promise<EndpointProblem | null | undefined> {
  const { records, payments } = source.source
  if (records?.endpoints === undefined) return undefined
  const isReadByApp = (type: string): boolean => {
    const { plain, workflows = [] } = registry.candidates(source.name, type) ?? {}
    return plain != null || workflows.some(({ workflow }) => workflow.builtIn === undefined)
  }
  const isNeeded = (type: string): boolean =>
    isReadByApp(type) || payments?.optionalTypes?.includes(type) !== true
  const handled = [...(registry.types.get(source.name) ?? [])].filter(isNeeded).sort()
  // Billing and orders read every version.
  const hasVersion = handled.some(isReadByApp) && checksVersion
  try {
    const endpoints = await records.endpoints(source.account, signal)
    return problemOfEachKind(
      endpoints,
      handled,
      hasVersion ? records : { ...records, apiVersion: undefined },
    )
  } catch (error) {
    // A key that may not read endpoints must not stop the comparison.
    if (!(error instanceof RecordsError)) throw error
    if (error instanceof EndpointUnmatched)
      return handled.length === 0
        ? null
        : { text: error.message, code: 'unmatched', option: error.option }
    if (error instanceof KeyRefused)
      return { text: `the endpoint cannot be checked: ${error.fix}`, code: 'unreadable' }
    return undefined
  }
}

/** One cause gets one finding. */
async function isVersionReported({ db }: CompareDeps, source: string): Promise<boolean> {
  for await (const page of openFindings(db, ['api_version_differs']))
    if (page.some(({ evidence }) => evidence['source'] === source)) return true
  return false
}

/** An account's own endpoints and its Connect endpoints get different events, so neither replaces the other. */
function problemOfEachKind(
  endpoints: readonly EndpointState[],
  handled: readonly string[],
  records: Records,
): EndpointProblem | null {
  const check = (some: readonly EndpointState[]): EndpointProblem | null =>
    endpointProblem(some, handled, records.apiVersion ?? null)
  const own = endpoints.filter(({ isConnect }) => !isConnect)
  const connect = endpoints.filter(({ isConnect }) => isConnect)
  if (own.length === 0 || connect.length === 0) return check(endpoints)
  if (records.connectEndpoints === undefined) return check(own)
  // A handled type may be meant for only one kind, so the types are checked across both.
  const alone = (label: string, some: readonly EndpointState[]): EndpointProblem | null => {
    const problem = check(some.map((each) => ({ ...each, types: null })))
    return problem && { ...problem, text: `for ${label}, ${problem.text}` }
  }
  return (
    check(endpoints) ?? alone("the platform's account", own) ?? alone('connected accounts', connect)
  )
}

interface EndpointProblem {
  readonly text: string
  readonly code: EndpointFailure
  /** The event types that it lacks. */
  readonly types?: string
  readonly option?: string | undefined
}

/** Null if every handled type is delivered. */
export function endpointProblem(
  endpoints: readonly EndpointState[],
  handled: readonly string[],
  apiVersion: string | null,
): EndpointProblem | null {
  if (handled.length === 0) return null
  const enabled = endpoints.filter((each) => each.enabled)
  if (enabled.length === 0)
    return endpoints.length === 0
      ? { text: 'the provider delivers to no endpoint', code: 'none' }
      : { text: `every endpoint is disabled: ${urlsOf(endpoints)}`, code: 'disabled' }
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
  if (problems.length === 0) return null
  const text = problems.join('; ')
  return missing.length > 0
    ? { text, code: 'types', types: missing.join(', ') }
    : { text, code: 'version' }
}

function urlsOf(endpoints: readonly EndpointState[]): string {
  return endpoints.map(({ url }) => url.replace(/[?#].*/, '')).join(', ')
}
