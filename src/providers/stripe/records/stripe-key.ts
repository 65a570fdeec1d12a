/** Checks that an API key belongs to the configured mode and account, and lists the permissions it needs. */
import { coded } from '../../../base/core/failure-codes.ts'
import type { Environment } from '../../../base/core/environment.ts'
import {
  KeyRefused,
  RecordsError,
  type KeyNeeds,
} from '../../../engine/workflow/provider-reads/records.ts'
import { textIn } from './json-fields.ts'
import { readStripe } from './stripe-api.ts'
import type { StripeReach } from './stripe-sdk.ts'
import { PermissionMissing } from './stripe-trouble.ts'

/** @throws KeyRefused if the mode of the key is known and is not the expected one */
export function requireMode(mode: string | undefined, expected: Environment | undefined): void {
  if (mode === undefined || expected === undefined || mode === expected) return
  throw coded(
    'other_mode',
    new KeyRefused(
      'key',
      'Stripe',
      `apiKey belongs to the ${mode} environment, but this schema holds ${expected}; use a ${expected} key, or set environment: '${mode}' with a database of its own`,
    ),
  )
}

/** Compares the account of a key with the `account` option. A key never changes accounts, so one read is enough. */
export class KeyAccount {
  readonly #api: StripeReach
  readonly #expected: string | undefined
  /** Undefined: not fetched yet. Null: Stripe does not reveal it. */
  #actual: string | null | undefined

  constructor(api: StripeReach, expected: string | undefined) {
    this.#api = api
    this.#expected = expected
  }

  /** Whether the key is known to belong to the configured account. */
  get isVerified(): boolean {
    return this.#expected !== undefined && this.#actual === this.#expected
  }

  /** @throws KeyRefused for a key of another account, RecordsError if Stripe is unavailable */
  async verify(signal: AbortSignal): Promise<void> {
    if (this.#expected?.startsWith('acct_') !== true) return
    if (this.#actual === undefined) this.#actual = await this.#fetch(signal)
    // The simulated Stripe of `dev` and of users' tests stands in for any account.
    if (this.isVerified || this.#actual === null || this.#actual === 'acct_simulated') return
    throw coded(
      'other_account',
      new KeyRefused(
        'key',
        'Stripe',
        `apiKey belongs to the account ${this.#actual}; use a key of ${this.#expected}`,
      ),
    )
  }

  async #fetch(signal: AbortSignal): Promise<string | null> {
    try {
      const account = await readStripe(this.#api, { path: '/v1/account', account: null, signal })
      return textIn(account ?? {}, 'id')
    } catch (error) {
      if (error instanceof PermissionMissing) return error.account ?? null
      if (!(error instanceof RecordsError) || error instanceof KeyRefused) throw error
      if (error.trouble === 'unavailable') throw error
      return null
    }
  }
}

/** A read permission, the record kinds that it opens, and the event types that need it (default: all). */
const permissions: readonly { name: string; kinds: string[]; types?: RegExp }[] = [
  { name: 'Events', kinds: ['event'] },
  { name: 'Webhook Endpoints', kinds: [] },
  { name: 'Payment Intents', kinds: ['payment_intent'] },
  { name: 'Charges and Refunds', kinds: ['refund'] },
  { name: 'Disputes', kinds: ['dispute'] },
  { name: 'Checkout Sessions', kinds: ['checkout.session'], types: /^checkout\./ },
  { name: 'Subscriptions', kinds: ['subscription'], types: /^customer\.subscription\./ },
  {
    name: 'Invoices',
    kinds: ['invoice', 'invoice_payment'],
    types: /^(?:invoice|customer\.subscription\.)/,
  },
]

/** What a restricted key must be able to read if these event types are handled. */
export function keyNeeds(handled: readonly string[], listsAccounts: boolean): KeyNeeds {
  const needed = permissions.filter(
    ({ types }) => types === undefined || handled.some((type) => types.test(type)),
  )
  return {
    kinds: needed.flatMap(({ kinds }) => kinds),
    permissions: [...needed.map(({ name }) => name), ...(listsAccounts ? ['Accounts'] : [])],
  }
}
