/** The groups of paid sales that no code took, and the owner's answers about them. */
import { z } from 'zod'
import type { ResolvedConfig } from '../../config/options.ts'
import type { ActReason } from '../../core/recorded-text.ts'
import { skippedTitle } from '../../health/causes/skipped.ts'
import { isoOf } from '../../health/signals/signal.ts'
import { readSnapshot } from '../../health/snapshot.ts'
import { recordAction } from '../../ledger/operator-actions.ts'
import type { Database } from '../../postgres/executor.ts'
import { countMarked, findSkipped, lockSkipped } from '../../takings/skipped.ts'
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
  /** Only `open` raises an alarm. `earlier` was found by an upgrade, or in the time before the installation. */
  state: z.enum(['open', 'earlier', 'other_app']),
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
    title: skippedTitle(each),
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

/** Oldest first, and without those that a person, a handler or another app has served. @throws HookledgerError HKL_NOT_FOUND */
export async function salesOfGroup(db: Database, group: string): Promise<SaleToConfirm[]> {
  await findSkipped(db, await sourceOf(db, group))
  return db.query<SaleToConfirm>({
    text: `select sale, source, null as account from ${db.schema}skipped_sales
      where group_id = $1 and state not in ('handled', 'processed', 'other_app') order by occurred_at, sale`,
    values: [group],
  })
}

export const answers = ['other_app', 'handled', 'unanswered'] as const
type Answer = (typeof answers)[number]

/** The states of the sales that each answer changes. `handled` leaves out those that the owner cannot have seen yet. */
const changedBy: Readonly<Record<Answer, readonly string[]>> = {
  other_app: ['new', 'free', 'open', 'earlier'],
  handled: ['open', 'earlier'],
  unanswered: ['other_app', 'handled'],
}

/** Only `other_app` also covers future sales. Returns whether anything changed. @throws HookledgerError HKL_NOT_FOUND */
export async function markGroup(
  db: Database,
  group: string,
  answer: Answer,
  by: ActReason,
): Promise<boolean> {
  const s = db.schema
  const source = await sourceOf(db, group)
  const isChanged = await db.transaction(async (tx) => {
    await lockSkipped(tx, s, source)
    const { rowCount: sales } = await tx.execute({
      text: `update ${s}skipped_sales set state = $2 where group_id = $1 and state = any ($3::text[])
        -- Only the latest answer is taken back.
        and not (state = 'handled' and exists (select from ${s}skipped_groups g where g.group_id = $1 and g.state = 'other_app'))`,
      values: [group, answer === 'unanswered' ? 'new' : answer, changedBy[answer]],
    })
    if (answer === 'handled' && sales === 0) return false
    const { rowCount: groups } = await tx.execute({
      text: `insert into ${s}skipped_groups as g (group_id, state) values ($1, $2)
        on conflict (group_id) do update set state = excluded.state where g.state <> excluded.state`,
      values: [group, answer === 'other_app' ? answer : 'open'],
    })
    if (sales + groups === 0) return false
    await recordAction(s, tx, {
      action: 'takings mark',
      target: `group:${group}`,
      by,
      details: { as: answer, sales },
    })
    await countMarked(tx, s, source)
    return true
  })
  if (answer === 'unanswered') await findSkipped(db, source)
  return isChanged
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
    summary:
      "Mark a group as another app's or its sales as served by hand, or take the last mark back.",
    shape: {
      body: z.strictObject({ group: idText, as: z.enum(answers), reason: reasonText }),
      answer: z.strictObject({ group: text, changed: flag }),
    },
    handle: async ({ db }, { body: { group, as }, by }) => ({
      group,
      changed: await markGroup(db, group, as, by),
    }),
  }),
]
