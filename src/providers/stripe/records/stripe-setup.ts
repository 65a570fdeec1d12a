/**
 * How the account is set up at Stripe: which endpoints deliver, and which accounts are connected. Both
 * lists are short and are read to their end.
 */
import { textsOf } from '../../../base/core/json-values.ts'
import {
  EndpointUnmatched,
  type EndpointState,
} from '../../../engine/workflow/provider-reads/records.ts'
import { garbage } from '../subscription/pages.ts'
import { textIn, type Json } from './json-fields.ts'
import { readStripe } from './stripe-api.ts'
import type { StripeReach } from './stripe-sdk.ts'

/** More pages of a hundred than any account has; past it the list does not end. */
const mostPages = 1_000

/**
 * The endpoints of the account, disabled ones included. With `only`, the one with that id or URL.
 *
 * @throws RecordsError
 */
export async function webhookEndpoints(
  api: StripeReach,
  signal: AbortSignal,
  only?: string,
): Promise<readonly EndpointState[]> {
  const found = await readAll(api, '/v1/webhook_endpoints', signal)
  const ours = found.filter((endpoint) => {
    const url = textIn(endpoint, 'url')
    return only === undefined || [endpoint.id, url, url?.split('?')[0]].includes(only)
  })
  if (only === undefined || ours.length > 0 || found.length === 0) return ours.map(stateOf)
  const others = found.map((each) => `${withoutSecrets(stateOf(each).url)} (${each.id})`).join(', ')
  throw new EndpointUnmatched(
    'refused',
    `the source's option endpoint matches nothing: it is ${withoutSecrets(only)}, and Stripe has ${others}`,
  )
}

function withoutSecrets(url: string): string {
  return url.replace(/[?#].*/, '').replace(/^(https?:\/\/)[^/]*@/, '$1')
}

function stateOf(endpoint: Json): EndpointState {
  const types = textsOf(endpoint['enabled_events'])
  return {
    url: textIn(endpoint, 'url') ?? '',
    enabled: textIn(endpoint, 'status') === 'enabled',
    types: types.includes('*') ? null : types,
    apiVersion: textIn(endpoint, 'api_version'),
    // Stripe marks an endpoint for connected accounts only by naming the platform's application.
    ...(textIn(endpoint, 'application') !== null && { isConnect: true }),
  }
}

/**
 * Every object of one of the account's lists.
 *
 * @throws RecordsError
 */
export async function readAll(
  api: StripeReach,
  path: string,
  signal: AbortSignal,
): Promise<(Json & { readonly id: string })[]> {
  const found = new Map<string, Json & { readonly id: string }>()
  const request = `GET ${path}`
  let after: string | undefined
  for (let page = 0; page < mostPages; page++) {
    const query = { limit: 100, starting_after: after }
    const answer = await readStripe(api, { path, account: null, signal, query })
    const { data, has_more: hasMore } = answer ?? {}
    if (!Array.isArray(data)) throw garbage(request, 'the response is not a list')
    for (const item of data as readonly unknown[]) {
      const id = textIn((item ?? {}) as Json, 'id')
      if (id === null || found.has(id)) throw garbage(request, 'the list is not in order')
      found.set(id, { ...(item as Json), id })
      after = id
    }
    if (hasMore !== true) return [...found.values()]
    if (data.length === 0) throw garbage(request, 'an empty page has has_more set')
  }
  throw garbage(request, 'the list does not end')
}
