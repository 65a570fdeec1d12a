/** The groups of paid sales that no code took, and the owner's answers about them. */
import { z } from 'zod'
import type { ResolvedConfig } from '../../library/config/options.ts'
import type { ActReason } from '../../base/core/recorded-text.ts'
import { skippedTitle } from '../../monitoring/health/causes/skipped.ts'
import { isoOf } from '../../monitoring/health/signals/signal.ts'
import { readSnapshot } from '../../monitoring/health/snapshot.ts'
import { recordAction } from '../../engine/ledger/operator-actions.ts'
import type { HookledgerParts } from '../../wiring.ts'
import type { Database, Executor } from '../../base/postgres/executor.ts'
import { countMarked, findSkipped, lockSkipped } from '../../monitoring/payments/skipped.ts'
import { maySeeItems } from '../orders/bought.ts'
import { count, digits, flag, text, time, type View } from '../shared/columns.ts'
import { notFound } from '../shared/errors.ts'
import { idText, reasonText } from '../shared/inputs.ts'
import { actionRoute, readRoute, type ApiRoute } from '../shared/route.ts'
import type { SaleToConfirm } from './confirm.ts'

const skippedGroup = z.strictObject({
  group: text,
  source: text,
  outcome: z.enum(['declined', 'unclaimed']),
  price: text.nullable(),
  /** Null for a viewer, because a product can name its buyer. */
  product: text.nullable(),
  title: text,
  /** Only `open` raises an alarm. `earlier` was found by an upgrade, or in the time before the installation. `processed` is left to a handler. */
  state: z.enum(['open', 'earlier', 'other_app', 'processed']),
  /** The sales of a group for which a handler ran are listed apart from its others. */
  handler_ran: flag,
  count,
  money: z.array(z.strictObject({ amount: digits, currency: text })),
  since: time.nullable(),
  /** The oldest hundred. */
  sales: z.array(text),
  /** Whether its sales can be offered to `creates` again. */
  may_confirm: flag,
})

export async function listSkipped(
  db: Database,
  config: ResolvedConfig,
  withItems = true,
): Promise<View<typeof skippedGroup>[]> {
  if (!config.reconcileByHand.askAboutSkipped) return []
  const { allSkipped } = await readSnapshot(db, ['allSkipped'])
  return allSkipped.map((each) => ({
    ...each,
    product: withItems ? each.product : null,
    title: skippedTitle(withItems ? each : { ...each, product: null }),
    since: isoOf(each.since),
    may_confirm: each.outcome === 'declined' && config.orders?.options.creates !== undefined,
  }))
}

/** @throws HookledgerError HKL_NOT_FOUND */
async function sourceOf(db: Database, group: string): Promise<string> {
  const s = db.schema
  const [found] = await db.query<{ source: string }>({
    text: `select source from ${s}takings_sources where starts_with($1, source || ':')
      and exists (select from ${s}skipped_groups where group_id = $1 union all select from ${s}skipped_sales where group_id = $1)`,
    values: [group],
  })
  if (found !== undefined) return found.source
  throw notFound(
    `there is no group ${JSON.stringify(group.slice(0, 100))}: "hookledger payments skipped" lists them`,
  )
}

/** Oldest first, and without those that the owner has left to a handler or another app. @throws HookledgerError HKL_NOT_FOUND */
export async function salesOfGroup(db: Database, group: string): Promise<SaleToConfirm[]> {
  await findSkipped(db, await sourceOf(db, group))
  return db.query<SaleToConfirm>({
    text: `select sale, source, null as account from ${db.schema}skipped_sales
      where group_id = $1 and state not in ('processed', 'other_app') order by occurred_at, sale`,
    values: [group],
  })
}

export const answers = ['other_app', 'handler', 'unanswered'] as const
type Answer = (typeof answers)[number]

/**
 * `other_app` and `handler` also cover future sales. `unanswered` takes back one answer, in the order of `answers`.
 * Returns whether anything has changed.
 *
 * @throws HookledgerError HKL_NOT_FOUND
 */
export async function markGroup(
  parts: HookledgerParts,
  group: string,
  answer: Answer,
  by: ActReason,
): Promise<boolean> {
  const db = parts.database()
  const source = await sourceOf(db, group)
  const isChanged = await db.transaction(async (tx) => {
    await lockSkipped(tx, db.schema, source)
    return answerGroup(db.schema, tx, group, answer, by)
  })
  if (isChanged) await findSkipped(db, source)
  return isChanged
}

/** Stores an answer that lasts, and has the group's sales classified again. Returns whether it is new. */
async function answerGroup(
  s: string,
  tx: Executor,
  group: string,
  answer: Answer,
  by: ActReason,
): Promise<boolean> {
  await tx.query({
    text: `insert into ${s}skipped_groups (group_id, state) values ($1, 'open') on conflict (group_id) do nothing`,
    values: [group],
  })
  const change = {
    other_app: `state = 'other_app' where state <> 'other_app'`,
    handler: `handler_serves = true, answered_at = now() where (handler_serves is not true
      or exists (select from ${s}skipped_sales where group_id = $1 and handler_ran and state in ('open', 'earlier')))`,
    unanswered: `state = 'open', handler_serves = handler_serves and state = 'other_app' where (state <> 'open' or handler_serves)`,
  }[answer]
  const { rowCount } = await tx.execute({
    text: `update ${s}skipped_groups set ${change} and group_id = $1`,
    values: [group],
  })
  if (rowCount === 0) return false
  const { rowCount: sales } = await tx.execute({
    text: `update ${s}skipped_sales set handler_ran = handler_ran or state = 'processed', state = $2
      where group_id = $1 and state in ('new', 'free', 'open', 'earlier', 'processed', 'other_app')`,
    values: [group, answer === 'other_app' ? answer : 'new'],
  })
  await recordAction(s, tx, {
    action: 'takings mark',
    target: `group:${group}`,
    by,
    details: { as: answer, sales },
  })
  await countMarked(tx, s, group.slice(0, group.indexOf(':')))
  return true
}

export const skippedRoutes: readonly ApiRoute[] = [
  readRoute({
    path: '/takings/skipped',
    summary: 'List the groups of paid sales that no code took, the unanswered ones first.',
    shape: { answer: z.strictObject({ groups: z.array(skippedGroup) }) },
    handle: async ({ db, parts, identity }) => ({
      groups: await listSkipped(db, parts.config, maySeeItems(identity)),
    }),
  }),
  actionRoute({
    path: '/takings/mark',
    summary: "Mark a group as another app's or a handler's, or take the last mark back.",
    shape: {
      body: z.strictObject({ group: idText, as: z.enum(answers), reason: reasonText }),
      answer: z.strictObject({ group: text, changed: flag }),
    },
    handle: async ({ parts }, { body: { group, as }, by }) => ({
      group,
      changed: await markGroup(parts, group, as, by),
    }),
  }),
]
