/** Lets a dry run compare billing's effects with those that earlier releases recorded. */

/** Fields of an effect's data that an earlier release did not record. */
const addedFields = new Set([
  ...['amount', 'unitAmount', 'total', 'trial', 'isUsage', 'interval', 'balance'],
  ...['perUnit', 'rates', 'lines', 'tax', 'dueMs', 'createdMs', 'owed', 'subscribed'],
])

/**
 * Removes from `data` the added fields that `recorded` lacks. Otherwise every sale from before the
 * upgrade would differ, although it grants the same.
 */
export function withoutAddedFacts(data: unknown, recorded: unknown): unknown {
  if (!isObject(data) || !isObject(recorded)) return data
  if (Array.isArray(data)) return data.map((each, at) => withoutAddedFacts(each, recorded[at]))
  return Object.fromEntries(
    Object.entries(data)
      .filter(([key]) => key in recorded || !addedFields.has(key))
      .map(([key, value]) => [key, withoutAddedFacts(value, recorded[key])]),
  )
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}
