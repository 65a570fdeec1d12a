/** JSON in which bigint amounts stay exact: they are written as integers of any size. */

/** TypeScript 6, which the manual's generators use, has no type for it. */
const { rawJSON } = JSON as JSON & { rawJSON: (text: string) => unknown }

/** Serializes plain data; a bigint becomes a JSON integer, `undefined` fields are left out. */
export function toJson(value: unknown): string {
  return JSON.stringify(value, exactly)
}

/** Reads the field itself, because many apps give `BigInt` a `toJSON` that returns a string. */
function exactly(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const field = this[key]
  return typeof field === 'bigint' ? rawJSON(String(field)) : value
}
