/**
 * The API side of a source that sells from the catalogue.
 *
 * On these providers, a refund is measured against the sale's total before the customer's balance. If the balance paid
 * 40 USD of 50 and the other 10 are refunded, a fifth of the credits goes back, even if the provider calls the order
 * refunded. Reconciliation compares a sale's recorded amounts with its stored event, but not with what the API shows later.
 */
import { hash } from 'node:crypto'
import type { Environment } from '../../../base/core/environment.ts'
import type { ApiOptions, SignedSourceOptions, SourceSettings } from '../source/define-source.ts'
import type { Source } from '../source/provider.ts'
import { invalid, requireSecret } from '../source/source-options.ts'
import { newestFirst, type Listing } from './newest-first.ts'
import { restCalls, type RestSettings } from './rest-api.ts'

/** Options of `paddle`, `polar` and `lemonSqueezy`. */
export interface SellerOptions extends SignedSourceOptions, ApiOptions {}

/**
 * A source's API client and lists, or nothing without an API key.
 *
 * It serves a JSON API with a bearer token, whose lists are sorted newest first. Set a list's
 * `rescan` if old objects can change. `defaults` may return `fixes`, the next step for each error
 * code, and `versionHeader` if the provider removes old API versions.
 */
export function sellerApi(
  provider: string,
  { apiKey, apiBase, callsPerMinute, environment }: SourceSettings,
  listings: readonly Listing[],
  defaults: (isLive: boolean) => RestSettings,
): Pick<Source, 'calls' | 'records' | 'apiIn'> {
  if (!apiKey) return {}
  const key = requireSecret(provider, 'apiKey', apiKey)
  if (apiBase && !(URL.canParse(apiBase) && /^https?:/.test(apiBase)))
    throw invalid(provider, 'apiBase', 'must be an http or https URL')
  if (callsPerMinute !== undefined && !(callsPerMinute > 0))
    throw invalid(provider, 'callsPerMinute', 'must be a positive number')
  const apiIn = (given: Environment | undefined): Pick<Source, 'calls' | 'records'> => {
    const settings = defaults(given === 'live')
    const calls = restCalls(key, {
      ...settings,
      base: apiBase || settings.base,
      callsPerMinute: callsPerMinute ?? settings.callsPerMinute,
    })
    const keyDigest = hash('sha256', key).slice(0, 16)
    return { calls, records: { ...newestFirst(calls, listings), keyDigest } }
  }
  return { ...apiIn(environment), apiIn }
}
