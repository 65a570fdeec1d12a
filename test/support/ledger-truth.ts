/**
 * What the provider's own objects say that the ledger must say of every license order, and what the tables do say. It
 * shares no code with the engine: no event and no workflow is read, only objects and rows.
 */
import type pg from 'pg'
import { expectedOutcomes, type ExpectedOutcome } from '../../demo/simulation/expected-outcome.ts'
import type { StripeVerbs } from '../../src/testing/simulators/stripe/verbs.ts'

/** What the ledger must say of an order when all is known and mended. */
export interface LedgerOrder {
  readonly state: string
  /** Who may use it now; null: nobody. */
  readonly subject: string | null
  readonly licenses: number
  /** Payments that count: id → amount and currency. */
  readonly payments: Readonly<Record<string, string>>
  /** Money given back for good: id → amount. */
  readonly refunds: Readonly<Record<string, string>>
  readonly disputes: Readonly<Record<string, 'open' | 'won' | 'lost'>>
}

const nothing: LedgerOrder = {
  state: 'pending',
  subject: null,
  licenses: 0,
  payments: {},
  refunds: {},
  disputes: {},
}

/** What the provider's objects say of every order that they name. */
export function truthOf(double: StripeVerbs): ReadonlyMap<string, LedgerOrder> {
  return new Map([...expectedOutcomes(double)].map(([id, outcome]) => [id, ledgerOrder(outcome)]))
}

function ledgerOrder(outcome: ExpectedOutcome): LedgerOrder {
  const entries = <T>(pairs: readonly (readonly [string, T])[]): Record<string, T> =>
    Object.fromEntries([...pairs].sort(([a], [b]) => (a < b ? -1 : 1)))
  return {
    state: outcome.state,
    subject: outcome.entitled ? outcome.subject : null,
    licenses: outcome.licenses,
    payments: entries(
      outcome.payments
        .filter(({ refusal }) => refusal === null)
        .map(({ id, amount, currency }) => [id, `${amount} ${currency.toUpperCase()}`]),
    ),
    refunds: entries(
      outcome.refunds
        .filter(({ status }) => status === 'succeeded')
        .map(({ id, amount }) => [id, String(amount)]),
    ),
    disputes: entries(outcome.disputes.map(({ id, status }) => [id, standingOf(status)])),
  }
}

function standingOf(status: string): 'open' | 'won' | 'lost' {
  if (/needs_response|under_review/.test(status)) return 'open'
  return status === 'lost' ? 'lost' : 'won'
}

/** What the tables say of every license order. */
export async function ledgerOf(pool: pg.Pool): Promise<ReadonlyMap<string, LedgerOrder>> {
  const { rows } = await pool.query<LedgerOrder & { id: string }>(ledgerQuery)
  return new Map(rows.map(({ id, ...order }) => [id, order]))
}

const ledgerQuery = `
  select o.order_id as id, o.state,
    (select string_agg(t.subject, ',' order by t.subject) from hookledger.entitlements t where t.order_id = o.order_id and t.active and t.quantity = 1 and t.entitlement = 'pro') as subject,
    (select count(*)::int from hookledger.fulfillment_effects f where f.order_id = o.order_id and f.effect_type = 'license') as licenses,
    (select coalesce(jsonb_object_agg(p.payment_id, p.amount || ' ' || p.currency), '{}') from hookledger.ledger_payments p where p.order_id = o.order_id and p.applied) as payments,
    (select coalesce(jsonb_object_agg(f.effect_reference, f.amount::text), '{}') from hookledger.fulfillment_effects f where f.order_id = o.order_id and f.effect_type = 'refund'
       and not exists (select 1 from hookledger.fulfillment_effects r where r.order_id = f.order_id and r.effect_type = 'refund:reversed' and r.effect_reference = f.effect_reference)) as refunds,
    (select coalesce(jsonb_object_agg(f.effect_reference, coalesce(c.data ->> 'outcome', 'open')), '{}') from hookledger.fulfillment_effects f
       left join hookledger.fulfillment_effects c on c.order_id = f.order_id and c.effect_type = 'disputeClosed' and c.effect_reference = f.effect_reference
       where f.order_id = o.order_id and f.effect_type = 'disputeOpened') as disputes
  from hookledger.orders o where o.workflow = 'license'`

/** Where ledger and truth differ, by order: a line for each wrong part. */
export function ledgerDifferences(
  actual: ReadonlyMap<string, LedgerOrder>,
  truth: ReadonlyMap<string, LedgerOrder>,
): ReadonlyMap<string, readonly string[]> {
  const found = new Map<string, string[]>()
  for (const id of new Set([...actual.keys(), ...truth.keys()])) {
    const [is, must] = [actual.get(id) ?? nothing, truth.get(id) ?? nothing]
    const lines = (Object.keys(nothing) as (keyof LedgerOrder)[]).flatMap((part) => {
      const [one, other] = [written(is[part]), written(must[part])]
      return one === other ? [] : [`${part} is ${one}, must be ${other}`]
    })
    if (lines.length > 0) found.set(id, lines)
  }
  return found
}

function written(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value)
  return JSON.stringify(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
}
