/**
 * Keeps reconciliation from fulfilling sales that the app served before billing first ran. Their
 * events are not stored, so a delivery or `reconcile --from` can still open them.
 */
import { readCutover } from '../../billing/context.ts'
import { findOpening } from '../../billing/openings.ts'
import type { BillingProvider } from '../../config/billing.ts'
import type { MadeEvent } from '../../workflow/records.ts'
import type { PassContext, SourceRun, WalkTarget } from '../pass-context.ts'

/** Sales whose own event is already in the inbox as handled. A run lists events before objects. */
const handledSales = new WeakMap<SourceRun, Set<string>>()

/** Returns the `missing` events that may be stored. `listed` is the page of the provider's event list. */
export async function afterCutover(
  context: PassContext,
  run: SourceRun,
  target: WalkTarget,
  missing: readonly MadeEvent[],
  listed: readonly MadeEvent[] = [],
): Promise<readonly MadeEvent[]> {
  const billing = context.billing?.providers.find(({ sources }) =>
    sources.includes(run.source.name),
  )
  if (billing === undefined || target.account !== run.source.account) return missing
  const saleOf = (event: MadeEvent): string | undefined => openedSale(billing, run, event)
  const handled = handledSales.get(run) ?? new Set()
  handledSales.set(run, handled)
  for (const event of await handledByApp(context, target, listed.filter(saleOf)))
    handled.add(saleOf(event) ?? '')

  const sales = missing.filter(saleOf)
  if (sales.length === 0) return missing
  const cutoverMs =
    run.how === 'range' ? -Infinity : await readCutover(context.db, billing.provider)
  const earlier = sales.filter(
    (event) =>
      handled.has(saleOf(event) ?? '') || (event.occurredAt?.getTime() ?? Infinity) < cutoverMs,
  )
  // The app's own workflows still recover their events.
  const previews = await context.preview.previewEach(
    run.source,
    target.account,
    earlier.map((event) => [event]),
  )
  const dropped = earlier.filter(
    (_, index) => previews[index]?.[0]?.orderId?.startsWith(`${billing.provider}:sale:`) ?? true,
  )
  return missing.filter((event) => !dropped.includes(event))
}

function openedSale(
  { adapter, provider }: BillingProvider,
  { source }: SourceRun,
  event: MadeEvent,
): string | undefined {
  const { name, account, environment } = source
  try {
    return findOpening(adapter.sales, { name, provider, account, environment }, [event])?.id
  } catch {
    // The event is stored, and its unexpected shape becomes a finding.
    return undefined
  }
}

async function handledByApp(
  { db }: PassContext,
  { sourceId }: WalkTarget,
  events: readonly MadeEvent[],
): Promise<MadeEvent[]> {
  if (events.length === 0) return []
  const s = db.schema
  const rows = await db.query<{ event_id: string }>({
    text: `select e.event_id from ${s}inbox_events e where e.source_id = $1 and e.event_id = any ($2::text[])
      and (exists (select from ${s}ledger_decisions d where d.event_key = e.event_key and d.final and d.kind in ('handled', 'adopted') offset 0)
        or exists (select from ${s}inbox_ignored i where i.event_key = e.event_key and i.reason = 'adopted' offset 0))`,
    values: [sourceId, events.map(({ eventId }) => eventId)],
  })
  return events.filter(({ eventId }) => rows.some((row) => row.event_id === eventId))
}
