/** Unknown fields of a request. A misspelled `amount` must not refund everything. */
import { HookledgerError } from '../../core/errors.ts'
import { nearest } from '../../core/nearest.ts'
import type { BillingParts } from './sellers.ts'

/** Words that are near a field's name, but that a larger object has in their own right. */
const otherWords = ['account', 'action', 'count', 'owner', 'place', 'private', 'result', 'season']
const synonyms: Readonly<Record<string, readonly string[]>> = { max: ['cap', 'limit', 'maximum'] }
const warned = new WeakMap<object, Set<string>>()

/**
 * Warns once of any other unknown field, because released programs may pass larger objects.
 *
 * @throws HookledgerError HKL_BILLING_INVALID for a near spelling of a field that was not given
 */
export function checkFields(
  { config, signals }: Pick<BillingParts, 'config' | 'signals'>,
  call: string,
  request: unknown,
  known: readonly string[],
): void {
  if (typeof request !== 'object' || request === null) return
  const given = request as Readonly<Record<string, unknown>>
  const missing = known.filter((name) => given[name] === undefined)
  const unknown = Object.keys(given)
    .filter((field) => given[field] !== undefined && !known.includes(field))
    .map((field) => field.slice(0, 80))
  for (const field of unknown.filter((each) => !otherWords.includes(each))) {
    const meant =
      nearest(field, missing, field.length > 4 ? 2 : 1) ??
      missing.find(
        (name) => lettersOf(name) === lettersOf(field) || synonyms[name]?.includes(field),
      )
    if (meant !== undefined)
      throw new HookledgerError(
        'HKL_BILLING_INVALID',
        `billing.${call} has no field ${JSON.stringify(field)}: did you mean "${meant}"?`,
      )
  }
  const seen = warned.get(config) ?? new Set()
  const fresh = unknown.filter((field) => !seen.has(`${call} ${field}`))
  if (fresh.length === 0 || seen.size > 1000) return
  for (const field of fresh) warned.set(config, seen.add(`${call} ${field}`))
  const fields = fresh.map((field) => JSON.stringify(field)).join(', ')
  const message = `billing.${call} ignores ${fields}: its fields are ${known.join(', ')}`
  if (signals.has('config.warned')) signals.emit('config.warned', { message })
  else process.emitWarning(message, { type: 'HookledgerWarning' })
}

function lettersOf(name: string): string {
  return [...name.toLowerCase()].sort().join('')
}
