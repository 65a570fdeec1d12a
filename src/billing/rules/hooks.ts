/** Hooks as effects: `inTransaction` is the effect's `apply`, and `afterCommit` is what it sends. */
import { custom } from '../../engine/outbox/destinations/custom.ts'
import { throwIfFailed } from '../../engine/outbox/destinations/returned-failure.ts'
import type { CallOutcome, Destination } from '../../engine/outbox/destination.ts'
import type { Database } from '../../base/postgres/executor.ts'
import type { AnyEffectClaim } from '../../engine/workflow/decision.ts'
import type { Effect } from '../../engine/workflow/order.ts'
import type { BuiltInApplyInput, EffectOptions } from '../../engine/workflow/workflow.ts'
import { NotDone } from '../../engine/outbox/destinations/not-done.ts'
import type { Catalogue } from './catalogue.ts'
import type { Hook, HookEvent, Hooks } from './options.ts'
import type { TopUpStopped } from './top-ups.ts'

/** The destination that calls `afterCommit` functions. */
export const hookDestinationName = 'billing-hooks'

/** What a hook's effect stores. `product` is set for a product's own hook, and `subject` if it is not the order's. */
type StoredHook = Omit<HookEvent, 'state' | 'subject'> & {
  readonly product?: string | undefined
  readonly subject?: string
}

/** A new fact. `reference` distinguishes it from the order's other facts for the same hook. */
export interface Announcement extends Pick<HookEvent, 'hook' | 'items' | 'fact'> {
  readonly reference: string
}

/** One effect for each listener: the catalogue's hook, then those of the products involved. */
export function hookEffects(
  catalogue: Catalogue,
  { order, source, subject }: Pick<HookEvent, 'order' | 'source' | 'subject'>,
  { hook, items, fact, reference }: Announcement,
  mergedInto?: string,
): AnyEffectClaim[] {
  if (items.length === 0) return []
  return [undefined, ...new Set(items.map((item) => item.product))].flatMap((product) => {
    const { inTransaction, afterCommit } = hooksOf(catalogue, product)
    const target = afterCommit?.[hook]
    if (target === undefined && inTransaction?.[hook] === undefined) return []
    const id = [hook, reference, product].filter(Boolean).join(':')
    const own = items
      .filter((item) => product === undefined || item.product === product)
      .map((item) => ({ product: item.product, quantity: item.quantity }))
    const data = {
      key: `${order}:${id}`,
      hook,
      order,
      source,
      items: own,
      fact,
      ...(product !== undefined && { product }),
      ...(mergedInto !== undefined && { subject: mergedInto }),
    }
    const to = typeof target === 'string' ? target : hookDestinationName
    const send =
      target === undefined
        ? []
        : [{ to, name: hook, body: { ...data, subject: mergedInto ?? subject } }]
    return { type: 'hook', reference: id, data, send }
  })
}

/** Set if an earlier hook got another subject than the order's. `refunded` must name the one that `paid` has served. */
export function lastHookSubject(effects: readonly Effect[]): string | undefined {
  return (effects.findLast(({ type }) => type === 'hook')?.data as StoredHook | undefined)?.subject
}

/** The options of the effect `hook`. */
export function hookEffectOptions(catalogue: Catalogue): EffectOptions {
  if (listeners(catalogue, 'inTransaction').length === 0) return {}
  return {
    async apply(input) {
      const { db, order, effect, state } = input as BuiltInApplyInput
      const { product, ...event } = effect.data as StoredHook
      const run = hooksOf(catalogue, product).inTransaction?.[event.hook]
      if (run === undefined) return
      await run({ ...event, subject: event.subject ?? order.subject ?? '', state, db })
    },
  }
}

/** The built-in destination, if any `afterCommit` hook is a function. */
export function hookDestinations(
  catalogue: Catalogue,
  database: () => Database,
): Record<string, Destination> {
  if (!listeners(catalogue, 'afterCommit').some((each) => typeof each === 'function')) return {}
  type Stopped = TopUpStopped & { readonly hook: 'topUpStopped'; readonly product?: undefined }
  const destination = custom<(StoredHook & Pick<HookEvent, 'subject'>) | Stopped>({
    contract: { idempotency: 'none', sequence: 'order' },
    async call({ body: { product, ...event } }) {
      const run = hooksOf(catalogue, product).afterCommit?.[event.hook as Hook]
      if (typeof run !== 'function')
        throw new NotDone(
          `afterCommit.${event.hook} is not a function in this process: deploy it, or discard the operation`,
        )
      const state = 'order' in event && { state: await stateOf(database(), event.order) }
      throwIfFailed(await run({ ...event, ...state } as HookEvent))
    },
  })
  const call: Destination['call'] = async (request, signal) =>
    retriedIfThrown(await destination.call(request, signal))
  return { [hookDestinationName]: { ...destination, call } }
}

/** `afterCommit` runs at least once, so a throw is retried like a call that did nothing. After a timeout, it may still be running. */
function retriedIfThrown(outcome: CallOutcome): CallOutcome {
  const hasThrown = outcome.kind === 'uncertain' && outcome.errorCode !== 'no_response'
  // A copy would lose the message for the log, which is not enumerable.
  return hasThrown
    ? Object.assign<object, CallOutcome>(outcome, { ...outcome, kind: 'retry' })
    : outcome
}

function hooksOf(catalogue: Catalogue, product: string | undefined): Hooks {
  return product === undefined ? catalogue : (catalogue.products.get(product) ?? {})
}

function listeners(catalogue: Catalogue, kind: keyof Hooks): unknown[] {
  return [catalogue, ...catalogue.products.values()].flatMap((each) =>
    Object.values(each[kind] ?? {}),
  )
}

async function stateOf(db: Database, order: string): Promise<string> {
  const [row] = await db.query<{ state: string }>({
    text: `select state from ${db.schema}orders where order_id = $1`,
    values: [order],
  })
  return row?.state ?? ''
}
