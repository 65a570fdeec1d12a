/** The state of an operation. A billing action that the provider refused is `sent`, but must not look like success. */
import type { ReactNode } from 'react'
import { StateBadge } from './state-badge.tsx'

interface Operation {
  readonly destination: string
  readonly state: string
  readonly receipt?: unknown
}

/** Why the provider refused it, or null. */
export function refusalOf({ destination, receipt }: Operation): string | null {
  const { status, detail, code } = (receipt ?? {}) as Record<string, string | undefined>
  return destination.startsWith('billing:') && status === 'refused' ? (detail ?? code ?? '') : null
}

/** The badge. */
export function OperationState({
  of,
  quiet = true,
}: {
  of: Operation
  quiet?: boolean
}): ReactNode {
  if (refusalOf(of) === null) return <StateBadge quiet={quiet} state={of.state} />
  return <StateBadge quiet={quiet} state="refused" tone="bad" />
}
