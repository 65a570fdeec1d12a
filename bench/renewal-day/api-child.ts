/** Stripe's API in a process of its own: 150 ms per request, 100 requests a second and 25 per endpoint. */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Account, filled, pastInvoices } from './account.ts'

/** What the account has. A message replaces it, and resets the counts. */
export interface ApiState {
  readonly renewsAt: number
  /** The period that the subscriptions are in. */
  readonly period: number
  readonly status?: 'past_due'
  readonly isDown?: boolean
  /** Without latency and rate limits, for a set-up. */
  readonly isInstant?: boolean
  /** How many subscriptions are listed. */
  readonly listed?: number
  /** Whether they are from before Hookledger, with a year of invoices. */
  readonly hasHistory?: boolean
}

/** The reply to every message. */
export interface ApiCounts {
  readonly port: number
  readonly requests: number
  readonly limited: number
}

let state: ApiState = { renewsAt: 0, period: 0 }
let counts = { requests: 0, limited: 0 }
let subscription = ''
/** By path: when the entries were created, and the templates of each subscriber's entries. */
let lists = new Map<string, { readonly created: number; readonly templates: string[] }>()
const recent = new Map<string, number[]>()

function load(next: ApiState): void {
  state = next
  const account = new Account(state.renewsAt, state.hasHistory !== true)
  const current = account.subscription(state.period, state.status)
  subscription = JSON.stringify(current)
  const invoices = Array.from({ length: state.hasHistory ? pastInvoices : 0 }, (_, age) => {
    const payments = { object: 'list', data: [account.payment(-1 - age)], has_more: false }
    return JSON.stringify({ ...account.invoice(-1 - age), payments })
  })
  lists = new Map([
    ['/v1/subscriptions', { created: current.created, templates: [subscription] }],
    ['/v1/invoices', { created: current.created, templates: invoices }],
  ])
}

function isOver(key: string, perSecond: number): boolean {
  const now = performance.now()
  const times = [...(recent.get(key) ?? []).filter((time) => time > now - 1000), now]
  recent.set(key, times)
  return times.length > perSecond
}

/** Lists that the benchmark has no objects for are empty. */
function page({ pathname, searchParams: query }: URL): string {
  const { created = -1, templates = [] } = lists.get(pathname) ?? {}
  const isInWindow =
    Number(query.get('created[gte]')) <= created && created < Number(query.get('created[lt]'))
  const total = isInWindow ? (state.listed ?? 0) * templates.length : 0
  const [, after, period = pastInvoices - 1] =
    /N(\d+)(?:p(\d+))?/.exec(query.get('starting_after') ?? '') ?? []
  const from = after ? Number(after) * templates.length + pastInvoices - Number(period) : 0
  const length = Math.max(0, Math.min(Number(query.get('limit') ?? 10), total - from))
  const data = Array.from({ length }, (_, index) => {
    const position = from + index
    const template = templates[position % templates.length] ?? ''
    return filled(template, Math.floor(position / templates.length))
  })
  return `{"object":"list","data":[${data.join()}],"has_more":${from + length < total}}`
}

function respond(url: URL): [status: number, body: string] {
  const error = (code: string): string => JSON.stringify({ error: { type: 'api_error', code } })
  const [, , kind = '', id] = url.pathname.replace('checkout/', '').split('/')
  counts.requests++
  if (
    state.isInstant !== true &&
    [isOver('', 100), isOver(`${kind} ${id === undefined}`, 25)].includes(true)
  ) {
    counts.limited++
    return [429, error('rate_limit')]
  }
  if (state.isDown === true) return [503, error('unavailable')]
  if (id === undefined) return [200, page(url)]
  if (kind !== 'subscriptions') return [404, error('resource_missing')]
  return [200, filled(subscription, Number(id.slice('sub_N'.length)))]
}

function report(): void {
  process.send?.({ port: (server.address() as AddressInfo).port, ...counts })
}

const server = createServer((request, response) => {
  const [status, body] = respond(new URL(request.url ?? '/', 'http://localhost'))
  setTimeout(
    () => response.writeHead(status, { 'content-type': 'application/json' }).end(body),
    state.isInstant === true ? 0 : 150,
  )
}).listen(0, '127.0.0.1', report)

process.on('disconnect', () => process.exit(0))
process.on('message', (next: ApiState | 'report') => {
  report()
  if (next === 'report') return
  counts = { requests: 0, limited: 0 }
  load(next)
})
