/**
 * What is given away, held to what an entitlement can be, before anything is written. Pure.
 */
import { checkAction } from '../../../base/core/unknown-options.ts'
import type { ActReason } from '../../../base/core/recorded-text.ts'
import { argumentChecks, printable } from '../fold/checked-text.ts'
import { isValidEnd } from '../order.ts'

const { invalid, key, said } = argumentChecks(
  'HKL_GRANT_INVALID',
  (what) => `a grant needs ${what}: the audit log requires it`,
)

/** One thing that is given away: its name, or its name with a quantity. */
export type GrantedEntitlement =
  | string
  | { readonly entitlement: string; readonly quantity?: number | undefined }

/** The argument of `hookledger.grant`. */
export interface GrantRequest extends ActReason {
  /** Who gets it: `user:42`. */
  readonly subject: string
  /** At least one. */
  readonly entitlements: readonly GrantedEntitlement[]
  /** When the grant expires. By default, it never does. */
  readonly until?: Date | null | undefined
  /**
   * The id of the grant's order, at most 255 bytes. The same grant under the same id is given once, however
   * often it is asked for. Default: a new id.
   */
  readonly id?: string | undefined
}

/** A grant to be ended. */
export interface GrantEnd extends ActReason {
  readonly id: string
}

/** A grant that can be written. */
export interface CheckedGrant extends ActReason {
  readonly id: string
  readonly subject: string
  /** Sorted by name. */
  readonly entitlements: readonly { readonly entitlement: string; readonly quantity: number }[]
  readonly until: Date | null
}

/**
 * The grant, checked. `newId` names it where the request does not.
 *
 * @throws HookledgerError HKL_GRANT_INVALID saying what is wrong
 */
export function checkedGrant(given: GrantRequest, newId: () => string): CheckedGrant {
  const { subject, entitlements, until = null, id } = given
  if (!Array.isArray(entitlements) || entitlements.length === 0)
    throw invalid('a grant names at least one entitlement')
  const quantities = new Map<string, number>()
  for (const each of entitlements as readonly GrantedEntitlement[]) {
    if (typeof each !== 'string')
      checkAction('a granted entitlement', each, ['entitlement', 'quantity'])
    const { entitlement, quantity = 1 } = typeof each === 'string' ? { entitlement: each } : each
    const name = key(entitlement, 'entitlement')
    if (!Number.isSafeInteger(quantity) || quantity < 1)
      throw invalid('the quantity of an entitlement must be a positive integer')
    if (quantities.has(name)) throw invalid(`the entitlement "${printable(name)}" is named twice`)
    quantities.set(name, quantity)
  }
  if (until !== null && !isValidEnd(until))
    throw invalid('until must be a Date of the years 1 to 9999')
  return {
    id: id === undefined ? newId() : key(id, 'id of the grant'),
    subject: key(subject, 'subject of the grant'),
    entitlements: [...quantities]
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([entitlement, quantity]) => ({ entitlement, quantity })),
    until,
    ...checkedReason(given),
  }
}

/**
 * Why and who, as they are recorded.
 *
 * @throws HookledgerError HKL_GRANT_INVALID where one of them is empty or too long, or the actor has control characters
 */
export function checkedReason({ reason, actor }: ActReason): ActReason {
  return { reason: said(reason, 'reason'), actor: said(actor, 'actor') }
}
