// @module-tag slow
/** Every way in which the tables of a shop at rest can be wrong is named by the judge of the campaigns. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { liveToRest, type ShopAtRest } from './shop-at-rest.ts'

let shop: ShopAtRest
beforeAll(async () => {
  shop = await liveToRest()
})
afterAll(() => shop.close())

/** What is named once this statement has run. */
async function named(statement: string): Promise<readonly string[]> {
  const { judge } = await import('../../campaign/judge.ts')
  const { notDoneSince } = await import('../../campaign/after-healing.ts')
  const judged = await shop.tampered(statement)
  try {
    const found = [...(await judge(judged, true)), ...(await notDoneSince(shop.healed, judged))]
    return [...new Set(found.map(({ invariant }) => invariant))]
  } finally {
    await judged.close()
  }
}

const finished = `(select event_key from ledger_decisions where final)`
const forged = (id: string, via: string): string =>
  `with made as (
     insert into inbox_events (source_id, event_id, event_type, via, body_sha256, body_bytes)
     select source_id, '${id}', event_type, '${via}', body_sha256, body_bytes from inbox_events where event_type = 'payment_intent.succeeded' limit 1
     returning event_key),
   body as (insert into payloads select made.event_key, current_date, p.body from made, payloads p join inbox_events e using (event_key) where e.event_type = 'payment_intent.succeeded' limit 1)
   insert into ledger_decisions (event_key, kind, final, reason, actor) select event_key, 'skipped', true, 'forged', 'x' from made`

describe('the judge of the campaigns', () => {
  it('finds nothing wrong with a shop at rest', async () => {
    expect(await named('select 1')).toEqual([])
  })

  it.each([
    ['its own subscription', 'subscription', false],
    ['another subscription', `'sub_other'`, true],
  ])('judges a recovered checkout that is stored under %s', async (_, subscription, isForged) => {
    const found = await named(`with checkout as (
        select e.*, p.body, convert_from(p.body, 'UTF8')::jsonb #>> '{data,object,subscription}' as subscription
        from inbox_events e join payloads p using (event_key) where e.event_type = 'checkout.session.completed'),
      one as (select * from checkout where subscription is not null limit 1),
      made as (
        insert into inbox_events (source_id, event_id, event_type, via, body_sha256, body_bytes)
        select source_id, 'object:subscription:' || ${subscription} || ':look-99:order', event_type, 'reconciliation', body_sha256, body_bytes
        from one returning event_key),
      body as (insert into payloads select made.event_key, current_date, one.body from made, one)
      insert into ledger_decisions (event_key, kind, final, reason, actor) select event_key, 'skipped', true, 'x', 'x' from made`)
    expect(found.includes('I4_forged')).toBe(isForged)
  })

  it.each([
    ['a lost dispute has withheld', 7, true, false],
    ['a refund has withheld', 4, true, false],
    ['was refunded, but not withheld', 4, false, true],
    ['was withheld until its dispute was won', 6, true, true],
  ])('judges the missing receipt of a sale that %s', async (_, life, isWithheld, differs) => {
    const buyer = `subject like 'buyer:%-${life}'`
    const found = await named(`
      with gone as (delete from studio.receipts where ${buyer} returning number)
        update studio.receipts set number = (table gone) where number = (table studio.receipt_counter) and not ${buyer};
      update studio.receipt_counter set last = last - 1;
      insert into fulfillment_effects (order_id, effect_type, effect_reference, decision_id)
      select order_id, 'sync', 'returned', decision_id from fulfillment_effects join orders using (order_id)
      where ${buyer} and effect_type = 'sale' and ${isWithheld}`)
    expect(found.includes('L3_catalogue_differs')).toBe(differs)
  })

  it.each([
    ['hookledger.order', { command: { action: 'review' } }, false],
    ['hookledger.order', { command: { action: 'accept' } }, true],
    ['hookledger.order', { command: { action: 'review' }, payment: { id: 'pi_nobody' } }, true],
    ['hookledger.payment', { payment: { id: 'pi_nobody' } }, true],
  ])('judges the event %s with %j', async (type, content, isForged) => {
    const body = `'${JSON.stringify(content)}'::bytea`
    const found = await named(`with made as (
        insert into inbox_events (source_id, event_id, event_type, via, body_sha256, body_bytes)
        select source_id, 'own', '${type}', 'reconciliation', sha256(${body}), length(${body})
        from inbox_events limit 1 returning event_key),
      body as (insert into payloads select event_key, current_date, ${body} from made)
      insert into ledger_decisions (event_key, kind, final, reason, actor) select event_key, 'skipped', true, 'x', 'x' from made`)
    expect(found.includes('I4_forged')).toBe(isForged)
  })

  it.each([
    [
      'bodies of finished events that are gone',
      `delete from payloads where event_key in ${finished}`,
      'I1_body_lost',
    ],
    [
      'an event of its own id that nobody made, as if a pass had brought it',
      forged('evt_nobody', 'reconciliation'),
      'I4_forged',
    ],
    [
      'an event of an object that there is not',
      forged('object:payment_intent.succeeded:pi_nobody', 'reconciliation'),
      'I4_forged',
    ],
    [
      'an effect that no object of the provider asks for',
      `insert into fulfillment_effects (order_id, effect_type, effect_reference, decision_id, xid)
       select order_id, 'refund', 're_nobody', decision_id, xid from fulfillment_effects where effect_type = 'license' limit 1`,
      'I3_effect_unasked',
    ],
    [
      'an entitlement that nobody paid for',
      `update entitlements set entitlement = 'team' where ctid = (select ctid from entitlements where active and entitlement = 'pro' and subject like 'email:%' limit 1)`,
      'I3_entitled_unasked',
    ],
    [
      'a ticket that was issued twice',
      `insert into tickets.issued (order_id) select order_id from tickets.issued join tickets.orders on id = order_id where account is null limit 1`,
      'L3_tickets_differ',
    ],
    [
      'tickets that a hold did not undo',
      `insert into tickets.issued (order_id) select id from tickets.orders where stock = 'gone'`,
      'L3_sales_differ',
    ],
    [
      'an onCommit function whose tickets were rolled back',
      `update tickets.issued set code = gen_random_uuid()`,
      'L3_sales_differ',
    ],
    [
      'a payment to another merchant that nobody reported',
      `delete from findings where kind = 'foreign_account'`,
      'L3_sales_differ',
    ],
    [
      "a merchant's events that are stored under another account",
      `update sources set provider_account = 'west' where provider_account = 'east'`,
      'I1_acked_lost',
    ],
    [
      'a job that cost no tokens',
      `insert into studio.jobs select subject, 'free', 300 from studio.receipts where subject like 'buyer:%' limit 1`,
      'L3_catalogue_differs',
    ],
    [
      'a buyer of an added price without access',
      `delete from entitlements where subject = 'member:0'`,
      'L3_members_differ',
    ],
    [
      'a missing receipt of a sale that was refunded after its grant',
      `delete from studio.receipts where subject = 'member:3'`,
      'L3_members_differ',
    ],
    [
      'a receipt of a sale that was refunded in full before its grant',
      `update ledger_decisions set to_state = 'refunded' where order_id in (select order_id from orders where subject = 'member:3')`,
      'L3_members_differ',
    ],
    [
      'a hold that was charged twice',
      `update credit_entries set amount = 2 * amount where key = 'member:5/job/0'`,
      'L3_members_differ',
    ],
    [
      'a top-up that a decline did not stop',
      `update top_up_rules set stop_reason = null`,
      'L3_payers_differ',
    ],
    [
      'a lost update of the shared row',
      `update studio.receipt_counter set last = last - 1`,
      'L3_catalogue_differs',
    ],
    [
      'a genuine event that was given up',
      `with undone as (delete from ledger_decisions where final and event_key = (select max(event_key) from ledger_decisions where final and kind = 'skipped') returning event_key),
         told as (insert into ledger_decisions (event_key, kind, final, reason, actor) select event_key, 'dead', false, 'x', 'x' from undone)
       insert into inbox_dead (event_key, received_on, reason, attempts) select event_key, current_date, 'x', 9 from undone`,
      'L1_dead',
    ],
    [
      'passes of which none was complete',
      `update reconciliation_runs set state = 'incomplete' where state = 'complete'`,
      'L2_no_pass',
    ],
    [
      'passes that all began before everything healed',
      `update reconciliation_runs set started_at = started_at - interval '1 hour'`,
      'L2_no_pass',
    ],
    [
      'a process that stands still',
      `update processes set seen_at = seen_at - interval '1 hour' where roles = '{dispatch}'`,
      'L4_not_heard',
    ],
  ] as const)('names %s', async (_, statement, invariant) => {
    expect(await named(statement)).toContain(invariant)
  })
})
