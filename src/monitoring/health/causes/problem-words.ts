/** One problem in the words of its cause, so that no page or command gives it another name or other advice. */
import { fetchCodeOf } from '../stored-errors.ts'
import type { StoredError } from '../../../base/core/failure-codes.ts'
import { adviceFor, evidenceOf } from '../../registry/finding-kinds.ts'
import { type Evidence } from '../../../engine/workflow/kinds/kind.ts'
import { originOf, originIn } from '../../../engine/workflow/kinds/operation.ts'
import type { Cause, FoundCause } from './cause.ts'
import { operationWords } from './destinations.ts'
import type { Facts } from './facts.ts'
import { wordsFor, errorKinds } from './finding-words.ts'
import { deadEventWords } from './hooks.ts'

export interface Problem {
  readonly kind: string
  readonly evidence: unknown
  /** The stored failure of its event or unfinished operation, or of the event that cannot record its payment. */
  readonly failure?:
    | (StoredError & {
        readonly hook?: string | null
        readonly order?: string | null
        /** The operation has another attempt. */
        readonly isRetried?: boolean
      })
    | null
    | undefined
}

/** An event with an error but no stored failure is waiting for a fetch that fails. */
export function failingEventProblem(stored: StoredError, failure: Problem['failure']): Problem {
  return failure
    ? { kind: 'dead_event', evidence: {}, failure }
    : {
        kind: 'fetch_overdue',
        evidence: { error: stored.error, origin: originOf(fetchCodeOf(stored)) },
      }
}

export type ProblemWords = Pick<Cause, 'title' | 'action'> &
  Partial<Pick<Cause, 'code' | 'name' | 'reason'>>

/** What its cause would say if this were its only case. Its advice can quote an error. */
export function problemWords({ kind, evidence: stored, failure }: Problem): ProblemWords {
  const evidence = evidenceOf({ kind, evidence: stored })
  const isSlow = evidence['retried'] === true
  if (failure && (kind === 'dead_event' || kind === 'paid_there'))
    return deadEventWords(failure, failure.hook ?? null, failure.order ?? null, isSlow)
  if (failure)
    return operationWords(
      String(evidence['destination']),
      failure,
      kind === 'operation_dead',
      kind === 'operation_dead' ? isSlow : failure.isRetried,
    )
  const { title, action } = wordsFor({ kind, evidence })
  return { title, action: errorKinds.includes(kind) ? adviceFor({ kind, evidence }) : action }
}

/**
 * The words that the overview has for an open problem now. They differ from its own if it is a symptom, as a failing
 * fetch is of a revoked key, or if its advice is unsafe while another cause lasts.
 */
export function presentWords(
  problem: Problem,
  found: readonly FoundCause[],
  groups: Facts['findings'],
): Pick<Cause, 'title' | 'action'> {
  const own = problemWords(problem)
  const causes = found.filter((each) => isCauseOf(each, problem, own))
  // One hook can fail with several errors, each of which is a cause.
  const error = withoutIds(problem.failure?.error ?? '')
  const cause = causes.find(({ reason }) => withoutIds(reason).includes(error)) ?? causes[0]
  const group = groups.find(({ id, kind }) => id === cause?.id && kind === cause.name)
  // A group's ordinary advice is that of its first case, and can have that one's ids.
  const isOrdinary = group !== undefined && problemWords(group).action === cause?.action
  if (cause === undefined || isOrdinary) return own
  // The cause's title counts the other buyers' events too.
  const isOwnTitle =
    group !== undefined || problem.kind === 'dead_event' || problem.kind === 'paid_there'
  return { title: isOwnTitle ? own.title : cause.title, action: cause.action }
}

function withoutIds(text: string): string {
  return text.replace(/\S+/g, (word) => (/[\d@]/.test(word) ? '' : word))
}

function isCauseOf(cause: FoundCause, { kind, evidence }: Problem, own: ProblemWords): boolean {
  if (own.reason !== undefined)
    return cause.code === own.code && cause.name === own.name && cause.reason.startsWith(own.reason)
  if (!cause.explains.includes(`findings ${kind}`)) return false
  if (cause.name === kind) return true
  const { source = cause.name } = Object(evidence) as Evidence
  if (kind !== 'fetch_overdue') return source === cause.name
  return (
    originIn(Object(evidence) as Evidence) === (cause.code === 'hook_fails' ? 'app' : 'provider')
  )
}
