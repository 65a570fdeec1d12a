/** What is wrong with a configuration, in one line that names the culprit and the nearest known name. */
import { HookledgerError } from './errors.ts'
import { suggestion } from './unknown-options.ts'

/** @throws HookledgerError HKL_CONFIG_UNKNOWN_NAME unless it is one of these */
export function requireKnown(what: string, value: string, names: Iterable<string>): void {
  const all = [...names]
  if (all.includes(value)) return
  throw new HookledgerError(
    'HKL_CONFIG_UNKNOWN_NAME',
    `unknown ${what} "${String(value).slice(0, 80)}"${suggestion(value, all)}`,
  )
}

/** As {@link requireKnown}, for each key of an object. */
export function requireKnownKeys(what: string, given: object, names: readonly string[]): void {
  for (const key of Object.keys(given)) requireKnown(what, key, names)
}

/** A bad value. */
export function invalid(message: string, options?: ErrorOptions): HookledgerError {
  return new HookledgerError('HKL_CONFIG_INVALID', message, options)
}

/** @throws HookledgerError HKL_CONFIG_UNSAFE with all of these messages, if there are any */
export function refuseUnsafe(messages: readonly string[]): void {
  if (messages.length === 0) return
  const list = messages.map((message, index) => `\n${index + 1}. ${message}`).join('')
  throw new HookledgerError('HKL_CONFIG_UNSAFE', `these settings are unsafe:${list}`)
}
