/**
 * Implements the app's calls `refund`, `capture` and `cancel`. Each checks its arguments, and inserts a
 * *request* into `order_requests`, in the caller's transaction. After the commit, a worker chooses the payment,
 * and the outbox calls the provider.
 *
 * The *row* is the app's own record of the order, which the option `orders.rows` reads.
 */
import { HookledgerError } from '../../../base/core/errors.ts'
import { suggestion } from '../../../base/core/unknown-options.ts'
import type { Executor } from '../../../base/postgres/executor.ts'
import { keyText } from '../../../engine/workflow/fold/checked-text.ts'
import { ordersWorkflowName } from '../options/options.ts'
import { idText } from '../route/find-order.ts'
import { bucketMask, idHashSql, type AppRows } from '../rows/app-rows.ts'
import type { OrdersSetup } from '../options/setup.ts'
import { ownKeyPrefix, type Asked, type RequestKind } from './facts.ts'
import type { OrderRefundRequest, OrderRequestCalls } from './types.ts'

type Stored = Promise<'added' | 'existed'>

/**
 * Stores a request of the app or an operator.
 *
 * @throws HookledgerError HKL_ORDER_REQUEST_INVALID, HKL_ORDER_REQUEST_UNSUPPORTED, HKL_ORDER_REQUEST_CHANGED or
 * HKL_ORDER_UNKNOWN
 */
export async function storeRequest(
  setup: OrdersSetup,
  tx: Executor,
  { kind, origin }: Pick<Asked, 'kind' | 'origin'>,
  given: OrderRefundRequest & { readonly id: unknown },
): Stored {
  const { schema: s, rows } = setup

  // 1. Check the arguments. An operator's key gets a prefix, so that it cannot take one that the app will use.
  const valid = checked(setup, kind, given, ['id'])
  const key = origin === 'operator' ? `${ownKeyPrefix}operator:${valid.key}` : valid.key
  const asked = { ...valid, key, origin }
  const givenId = argument('HKL_ORDER_REQUEST_INVALID', kind, () => idText(given.id))

  // 2. Spell the id as the app's table does, such as 7 for 007. `shape` reads the type of its id column.
  await rows.shape(tx)
  const id = rows.canonical(givenId)

  // 3. Lock the row, or else the ledger's order, so that no worker can fulfill it without seeing this request.
  const hasRow = (await rows.lock(tx, [id], 'wait')).has(id)
  const [order] = await tx.query<{ workflow: string }>({
    text: `select workflow
      from ${s}orders
      where order_id = $1
      ${hasRow ? '' : 'for no key update'}`,
    values: [id],
  })

  // 4. Refuse an unknown order. If the ledger has the id, it must belong to the workflow `orders`, and then needs
  //    no row: a payment can be refunded after its row was deleted. If the ledger lacks the id, it needs a row.
  const isKnownOrder = order === undefined ? hasRow : order.workflow === ordersWorkflowName
  if (!isKnownOrder)
    throw new HookledgerError(
      'HKL_ORDER_UNKNOWN',
      `orders.${kind}: orders.rows has no order ${JSON.stringify(id)}, and no payment for it is recorded`,
    )
  if (kind === 'refund' && (await wasPaidEarlier(s, tx, id)))
    throw new HookledgerError(
      'HKL_ORDER_UNKNOWN',
      `orders.refund: order ${JSON.stringify(id)} was paid before orders first started, so its payment is not recorded: refund it at the provider`,
    )

  // 5. Insert the request.
  const outcome = await insertRequest(s, tx, id, asked, hasRow ? rows : undefined)
  if (outcome !== 'changed') return outcome
  throw new HookledgerError(
    'HKL_ORDER_REQUEST_CHANGED',
    `orders.${kind}: order ${JSON.stringify(id)} already has a request with this key and other arguments: use another key for another request`,
  )
}

async function hasRequest(s: string, tx: Executor, id: string, key: string): Promise<boolean> {
  const text = `select key from ${s}order_requests where order_id = $1::text and key = $2::text`
  return (await tx.query({ text, values: [id, key] })).length > 0
}

/**
 * Whether the order was paid before Hookledger took over, so that its payment is not recorded. A refund would
 * then find no payment, and count as done.
 */
async function wasPaidEarlier(s: string, tx: Executor, id: string): Promise<boolean> {
  // At its first start, Hookledger stored a hash of each paid row's id, in buckets. `idHashSql` hashes `r.id`.
  const found = await tx.query({
    text: `select r.id
      from (select $1::text as id) r
      join ${s}earlier_paid_rows e on e.bucket = ${idHashSql} & ${bucketMask}
      where ${idHashSql} = any (e.hashes)
        and not exists (select from ${s}ledger_payments where order_id = $1::text)`,
    values: [id],
  })
  return found.length > 0
}

/**
 * The `refund`, `capture` and `cancel` that a hook receives. They take no lock, because the hook's transaction
 * holds the row's.
 */
export function hookRequests(setup: OrdersSetup, tx: Executor, id: string): OrderRequestCalls {
  const add = async (kind: RequestKind, given: OrderRefundRequest): Stored => {
    const { schema: s } = setup
    let asked: Omit<Asked, 'origin'>
    try {
      asked = checked(setup, kind, given, [])
    } catch (error) {
      // A hook runs again after its refund, and the amount that it computes can be zero by then. That is no error
      // for a known key.
      if (isStorable(given?.key) && (await hasRequest(s, tx, id, given.key))) return 'existed'
      throw error
    }
    const outcome = await insertRequest(s, tx, id, { ...asked, origin: 'hook' }, setup.rows)
    return outcome === 'changed' ? 'existed' : outcome
  }
  return {
    refund: (request) => add('refund', request),
    capture: (request) => add('capture', request),
    cancel: (request) => add('cancel', request),
  }
}

/**
 * Inserts the request. `changed` means that its key is stored with other arguments. With `rows`, a refund also
 * stores the row's present total, which later shows whether goods were returned.
 *
 * It is one statement, so the engine waits for it even if a hook forgets to. It binds only text, which every
 * database client supports.
 */
export async function insertRequest(
  s: string,
  tx: Executor,
  id: string,
  { key, kind, amount, payment, origin, retries, purpose }: Asked,
  rows?: AppRows,
): Promise<'added' | 'existed' | 'changed'> {
  const total = kind === 'refund' && rows ? rows.totalSql(id, '$1::text') : 'null'
  const [{ outcome } = { outcome: 'nothing was stored' }] = await tx.query<{ outcome: string }>({
    text: `select ${s}insert_request_with_total(
      $1::text, $2::text, $3::text, $4::text::bigint, $5::text, $6::text, $7::text, $8::text, ${total}) as outcome`,
    values: [id, key, kind, amount, payment, origin, retries ?? null, purpose ?? null],
  })
  if (outcome === 'added' || outcome === 'existed' || outcome === 'changed') return outcome

  // Any other result is the reason why the SQL function has refused the request.
  throw new HookledgerError('HKL_ORDER_REQUEST_INVALID', `orders.${kind}: ${outcome}`)
}

/** Validates the caller's arguments. `extraNames` are those that are allowed besides a request's own. */
function checked(
  { sources }: OrdersSetup,
  kind: RequestKind,
  given: OrderRefundRequest,
  extraNames: readonly string[],
): Omit<Asked, 'origin'> {
  const allowedNames = [
    ...extraNames,
    'key',
    ...(kind === 'cancel' ? [] : ['amount', 'payment']),
    'retries',
    ...(kind === 'refund' ? ['purpose'] : []),
  ]
  const asked = argument('HKL_ORDER_REQUEST_INVALID', kind, () => {
    if (typeof given !== 'object' || given === null)
      throw new Error(`pass { ${allowedNames.join(', ')} }`)
    // A misspelled amount would otherwise refund everything.
    const unknown = Object.keys(given).find((name) => !allowedNames.includes(name))
    if (unknown !== undefined)
      throw new Error(
        `"${unknown.slice(0, 40)}" is unknown${suggestion(unknown, allowedNames) || `: pass { ${allowedNames.join(', ')} }`}`,
      )
    const { key, amount, payment, retries, purpose } = given
    if (![undefined, 'return', 'compensation'].includes(purpose))
      throw new Error("purpose must be 'return' or 'compensation'")
    if (keyText(key, 'key').startsWith(ownKeyPrefix))
      throw new Error(`keys that start with "${ownKeyPrefix}" are reserved`)
    const units = typeof amount === 'bigint' ? Number(amount) : amount
    const isValidAmount = units === undefined || (Number.isSafeInteger(units) && units > 0)
    if (!isValidAmount)
      throw new Error(
        'amount must be a whole number of minor units above zero, such as 1250 for 12.50 EUR',
      )
    return {
      key,
      kind,
      purpose,
      amount: units === undefined ? null : String(units),
      payment: payment === undefined ? null : keyText(payment, "payment's id"),
      ...(retries !== undefined && { retries: keyText(retries, 'key in retries') }),
    }
  })
  const isSupported = [...sources.values()].some(({ payments }) => payments[kind] !== undefined)
  if (isSupported) return asked
  throw new HookledgerError(
    'HKL_ORDER_REQUEST_UNSUPPORTED',
    `orders.${kind}: no source can ${kind}: set a source's API key, or its payments.${kind}`,
  )
}

function isStorable(key: unknown): boolean {
  return typeof key === 'string' && !key.includes('\0') && !key.startsWith(ownKeyPrefix)
}

/** Rethrows what `check` throws with this code and the name of the call. */
export function argument<T>(code: HookledgerError['code'], call: string, check: () => T): T {
  try {
    return check()
  } catch (error) {
    throw new HookledgerError(code, `orders.${call}: ${(error as Error).message}`)
  }
}
