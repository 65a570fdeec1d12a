/** `hookledger/client`: calls the buyer's routes from a browser, and keeps the account current. It imports only types. */
import type { Action } from '../../billing/calls/action-operations.ts'
import type { Quote } from '../../billing/calls/reads/quote.ts'
import type { Confirmation } from '../../library/calls/confirm/confirm.ts'
import type { Account } from '../../billing/rules/account/account.ts'
import type { InvoicePage } from '../../billing/rules/account/statements.ts'
import type { BillingOverview } from '../../billing/rules/overview.ts'
import type { OfferedPrice, OfferList, PricedProduct } from './offers.ts'
import type { ChangeChoice, Choice } from './options.ts'
import type { PageStatement } from './page-statement.ts'

export type { ChangeChoice, Choice }

/** A result as the routes send it: every currency has its `exponent`, the decimal digits of its minor unit. */
export type Sent<T> = T extends readonly (infer Item)[]
  ? readonly Sent<Item>[]
  : T extends object
    ? { readonly [Field in keyof T as Exclude<Field, 'detail'>]: Sent<T[Field]> } & (T extends {
        readonly currency: unknown
      }
        ? { readonly exponent: number }
        : unknown)
    : T

/** What a page renders. A part is undefined until it has loaded. */
export interface BillingSnapshot {
  /** Null for a visitor. */
  readonly account?: PageAccount | null | undefined
  /** At list prices, which a subscriber may not pay. Show `shelf` instead. */
  readonly offers?: Sent<OfferList> | undefined
  /** The offers as this buyer would pay for them. While that is unknown, they have no amounts and `isPriced` is false. */
  readonly shelf?: (Sent<OfferList> & { readonly isPriced: boolean }) | undefined
  /** Only for a manager, and for a listener that needs it. */
  readonly statement?: Sent<PageStatement> | undefined
  /** All pages that were loaded, and the latest one-time purchases. */
  readonly invoices?: Sent<InvoicePage & { readonly purchases?: readonly Purchase[] }> | undefined
  /** Set once the buyer has returned from a checkout, unless the provider says that it is unpaid. */
  readonly checkout?: 'pending' | 'confirmed' | undefined
  /** The error code of each part whose last load failed. */
  readonly errors: { readonly [Name in Part]?: string | undefined }
}

type PageAccount = Account & {
  readonly canManage: boolean
  /** For a manager: by offer, the quantities that the server decides. */
  readonly quantities?: Readonly<Record<string, number>>
}
type Purchase = BillingOverview['purchases'][number] & { readonly returned?: number }
type Part = 'account' | 'offers' | 'statement' | 'invoices'
type Needs = { readonly [Name in 'statement' | 'invoices']?: boolean }
type Link = { readonly url: string }

/** The account that the buyer agreed on. Default: that of the last quote for a change or cancellation, or else the snapshot's. */
type Seen = { readonly revision?: string | undefined }

/** One method per route. A repeated action keeps its key until it has a final result, so it charges once. */
export interface BillingClient {
  offers(): Promise<Sent<OfferList>>
  account(): Promise<Exclude<BillingSnapshot['account'], undefined>>
  invoices(page?: { readonly cursor?: string | null }): Promise<Sent<InvoicePage>>
  statement(): Promise<Sent<PageStatement>>
  /** Send the buyer to `url`. The client confirms the checkout when they return. */
  checkout(choice: Choice & Seen): Promise<Link>
  confirm(checkout: { readonly id: string }): Promise<Confirmation>
  quote(request: (ChangeChoice | { readonly cancel: true }) & Seen): Promise<Sent<Quote>>
  /** `dueNow` and `dueNext` are the `dueNow` and `next.amount` of the quote which the buyer accepted. */
  change(
    request: ChangeChoice &
      Seen & { readonly dueNow: number | null; readonly dueNext?: number | null | undefined },
  ): Promise<Sent<Action>>
  cancel(request?: Seen & { readonly feedback?: string | undefined }): Promise<Sent<Action>>
  resume(request?: Seen): Promise<Sent<Action>>
  keep(request?: Seen): Promise<Sent<Action>>
  portal(request?: { readonly flow?: 'payment_method' }): Promise<Link>
  /** `amount` is the cost that the buyer accepted. If it is no longer true, nothing is turned on. */
  topUp(
    request: Seen & { readonly product: string; readonly on: boolean; readonly amount?: number },
  ): Promise<unknown>
  /** Loads everything again, as after a sign-in or a switch of teams. Failures go to the snapshot. */
  readonly refresh: () => Promise<void>
  /**
   * While it has a listener, the client loads, polls what is pending, and reloads on focus. The statement
   * and invoices cost provider requests, so it loads them only for a listener that needs them.
   */
  readonly subscribe: (listener: () => void, needs?: Needs) => () => void
  readonly snapshot: () => BillingSnapshot
}

/** A request that failed. Without a response, `status` is 0 and `code` is `network`. */
export class BillingClientError extends Error {
  readonly status: number
  readonly code: string

  constructor(status: number, code: string, message: string = code) {
    super(message)
    this.status = status
    this.code = code
  }
}

/** What one period of a quantity costs. Null if that is unknown, as with tiers or a discount, or if the quantity is not a whole number. */
export function totalOf(
  price: Pick<OfferedPrice, 'amount' | 'isBeforeDiscount'>,
  quantity: number,
): number | null {
  if (!Number.isSafeInteger(quantity) || quantity < 0) return null
  return price.amount === null || price.isBeforeDiscount ? null : price.amount * quantity
}

/** A subscriber can have another currency or an earlier price, so list prices are never shown to one. */
function shelfOf({ account, offers, statement }: BillingSnapshot): BillingSnapshot['shelf'] {
  const priced = statement?.offers ?? (account !== undefined && !account?.plan && offers)
  if (priced) return { ...priced, isPriced: true }
  const unpriced = <P extends Sent<PricedProduct>>(of: P): P => ({
    ...of,
    prices: of.prices
      .filter(({ currency }) => currency === of.prices[0]?.currency)
      .map(({ tiers: _tiers, perMonth: _perMonth, saving: _saving, ...price }) => ({
        ...price,
        amount: null,
      })),
  })
  const bare = offers?.offers.map((each) => ({
    ...unpriced(each),
    addOns: each.addOns.map(unpriced),
    with: each.with.map(unpriced),
  }))
  return offers && bare && { ...offers, offers: bare, isPriced: false }
}

/** For the options that stay in the browser. The server refuses an unknown field of a request. */
function checked<T extends object>(call: string, given: T, ...known: (keyof T)[]): T {
  for (const name in given)
    if (!known.includes(name) && given[name] !== undefined)
      console.warn(`hookledger: ${call}() ignores "${name}": it takes ${known.join(', ')}`)
  return given
}

/** Creates a client. It makes no request until it is used. */
export function createBillingClient(options: { readonly prefix: string }): BillingClient {
  const store = new Store(checked('createBillingClient', options, 'prefix').prefix)
  const keys = new Map<string, string>()
  let quoted: string | undefined
  const revision = async (): Promise<string | undefined> =>
    (store.state.account ?? (await store.account()))?.revision
  const post = async <T>(path: string, body: Seen = {}): Promise<T> => {
    try {
      return await store.send(path, { ...body, revision: body.revision ?? (await revision()) })
    } catch (error) {
      if ([401, 403, 409].includes((error as BillingClientError).status))
        await store.refresh(path === 'top-up')
      throw error
    }
  }
  const act = async (path: string, body: Seen = {}, agreed?: string): Promise<Sent<Action>> => {
    const request = { ...body, revision: body.revision ?? agreed ?? (await revision()) }
    const intent = path + JSON.stringify(request)
    const key = keys.get(intent) ?? crypto.randomUUID()
    keys.set(intent, key)
    const result = await retried(() => post<Sent<Action>>(path, { key, ...request } as Seen))
    await store.refresh(true)
    if (result.status !== 'pending') keys.clear()
    quoted = undefined
    return result
  }
  return {
    offers: () => store.load('offers'),
    account: () => store.account(),
    invoices(page = {}) {
      const { cursor } = checked('invoices', page, 'cursor')
      return cursor ? store.moreInvoices(cursor) : store.load('invoices')
    },
    statement: () => store.load('statement'),
    async checkout(choice) {
      const checkout = await post<Link & { readonly id: string }>('checkout', choice)
      const { revision: before, balances = {} } = store.state.account ?? {}
      savedCheckout({ id: checkout.id, revision: before, balances })
      return checkout
    },
    confirm: (checkout) => store.send('confirm', checkout),
    async quote(request) {
      quoted = request.revision ?? (await revision())
      return post('quote', { ...request, revision: quoted })
    },
    change: (request) => act('change', request, quoted),
    cancel: (request) => act('cancel', request, quoted),
    resume: (request) => act('resume', request),
    keep: (request) => act('keep', request),
    portal: (request) => post('portal', request as Seen),
    topUp: (request) => post('top-up', request).finally(() => store.refresh()),
    refresh: () => store.refresh(true),
    subscribe: (listener, needs = {}) =>
      store.subscribe(listener, checked('subscribe', needs, 'statement', 'invoices')),
    snapshot: () => store.state,
  }
}

async function retried<T>(send: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await send()
    } catch (error) {
      const { status } = error as BillingClientError
      if (attempt === 3 || (status > 0 && status < 500)) throw error
      await new Promise((resolve) => setTimeout(resolve, 500 * attempt))
    }
  }
}

/** The package is compiled without the DOM's types. */
const browser = globalThis as Partial<EventTarget> & {
  readonly location?: { readonly href: string }
  readonly history?: { state: unknown; replaceState(state: unknown, title: '', url: URL): void }
  readonly sessionStorage?: Record<string, string | undefined>
}

/** A checkout, and the account before it. */
type Saved = Seen & Pick<Account, 'balances'> & { readonly id: string }

/** Not every provider can put the id into the return address. If storage is blocked, the webhook fulfills it. */
function savedCheckout(checkout?: Saved): Saved | undefined {
  try {
    const storage = browser.sessionStorage ?? {}
    if (checkout !== undefined) storage['hookledger.checkout'] = JSON.stringify(checkout)
    return JSON.parse(storage['hookledger.checkout'] ?? '') as Saved
  } catch {
    return undefined
  }
}

/** Lemon Squeezy does not say what became of a checkout, so only the account shows it. */
function showsPurchase({ revision, balances }: Account): boolean {
  const before = savedCheckout()
  const hasGrown = ([credit, balance]: [string, number]): boolean =>
    balance > (before?.balances[credit] ?? 0)
  return revision !== before?.revision || Object.entries(balances).some(hasGrown)
}

/** The snapshot, and the requests that keep it current. */
class Store {
  state: BillingSnapshot = { errors: {} }
  readonly #prefix: string
  readonly #listeners = new Map<() => void, Needs>()
  /** The newest request of each part. The response to an older one is not shown. */
  readonly #newest: { [Name in Part]?: unknown } = {}
  #timer: ReturnType<typeof setTimeout> | undefined
  #polls = 0

  constructor(prefix: string) {
    this.#prefix = prefix
  }

  async send<T>(path: string, body?: object): Promise<T> {
    const headers = { 'content-type': 'application/json' }
    const request = body && { method: 'POST', headers, body: JSON.stringify(body) }
    const response = await fetch(`${this.#prefix}/${path}`, request).catch(() => undefined)
    const result = await response?.json().catch(() => undefined)
    if (response?.ok && result !== undefined) return result as T
    const { code = 'network', message } = (result ?? {}) as Record<string, string | undefined>
    throw new BillingClientError(response?.ok === false ? response.status : 0, code, message)
  }

  async load<T>(part: Part, request: Promise<T> = this.send(part)): Promise<T> {
    this.#newest[part] = request
    const show = (loaded: object, code?: string): void => {
      if (this.#newest[part] === request)
        this.#set({ ...loaded, errors: { ...this.state.errors, [part]: code } })
    }
    await request.then(
      (value) => show({ [part]: value }),
      ({ code }: BillingClientError) =>
        show(part === 'statement' ? { statement: undefined } : {}, code),
    )
    return request
  }

  account(): ReturnType<BillingClient['account']> {
    const request = this.send<null>('account').catch((error: BillingClientError) => {
      if (error.status !== 401) throw error
      return null
    })
    return this.load('account', request)
  }

  async moreInvoices(cursor: string): Promise<Sent<InvoicePage>> {
    const page = await this.send<Sent<InvoicePage>>(`invoices?cursor=${encodeURIComponent(cursor)}`)
    const { invoices: shown } = this.state
    if (shown?.cursor === cursor)
      this.#set({
        invoices: { ...shown, ...page, invoices: [...shown.invoices, ...page.invoices] },
      })
    return page
  }

  async refresh(isForced = false): Promise<void> {
    const { account: before, offers, checkout } = this.state
    const loads = offers ? [] : [this.load('offers').catch(() => {})]
    const isDecided = checkout === 'pending' && (await this.#confirm())
    const account = await this.account().catch(() => before)
    const isConfirmed =
      isDecided || (this.state.checkout === 'pending' && account && showsPurchase(account))
    if (isConfirmed) this.#set({ checkout: 'confirmed' })
    const billed = (of: typeof before): string => JSON.stringify([of?.can.pay, of?.plan])
    if (isForced || isConfirmed || billed(account) !== billed(before))
      this.#newest.statement = this.#newest.invoices = undefined
    this.#loadNeeded()
    this.#poll()
    await Promise.all(loads)
  }

  subscribe(listener: () => void, needs: Needs): () => void {
    if (this.#listeners.set(listener, needs).size === 1) {
      const url = browser.location && new URL(browser.location.href)
      if (url?.searchParams.get('checkout') === 'returned') {
        url.searchParams.delete('checkout')
        browser.history?.replaceState(browser.history.state, '', url)
        if (savedCheckout() !== undefined) this.#set({ checkout: 'pending' })
      }
      for (const type of ['focus', 'pageshow']) browser.addEventListener?.(type, this.#wake)
      this.#wake()
    } else if (needs.invoices || needs.statement) this.#loadNeeded()
    return () => {
      if (!this.#listeners.delete(listener) || this.#listeners.size > 0) return
      clearTimeout(this.#timer)
      for (const type of ['focus', 'pageshow']) browser.removeEventListener?.(type, this.#wake)
    }
  }

  /** An invoice's page does not lead back, so the buyer returns by switching tabs or going back. */
  readonly #wake = (event?: Event & { readonly persisted?: boolean }): void => {
    if (event?.persisted === false) return
    this.#polls = 0
    void this.refresh(event?.persisted)
  }

  #loadNeeded(): void {
    const { account, errors } = this.state
    if (!account?.canManage || !account.can.portal) return
    const needs = (name: keyof Needs): boolean => [...this.#listeners.values()].some((o) => o[name])
    for (const part of ['statement', 'invoices'] as const)
      if (needs(part) && (this.#newest[part] === undefined || errors[part]))
        // A repeated failure already has its poll.
        void this.load(part).catch(() => errors[part] ?? this.#poll())
  }

  async #confirm(): Promise<boolean> {
    const result = await this.send<Confirmation>('confirm', { id: savedCheckout()?.id }).catch(
      () => {},
    )
    if (result?.outcome === 'unknown' || (result?.outcome === 'pending' && result.isUnpaid))
      this.#set({ checkout: undefined })
    return result?.outcome === 'decided' && result.state !== 'pending'
  }

  /** The pauses grow from a second to a minute, because a bank debit takes days. */
  #poll(): void {
    clearTimeout(this.#timer)
    const { account, checkout, errors } = this.state
    const isWaiting =
      checkout === 'pending' ||
      account?.pending ||
      account?.can.pay ||
      account?.topUps.some(({ state }) => state === 'buying') ||
      errors.account ||
      errors.offers ||
      Object.values(errors).includes('HKL_BUYER_RATE_LIMITED')
    if (!isWaiting || this.#listeners.size === 0) this.#polls = 0
    else this.#timer = setTimeout(() => this.refresh(), Math.min(1000 * 2 ** this.#polls++, 60_000))
  }

  #set(changed: Partial<BillingSnapshot>): void {
    const isOther =
      'account' in changed && changed.account?.revision !== this.state.account?.revision
    // What was loaded about another state of the account must not be shown beside this one.
    const outdated = isOther && { statement: undefined, invoices: undefined }
    if (isOther) this.#newest.statement = this.#newest.invoices = undefined
    const state = { ...this.state, ...outdated, ...changed }
    this.state = { ...state, shelf: shelfOf(state) }
    for (const listener of this.#listeners.keys()) listener()
  }
}
export type { OfferedPrice } from './offers.ts'
