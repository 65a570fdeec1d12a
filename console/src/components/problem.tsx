/** Failures, told where they happened: what failed, its code, what to do next. */
import type { ReactNode } from 'react'
import { Problem } from '../problem.ts'
import { visibleText } from '../visible-text.ts'
import { plainText } from '../words.ts'
import { Icon } from './icons.tsx'

/** A banner for a failed reading or act. `again` offers to try once more. */
export function ProblemBanner({
  problem,
  again,
}: {
  problem: Error | null | undefined
  again?: (() => void) | undefined
}): ReactNode {
  if (problem === null || problem === undefined) return null
  const code = problem instanceof Problem ? problem.code : 'HKL_CONSOLE_FAULT'
  const message = plainText(problem.message)
  const slow = code === 'HKL_API_TOO_SLOW'
  const isWarning = slow || (problem instanceof Problem && problem.status === 202)
  return (
    <div className="banner" data-tone={isWarning ? 'warn' : 'bad'} role="alert">
      <Icon name={isWarning ? 'clock' : 'alert'} />
      <div className="banner-text">
        <strong>{slow ? 'This took too long and was stopped. ' : headOf(problem)}</strong>
        {message}
        {code !== '' && (
          <details className="more">
            <summary>Details</summary>
            <code className="muted">{code}</code>
            {message !== visibleText(problem.message) && <p>{visibleText(problem.message)}</p>}
          </details>
        )}
      </div>
      {again !== undefined && (
        <button type="button" className="button small" onClick={again}>
          Try again
        </button>
      )}
    </div>
  )
}

function headOf(problem: Error): string {
  if (!(problem instanceof Problem)) return 'This page failed. '
  if (problem.code === 'HKL_BILLING_REFUSED') return 'Refused. '
  switch (problem.status) {
    case 0:
      return 'No response. '
    case 202:
      return 'Not finished yet. '
    case 403:
      return 'Permission denied. '
    case 404:
      return 'Not found. '
    case 409:
      return 'Not possible in the current state. '
    case 429:
      return 'Too many requests. '
    case 503:
      return 'The service is unavailable. '
    default:
      return ''
  }
}
