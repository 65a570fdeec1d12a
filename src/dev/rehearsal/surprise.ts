/** Describes an unexpected response, so that someone who did not see the run can correct the life. */
import { errorText, type Relay } from './relay.ts'
import { scrubbed } from './scrubbed.ts'

/** The request is the last that Stripe refused, or else the last of all. `events` are those that the step waits for. */
export function surprise(
  error: unknown,
  exchanges: Relay['exchanges'],
  events: readonly string[],
): string {
  const last = exchanges.findLast(({ status }) => ![200, 404].includes(status)) ?? exchanges.at(-1)
  if (last === undefined) return errorText(error)
  const cut = (text: string): string => (text.length > 400 ? `${text.slice(0, 400)}…` : text)
  const request = `${last.method} ${last.path} ${last.form}`.trim()
  const response = errorText(JSON.stringify(scrubbed(last.body)))
  const then = events.length > 0 ? `, and then the events ${events.join(', ')}` : ''
  return `${errorText(error).replace(/\.$/, '')}. Request: ${cut(request)}. Response: ${last.status} ${cut(response)}. Expected: status 200 with the documented fields${then}.`
}
