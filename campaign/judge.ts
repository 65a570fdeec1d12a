/**
 * Whether everything held: asked of the tables and of the logs of the world once everything has come to rest. What must
 * be is worked out from the provider's objects and from what its sender saw; nothing of the engine takes part.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type pg from 'pg'
import { reportBuyers } from '../demo/simulate-buyers.ts'
import { reportMail } from '../demo/simulate-mail.ts'
import { reportTeams, subscriptionsOf } from '../demo/simulate-teams.ts'
import type { Database } from '../src/base/postgres/executor.ts'
import { audit, defaultAuditLimits } from '../src/operator/audit/audit.ts'
import { isSuccess } from '../src/testing/simulators/stripe/state/provider-log.ts'
import { expectedTeams } from '../demo/simulation/expected-teams.ts'
import type { SimulationResult } from '../demo/simulation/simulation-report.ts'
import { reportTickets, type Cart } from '../demo/simulation/ticket-lives.ts'
import { ledgerDifferences, ledgerOf, truthOf } from '../test/support/ledger-truth.ts'
import { findViolations, type SentDelivery, type Violation } from '../test/support/oracle.ts'
import { askedEffects, askedEntitlements, effectText, type EffectKey } from './asked-effects.ts'
import type { Buyers } from './buyers.ts'
import { eventBytes } from './event-bytes.ts'
import { genuine, type MadeRow } from './made-events.ts'
import { merchants, stripeAccountOf } from './market.ts'
import { memberDifferences } from './members.ts'
import { payerDifferences } from './payers.ts'
import { saleDifferences, unaskedRefunds, type Sale } from './sales.ts'
import type { World } from './world.ts'
import { creditsOfRun } from '../test/support/expected-credits.ts'

/** What is judged. */
export interface Judged {
  readonly pool: pg.Pool
  readonly db: Database
  readonly world: World
  readonly buyers?: Buyers | undefined
  readonly carts?: readonly Cart[] | undefined
  readonly sales?: readonly Sale[] | undefined
  readonly result: SimulationResult
  /** Types of events that the shop has code for: those that a pass brings where no delivery did. */
  readonly handled: ReadonlySet<string>
}

/** What can be judged without knowing what was lived through. */
type Outcome = Omit<Judged, 'result'>

/** Everything that is broken; `isQuiet`: after all had the time to finish. */
export async function judge(judged: Judged, isQuiet: boolean): Promise<readonly Violation[]> {
  const { pool, world } = judged
  const violations = await inTables(judged, isQuiet)
  if (!isQuiet) {
    const isForged = ({ invariant }: Violation): boolean => invariant === 'I4_forged'
    if (!violations.some(isForged)) return violations
    // an event may be made, sent and stored after the provider was read and before the inbox is: a forged one stays so
    const again = new Set((await inTables(judged, isQuiet)).filter(isForged).map(({ key }) => key))
    return violations.filter((each) => !isForged(each) || again.has(each.key))
  }
  violations.push(
    ...named('I14_refused', refused(world)),
    ...named('L1_session_left', await sessionsLeft(pool)),
    ...named('L2_not_here', await missing(judged)),
    ...named('L3_ledger_differs', await ledger(judged)),
    ...named('L3_credits_differ', await credits(judged)),
    ...named('L3_catalogue_differs', await catalogue(judged)),
    ...named('L3_members_differ', await members(judged)),
    ...named('L3_payers_differ', await payers(judged)),
    ...named('L3_tickets_differ', await tickets(judged)),
    ...named('L3_sales_differ', await sales(judged)),
    ...named('I3_refund_unasked', unaskedRefunds(judged.sales ?? [], world.double)),
    ...named('I3_effect_unasked', await unasked(judged)),
    ...named('I3_entitled_unasked', await unpaid(judged)),
    ...named('L1_dead', await dead(judged)),
    ...(await subscriptions(judged)),
    ...(await audited(judged)),
  )
  return violations
}

async function inTables(judged: Outcome, isQuiet: boolean): Promise<Violation[]> {
  const deliveries = await deliveriesOf(judged)
  const violations = await findViolations(judged.pool, { deliveries, effects: null }, isQuiet)
  // everything is still at work here: a transaction is left only where it lasts, which `judge` asks
  return violations.filter(({ invariant }) => invariant !== 'L1_session_left')
}

function named(invariant: string, keys: readonly string[]): Violation[] {
  return keys.slice(0, 20).map((key) => ({ invariant, key }))
}

/** The name under which an account's events must be stored. The shop's own has the name of its source. */
function storedAs(account: string): string {
  return merchants.find((each) => stripeAccountOf(each) === account) ?? 'stripe'
}

/**
 * What the sender saw: 2xx is `ok`, a refused connection and a 4xx `fail`, and everything else may be either. What a
 * pass took from a list, or made from a record where no list has the event any more, nobody sent and nobody answered.
 */
async function deliveriesOf({ pool, world: { double } }: Outcome): Promise<SentDelivery[]> {
  const bytes = eventBytes(double)
  const accounts = new Map(double.log.entries('event').map((each) => [each.eventId, each.account]))
  const sent = (eventId: string, sha256: string, outcome: SentDelivery['outcome']) =>
    ({
      account: storedAs(accounts.get(eventId) ?? ''),
      environment: 'test',
      eventId,
      sha256,
      outcome,
    }) as const
  const { rows } = await pool.query<MadeRow>(
    `select event_id, provider_account as account, encode(body_sha256, 'hex') as sha256
     from hookledger.inbox_events join hookledger.sources using (source_id) where via in ('reconciliation', 'confirm', 'repair')`,
  )
  const made = await genuine(
    pool,
    double,
    rows.filter((row) => !bytes.has(row.event_id)),
  )
  // a delivery of what a list brought before is known by its content, and the bytes of the list stay
  const before = new Map(rows.map((row) => [row.event_id, row.sha256]))
  const bytesIn = (eventId: string): string => {
    const forms = bytes.get(eventId)
    const listed = forms?.listed.find((form) => form === before.get(eventId))
    return listed ?? forms?.posted ?? ''
  }
  return [
    ...double.log.entries('delivery').map(({ eventId, status, error }) => {
      const isRefused =
        error === 'ECONNREFUSED' || (status !== null && status >= 400 && status < 500)
      const outcome = isSuccess(status) ? 'ok' : isRefused ? 'fail' : 'info'
      return sent(eventId, bytesIn(eventId), outcome)
    }),
    // one that is under way now is in no log yet
    ...[...bytes].flatMap(([eventId, { posted, listed }]) =>
      [posted, ...listed].map((form) => sent(eventId, form, 'info')),
    ),
    ...made.map((row) => ({ ...sent(row.event_id, row.sha256, 'info'), account: row.account })),
  ]
}

/** A genuine event that was told never to come again. */
function refused({ double }: World): string[] {
  return double.log
    .entries('delivery')
    .filter(
      ({ status }) =>
        status !== null && status >= 400 && status < 500 && status !== 408 && status !== 429,
    )
    .map(({ eventId, status }) => `${eventId} ${status}`)
}

/** How long the server leaves a transaction alone that does nothing, as every process asks it to, and a little more. */
const leftAloneMs = 40_000

/** A transaction that somebody began and left, and that nobody ended for them. */
async function sessionsLeft(pool: pg.Pool): Promise<string[]> {
  const until = performance.now() + leftAloneMs
  for (;;) {
    const left = await idleSessions(pool)
    if (left.length === 0 || performance.now() > until) return left
    await sleep(500)
  }
}

async function idleSessions(pool: pg.Pool): Promise<string[]> {
  const { rows } = await pool.query<{ key: string }>(
    `select pid || ' ' || application_name as key from pg_stat_activity
     where datname = current_database() and state like 'idle in transaction%' and state_change < now() - interval '5 s'
     union all select gid from pg_prepared_xacts`,
  )
  return rows.map((row) => row.key)
}

/** Every event that the provider made and the shop has code for is in the inbox, whether it was delivered or not. */
export async function missing({ pool, world, handled }: Outcome): Promise<string[]> {
  const made = world.double.log
    .entries('event')
    .filter(({ type, eventId }) => handled.has(type) || world.double.log.isAcknowledged(eventId))
  const { rows } = await pool.query<{ event_id: string }>(
    `select v.event_id from unnest($1::text[]) v(event_id)
     where not exists (select 1 from hookledger.inbox_events e where e.event_id = v.event_id)`,
    [made.map(({ eventId }) => eventId)],
  )
  return rows.map((row) => row.event_id)
}

/** Every license order is what the provider's objects add up to. */
export async function ledger({ pool, world }: Outcome): Promise<string[]> {
  return [...ledgerDifferences(await ledgerOf(pool), truthOf(world.double))].map(
    ([id, lines]) => `${id}: ${lines.join('; ')}`,
  )
}

/** Each account has the credits of its paid invoices, each counted once. */
async function credits({ pool, result, world }: Judged): Promise<string[]> {
  const expected = new Map<string, number>()
  for (const { account, credits: added } of creditsOfRun(world.double, result))
    expected.set(account, (expected.get(account) ?? 0) + added)
  const { rows } = await pool.query<{ account: string; credits: string }>(
    `select account_id as account, credits::text as credits from shop.accounts where credits <> 0`,
  )
  const found = new Map(rows.map((row) => [row.account, Number(row.credits)]))
  return [...new Set([...expected.keys(), ...found.keys()])]
    .filter((account) => found.get(account) !== expected.get(account))
    .map(
      (account) =>
        `${account} has ${found.get(account) ?? 0} credits, its invoices say ${expected.get(account) ?? 0}`,
    )
}

/** Every buyer has the expected access, balance, jobs and receipts. */
export async function catalogue({ db, buyers }: Outcome): Promise<readonly string[]> {
  return buyers ? (await reportBuyers(db, buyers.subjects, buyers.confirmed)).differences : []
}

/** Every member has the expected access and minutes, and was charged and refunded exactly as confirmed. */
export function members({ pool, world, buyers }: Outcome): Promise<readonly string[]> {
  return memberDifferences(buyers?.members ?? [], pool, world.double)
}

/** Every payer was invoiced exactly what their life costs, and has what it bought. */
export function payers({ pool, world, buyers }: Outcome): Promise<readonly string[]> {
  return payerDifferences(buyers?.payers ?? [], pool, world.double)
}

/** Every order in the app's own table has the expected state, row, tickets and findings. */
export async function tickets({ db, carts }: Outcome): Promise<readonly string[]> {
  return carts ? (await reportTickets(db, carts)).differences : []
}

/** Every merchant's order has the expected money at the provider, row, tickets, requests and findings. */
export function sales({ sales = [], pool, world }: Outcome): Promise<readonly string[]> {
  return saleDifferences(sales, pool, world)
}

function subjectsOf(buyers: Buyers | undefined): string[] {
  return buyers
    ? [...buyers.subjects, ...[...buyers.members, ...buyers.payers].map(({ subject }) => subject)]
    : []
}

/** Leaves out the orders that `catalogue`, `members` and `payers` check. */
const notOfBuyers = `order_id not in (select order_id from hookledger.orders where subject = any ($1::text[]))`

/** Every effect is one that the provider's objects ask for, and no order has another. */
async function unasked({ pool, buyers, carts = [], sales = [], world }: Judged): Promise<string[]> {
  const asked = askedEffects(world.double)
  const { rows } = await pool.query<EffectKey>(
    `select order_id as "order", effect_type as type, effect_reference as reference from hookledger.fulfillment_effects where ${notOfBuyers}`,
    [subjectsOf(buyers)],
  )
  return rows
    .filter(({ order }) => ![...carts, ...sales].some(({ id }) => id === order))
    .map(effectText)
    .filter((effect) => !asked.has(effect))
}

/** Nobody may use what no object of the provider says that they bought. */
async function unpaid({ pool, buyers, world: { double } }: Judged): Promise<string[]> {
  const asked = askedEntitlements(double)
  const { rows } = await pool.query<{ key: string }>(
    `select order_id || '/' || subject || '/' || entitlement as key from hookledger.entitlements where active and ${notOfBuyers}`,
    [subjectsOf(buyers)],
  )
  return rows.map((row) => row.key).filter((key) => !asked.has(key))
}

/** No genuine event is given up: whatever struck it, it is tried until it is decided. */
async function dead({ pool }: Judged): Promise<string[]> {
  const { rows } = await pool.query<{ key: string }>(
    `select e.event_id || ' ' || d.reason as key from hookledger.inbox_dead d join hookledger.inbox_events e using (event_key)`,
  )
  return rows.map((row) => row.key)
}

/** Every organization has what the provider's objects say, whenever it subscribed. */
export async function teams({ db, world: { double } }: Outcome): Promise<readonly string[]> {
  const organizations = expectedTeams(double, Date.now()).teams.map(({ org }) => org)
  return (await reportTeams(db, double, organizations))?.differences ?? []
}

async function subscriptions(judged: Judged): Promise<Violation[]> {
  const { db, world, result } = judged
  const orders = [...result.outcomes.keys(), ...subscriptionsOf(world.double, result.organizations)]
  const mail = await reportMail(db, orders, world.mail)
  return [
    ...named('L3_teams_differ', await teams(judged)),
    ...named('I8_mail_differs', mail.differences),
  ]
}

/** The product's own audit is no oracle; but it must not see what the oracles do not. */
async function audited({ db }: Judged): Promise<Violation[]> {
  const { checks } = await audit(db, { ...defaultAuditLimits, pendingMs: 86_400_000 })
  return checks
    .filter((check) => !check.holds)
    .flatMap(({ check, examples }) =>
      named(
        `audit_${check}`,
        examples.map(({ key, detail }) => `${key} ${detail}`),
      ),
    )
}
