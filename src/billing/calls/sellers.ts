/** The sources that sell the catalogue, and calls to their APIs. */
import { coded } from '../../base/core/failure-codes.ts'
import { deadlines } from '../../base/core/deadlines.ts'
import type { BillingAdapter } from '../rules/adapter.ts'
import { checkedName } from '../rules/credits/input.ts'
import type { ResolvedBilling } from '../../library/config/billing.ts'
import { invalid, requireKnown } from '../../base/core/config-problem.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import type { ConfiguredSource } from '../../providers/shared/source/configured-source.ts'
import { HookledgerError, RetryAfter } from '../../base/core/errors.ts'
import type { Tracing } from '../../base/core/tracing.ts'
import type { Database } from '../../base/postgres/executor.ts'
import type { Installation } from '../../base/postgres/schema/migrate.ts'
import type { ConfirmParts } from '../../library/calls/confirm/create-confirm.ts'
import type { ProviderApi } from '../../engine/workflow/provider-reads/provider-api.ts'
import type { Records } from '../../engine/workflow/provider-reads/records.ts'

/** What billing needs of the composition root. */
export interface BillingParts extends ConfirmParts {
  readonly config: ResolvedConfig
  database(): Database
  installation(): Promise<Installation>
  readonly tracing: Tracing | null
  readonly registration: { ensure(): Promise<unknown> }
}

/** A source that sells. */
export interface Seller extends ConfiguredSource {
  readonly provider: string
  readonly adapter: BillingAdapter
  readonly records: Records
  /** @throws HookledgerError HKL_BILLING_UNAVAILABLE or HKL_BILLING_REFUSED, with the provider's error as its cause */
  call<T>(run: (api: unknown, signal: AbortSignal) => Promise<T>, timeoutMs?: number): Promise<T>
}

/** @throws HookledgerError HKL_CONFIG_INVALID if billing is not configured */
export function billingOf({ billing }: ResolvedConfig): ResolvedBilling {
  if (billing === null)
    throw invalid('billing is not configured: add billing: { products } to createHookledger')
  return billing
}

/** All sellers, or the named one. */
export function sellersOf(config: ResolvedConfig, only?: string): Seller[] {
  const { byId } = billingOf(config).catalogue
  if (only !== undefined) requireKnown('billing source', String(only), byId.keys())
  return [...config.sources.values()]
    .filter(({ name }) => byId.has(name) && (only === undefined || name === only))
    .map(sellerOf)
}

/** The same, beginning with the source that has sold this order. */
export async function ownSellerFirst(
  parts: BillingParts,
  only: string | undefined,
  order: string | undefined,
): Promise<Seller[]> {
  const sellers = sellersOf(parts.config, only)
  if (order === undefined || sellers.length < 2) return sellers
  const db = parts.database()
  const [sold] = await db.query<{ account: string }>({
    text: `select provider_account as account from ${db.schema}orders where order_id = $1`,
    values: [order],
  })
  const isOwn = ({ provider, account }: Seller): boolean =>
    order.startsWith(`${provider}:`) && account === sold?.account
  return [...sellers.filter(isOwn), ...sellers.filter((each) => !isOwn(each))]
}

function sellerOf(configured: ConfiguredSource): Seller {
  const { name, account, source } = configured
  const { provider, billing: adapter, records, calls, problem } = source
  if (problem !== undefined) throw problem
  if (adapter === undefined || records === undefined || calls === undefined)
    throw new HookledgerError(
      'HKL_GATHER_NO_API',
      `billing needs the API of source "${name}": set its apiKey`,
    )
  return {
    ...configured,
    provider,
    adapter,
    records,
    async call(run, timeoutMs = deadlines.read) {
      const signal = AbortSignal.timeout(timeoutMs)
      try {
        return await run(calls.client(account, signal), signal)
      } catch (cause) {
        if (cause instanceof HookledgerError) throw cause
        const failure = calls.failureOf(cause)
        const code = failure.kind === 'later' ? 'HKL_BILLING_UNAVAILABLE' : 'HKL_BILLING_REFUSED'
        const text =
          cause instanceof RetryAfter
            ? 'the provider has not listed its checkout yet: try again in five minutes'
            : explained(failure)
        throw coded(
          failure.errorCode,
          new HookledgerError(code, `source "${name}": ${text}`, { cause }),
        )
      }
    },
  }
}

/** A failure's text, followed by the provider's own words. */
export function explained({ text, reason }: ReturnType<ProviderApi['failureOf']>): string {
  return reason === undefined ? text : `${text}: ${reason}`
}

/** @throws HookledgerError HKL_SUBJECT_INVALID */
export function checkedSubject(subject: unknown): string {
  return checkedName(subject, 'subject', 'HKL_SUBJECT_INVALID')
}
