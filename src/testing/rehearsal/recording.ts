/** A rehearsal's traffic as a file without secrets or personal details, and as a target that plays it again. */
import { createHmac, randomUUID } from 'node:crypto'
import { z } from 'zod'
import { HookledgerError } from '../../base/core/errors.ts'
import { NotUtf8, utf8Text } from '../../library/import/text-file.ts'
import { lives } from './lives.ts'
import { orderLives, ownCheckout } from './order-lives.ts'
import type { Played } from './play-life.ts'
import { failure, type Target } from './relay.ts'
import type { Rehearsal, Shop } from './report.ts'
import { refusal } from './sandbox.ts'
import { scrubbed } from './scrubbed.ts'

/** One request. `operations` are the ids of outbox operations that it carried. */
interface Exchange {
  readonly method: string
  readonly path: string
  readonly operations: readonly string[]
  readonly status: number
  readonly body: unknown
}

/** The contents of a recording. */
export interface Recording extends Pick<
  Rehearsal,
  'version' | 'apiVersions' | 'answers' | 'differences'
> {
  /** Unix seconds. */
  readonly recordedAt: number
  readonly shop: Shop
  readonly lives: readonly { name: string; product: string; exchanges: readonly Exchange[] }[]
}

const exchangeShape = z.looseObject({
  method: z.enum(['GET', 'POST', 'DELETE']),
  path: z.string(),
  operations: z.array(z.string()),
  status: z.int().min(200).max(599),
  body: z.union([z.looseObject({}), z.array(z.looseObject({}))]),
})
const shopShape = z.looseObject({
  products: z.record(z.string(), z.looseObject({ with: z.array(z.string()).optional() })),
  prices: z.record(z.string(), z.looseObject({ id: z.string() })),
})
const shape = z
  .looseObject({
    version: z.literal(1),
    recordedAt: z.number().min(1e9).max(1e10, 'expected Unix seconds'),
    shop: shopShape,
    answers: z
      .array(
        z.looseObject({ probe: z.string(), answer: z.string().nullable(), detail: z.string() }),
      )
      .optional(),
    lives: z.array(
      z.looseObject({
        name: z.enum(Object.keys({ ...lives, ...orderLives })),
        product: z.string(),
        exchanges: z.array(exchangeShape),
      }),
    ),
  })
  .refine((recording) => {
    const { shop, lives: all } = recording as unknown as Recording
    const played = all.filter(({ name }) => name in lives)
    if (played.length < all.length && !shop.orders) return false
    if (all.some(({ name }) => name === ownCheckout) && !shop.orders?.checkout) return false
    const names = [
      ...Object.keys({ ...shop.products, ...shop.prices }),
      ...played.map(({ product }) => product),
    ]
    return (
      names.every(
        (name) => Object.hasOwn(shop.products, name) && Object.hasOwn(shop.prices, name),
      ) && played.every(({ name, product }) => lives[name]!.fit(shop, product) > 0)
    )
  }, 'its lives, products and prices do not match')

/** The names of test cards look like ids, and a replay must find them. */
const stripeId = /\b(?!pm_card_)([a-z]+(?:_[a-z]+)*_)(?=[a-z]*[A-Z\d])([A-Za-z\d]{14,})\b/g
/** Stripe may cut a reference to this length. Its replacement must still be the start of the whole id's. */
const cutLength = 25
const keyPattern = /\b(?:[rsp]k|rkcs)_(?:test|live|org)_\w|whsec_\w|_secret_\w*[A-Z\d]/
const uuid = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/g
const timeField =
  /^(?:created|updated|timestamp|date|start|end|billing_cycle_anchor|next_payment_attempt)$|_(?:at|time|start|end|date|after|by)$/
/** Four years keep the lengths of the months. */
const shiftSeconds = 1461 * 86_400

/**
 * The text of a recording. Product names and amounts stay.
 *
 * @throws HookledgerError HKL_CONFIG_SECRET if something in it still looks like a key
 */
export function recordingText(report: Rehearsal, shop: Shop, played: readonly Played[]): string {
  const { apiVersions, answers, differences } = report
  const recording: Recording = {
    ...{ version: 1, recordedAt: Math.floor(Date.now() / 1000), apiVersions, answers, differences },
    // The catalogue's names are the user's own, so one such as `emails` must stay.
    shop: {
      ...shop,
      ...(shop.orders && { orders: ordersToRecord(shop.orders) }),
      prices: Object.fromEntries(
        Object.entries(shop.prices).map(([name, price]) => [name, scrubbed(price)]),
      ),
    },
    lives: played.map(({ name, product, exchanges }) => ({
      name,
      product,
      exchanges: exchanges.map(({ method, path, form, status, body }) => ({
        ...{ method, path, status },
        operations: form.match(uuid) ?? [],
        // Nobody knows what an undocumented response holds, and no life reads it.
        body: status === 200 && path.startsWith('/v1/payment_pages/') ? {} : scrubbed(body),
      })),
    })),
  }
  const salt = randomUUID()
  const hash = (id: string): string => createHmac('sha256', salt).update(id).digest('hex')
  // An unlimited entitlement is `Infinity`, which JSON lacks.
  const text = JSON.stringify(recording, (_, value: unknown) =>
    value === Infinity ? 'Infinity' : value,
  )
    .replaceAll(/https?:\/\/[^\s"\\]+/g, 'https://example.com/')
    .replaceAll(/[\w.+-]{1,64}@[\w-]+\.[\w.-]+/g, 'someone@example.com')
    .replaceAll(/\b(?:[rs]k|rkcs)_\w*\*+\w*/g, '[key]')
    .replaceAll(stripeId, (id, prefix: string) =>
      (prefix + hash(id.slice(0, cutLength)))
        .slice(0, cutLength)
        .concat(hash(id))
        .slice(0, id.length),
    )
  if (keyPattern.test(text))
    throw new HookledgerError(
      'HKL_CONFIG_SECRET',
      'the recording was not written, because a text in it looks like a key: check the names and descriptions of your products',
    )
  return `${text}\n`
}

/** A replay needs only what decides the life's requests. The rest is the user's, and so is an error's text. */
function ordersToRecord({ checkout }: NonNullable<Shop['orders']>): NonNullable<Shop['orders']> {
  const method = checkout?.payment_intent_data?.capture_method
  return checkout
    ? { checkout: method ? { payment_intent_data: { capture_method: method } } : {} }
    : {}
}

/**
 * Reads a recording, and moves its times into the future, where billing's clock can follow.
 *
 * @throws HookledgerError HKL_CLI_USAGE if it is none
 */
export function parseRecording(bytes: Uint8Array): Recording {
  const refuse = (why: string): Error =>
    refusal(
      `--replay: the file is not a recording (${why}); name a file that "hookledger rehearse" wrote`,
    )
  let text: string
  let parsed: unknown
  try {
    text = utf8Text(bytes)
    parsed = JSON.parse(text)
  } catch (error) {
    if (error instanceof NotUtf8) throw refusal(`--replay cannot be read: ${error.message}`)
    throw refuse('it is empty, cut short, or not plain JSON')
  }
  const [issue] = shape.safeParse(parsed).error?.issues ?? []
  if (issue) throw refuse(`${issue.path.join('.') || 'its contents'}: ${issue.message}`)
  const age = Date.now() / 1000 - (parsed as Recording).recordedAt
  const shift = Math.ceil((age + 86_400) / shiftSeconds) * shiftSeconds
  return JSON.parse(text, (field, value: unknown) => {
    if (value === 'Infinity') return Infinity
    return typeof value === 'number' && value > 1e9 && timeField.test(field) ? value + shift : value
  }) as Recording
}

/** Serves the recorded writes in order, and for a read its latest response before the next write. */
export function replayTarget(recorded: readonly Exchange[]): Target {
  const exchanges = recorded.flatMap((each) => [each, ...expandedIntent(each)])
  // Whether reconciliation fetches a payment depends on the second in which it runs. The sale's own fetch has the
  // same response, although the SDK writes `expand[0]` for `expand[]`.
  const routeOf = ({ method, path }: { method: string; path: string }): string =>
    `${method} ${unnarrowed(path).replaceAll(/(?:created[^=]*|start_time|end_time)=\d+|(?<=expand)[^=]*/g, '')}`
  const operations = new Map<string, string>()
  let written = -1
  return async (call) => {
    const isRead = call.method === 'GET'
    const next = exchanges.findIndex((each, at) => at > written && each.method !== 'GET')
    const past = exchanges.slice(0, next < 0 ? undefined : next)
    const query = new URLSearchParams(call.path.split('?')[1])
    // What a list shows must lie in the period that was asked for.
    const end = query.get('created[lt]')
    const created = end === null ? Math.floor(Date.now() / 1000) : Number(end) - 1
    if (isRead && call.path.startsWith('/v1/events?')) {
      const events = past.flatMap(({ path, body }) =>
        path === '/v1/events' ? (body as { type: string }[]) : [],
      )
      const types = [...query].flatMap(([name, type]) => (name.startsWith('types[') ? type : []))
      const data = events
        .filter(({ type }) => types.length === 0 || types.includes(type))
        .map((event) => ({ ...event, created }))
        .reverse()
      return { status: 200, body: renamed({ object: 'list', data, has_more: false }, operations) }
    }
    const isSame = (each: Exchange): boolean => routeOf(each) === routeOf(call)
    const at = isRead
      ? past.findLastIndex(isSame)
      : exchanges.findIndex((each, index) => index > written && isSame(each))
    const found = exchanges[at]
    if (!found) return failure(400, `The recording has no response to ${call.method} ${call.path}.`)
    if (!isRead) written = at
    // Operation ids differ in every schema.
    call.form.match(uuid)?.forEach((id, index) => operations.set(found.operations[index] ?? id, id))
    const { data } = found.body as { data?: object[] }
    const moved = end !== null && data && { data: data.map((each) => ({ ...each, created })) }
    return {
      status: found.status,
      body: renamed({ ...(found.body as object), ...moved }, operations),
    }
  }
}

/** The payment that a sale's fetch got inside its session, as the response to a request of its own. */
function expandedIntent(exchange: Exchange): Exchange[] {
  if (!/line_items.*payment_intent\.latest_charge\.refunds/.test(exchange.path)) return []
  const [session = exchange.body] = (exchange.body as { data?: unknown[] }).data ?? []
  const { payment_intent: body } = session as { payment_intent?: { id: string } | null }
  if (!body) return []
  return [
    { ...exchange, path: `/v1/payment_intents/${body.id}?expand=latest_charge.refunds`, body },
  ]
}

/** `narrow` adds a customer to the lists of a period, after the relay has recorded the path. */
function unnarrowed(path: string): string {
  return path.includes('created') ? path.replace(/&customer=\w+$/, '') : path
}

function renamed(body: unknown, operations: ReadonlyMap<string, string>): unknown {
  return JSON.parse(JSON.stringify(body).replaceAll(uuid, (id) => operations.get(id) ?? id))
}
