/** Turns the orders of `fillLedger` into a catalogue's: sales over a year, subscriptions, refunds and credits. */
import type pg from 'pg'

/** One order in ten gets a subscription and one in five a credit account. One sale in fifty is refunded. */
export async function fillBilling(pool: pg.Pool, schema: string, orders: number): Promise<void> {
  const s = `"${schema}".`
  const product = `(array['pro', 'team', 'pack'])[1 + decision_id % 3]`
  const effects = `insert into ${s}fulfillment_effects (order_id, effect_type, effect_reference, decision_id, amount, currency, payment_id, recorded_at, data)`
  const every = (step: number): string => `generate_series(1, ${orders}, ${step}) n`
  const statements = [
    `${effects} select order_id, e.type, payment_id, decision_id, e.amount, e.currency, null, recorded_at, e.data
      from ${s}ledger_payments, lateral (values
        ('sale', 4900, 'USD', jsonb_build_object('id', payment_id, 'imported', false, 'paidAt', recorded_at, 'record', 'invoice', 'reason', 'period',
          'lines', '[{"id": "il_1", "ids": ["pro", "price_1", "prod_1"], "quantity": 1, "recurring": true, "share": 1, "amount": 4900, "unitAmount": 4900,
            "period": {"start": "2026-01-01T00:00:00.000Z", "end": "2026-02-01T00:00:00.000Z"}}]'::jsonb)),
        ('item', null, null, jsonb_build_object('line', 'il_1', 'product', ${product}, 'quantity', 1, 'entitlements', '{}'::jsonb, 'lots', '[]'::jsonb))
      ) e(type, amount, currency, data) order by decision_id`,
    `${effects} select order_id, 'refund', 're_' || decision_id, decision_id, 900, 'USD', payment_id, recorded_at, '{}'
      from ${s}ledger_payments where decision_id % 50 = 0`,
    `insert into ${s}workflow_states (workflow, state, entitles) values ('billing-stripe-subscription', 'active', true) on conflict do nothing`,
    `insert into ${s}orders (order_id, workflow, state, subject)
      select 'stripe:subscription:sub_' || n, 'billing-stripe-subscription', 'active', 'user:' || n from ${every(10)}`,
    `insert into ${s}ledger_decisions (order_id, workflow, kind, final, from_state, to_state, entitles, reason, actor, attempts, evidence, decided_at)
      select 'stripe:subscription:sub_' || n, 'billing-stripe-subscription', 'fulfilled', true, 'active', 'active', true, 'made by the bench', 'bench', 1,
        jsonb_build_object('fetch', jsonb_build_object('number', month), 'memo', jsonb_build_object('keys', '{}'::jsonb, 'items',
          jsonb_build_array(jsonb_build_object('product', (array['pro', 'team'])[1 + n / 10 % 2], 'quantity', 1, 'price', 'pro')))),
        now() - interval '8 days'
      from generate_series(1, 6) month, ${every(10)} order by month, n`,
    `insert into ${s}looked_at (order_id, source_id, kind, object_id, workflow, sent, answered, applied, applied_by, answered_at)
      select order_id, (select min(source_id) from ${s}sources), 'subscription', split_part(order_id, ':', 3), workflow, 6, 6, 6, max(decision_id), now()
      from ${s}ledger_decisions where workflow = 'billing-stripe-subscription' group by order_id, workflow`,
    `insert into ${s}credit_accounts (subject) select 'user:' || n from ${every(5)}`,
    `insert into ${s}credit_lots (account_id, credit, granted, spent)
      select account_id, 'tokens', 1000, spent from unnest(array[1000, 1000, 300]) spent, ${s}credit_accounts`,
  ]
  for (const statement of statements) await pool.query(statement)
}
