/**
 * Finds the lost webhooks of a provider that has no events, such as Mollie. Its webhook only names an object, so
 * Hookledger fetches that object, and stores a *copy* of it as the event, under the id `OBJECT:STATE`.
 *
 * Reconciliation lists the objects, and gets copies too. One with an unknown id proves no loss, because an
 * object also changes without a webhook, as when its metadata is edited. So this looks only at the *changes* for
 * which the provider sends a webhook, such as a payment becoming paid.
 */
import type { MadeEvent, ProviderRecord } from '../../../engine/workflow/provider-reads/records.ts'
import type { RunDeps } from '../run-deps.ts'
import type { RecordList } from '../scan/page.ts'
import type { SourceRun } from '../schedule/source-run.ts'

/** A copy that is meant for this app, which has been responsible for its changes since `fromMs`. */
export type OwnEvent = MadeEvent & { readonly fromMs: number }

/** Turns the provider's objects into copies, without those of other apps on the same account. */
type OwnEvents = (records: readonly ProviderRecord[]) => Promise<OwnEvent[]>

/**
 * Returns a fresh copy of each object whose webhook was lost.
 *
 * @param unknownCopies the listed copies whose ids are not in the inbox
 */
export async function lostChanges(
  { db, ownEventsOf }: Pick<RunDeps, 'db'> & { readonly ownEventsOf: OwnEvents },
  { source, client, options }: SourceRun,
  { kind, account, sourceId, notBefore }: RecordList,
  unknownCopies: readonly OwnEvent[],
): Promise<readonly MadeEvent[]> {
  const { records } = source.source
  const { changesOf } = records
  // A provider with real events has no `changesOf`. Each of its unknown events is a lost one.
  if (changesOf === undefined || unknownCopies.length === 0) return unknownCopies

  // Changes count from the start of an operator's time range, or else from when both the app and this list began.
  const countsFromMs = ({ fromMs }: OwnEvent): number =>
    options.how === 'range' ? Number(options.from ?? 0) : Math.max(fromMs, Number(notBefore ?? 0))

  // Keeps the copies that have a change which no stored event shows.
  const withUnseenChange = async (events: readonly OwnEvent[]): Promise<OwnEvent[]> => {
    const changes = events.flatMap((event) =>
      changesOf(event).flatMap((each) =>
        +each.at >= countsFromMs(event) ? { ...each, object: objectOf(event) } : [],
      ),
    )
    if (changes.length === 0) return []
    // $1 is the source's id, and $2 has the changes.
    const rows = await db.query<{ object: string }>({
      text: `select distinct object
        from jsonb_to_recordset($2::text::jsonb) c(object text, id text, status text, at timestamptz)
        where not ${db.schema}is_change_stored($1, object, id, status, at)`,
      values: [sourceId, JSON.stringify(changes)],
    })
    return rows.flatMap(({ object }) => events.find((each) => objectOf(each) === object) ?? [])
  }

  // 1. Fetch each object that seems to have such a change, because a listed copy can be incomplete. The
  //    adapter accepts a copy's id, and fetches the object in its present state.
  const fresh: OwnEvent[] = []
  for (const { eventId: id } of await withUnseenChange(unknownCopies)) {
    const record = await client.fetch({ kind, id, account })
    if (record !== null) fresh.push(...(await ownEventsOf([record])))
  }

  // 2. Check them again, because the list can be out of date, and a webhook can have arrived meanwhile.
  const lost: MadeEvent[] = []
  for (const event of await withUnseenChange(fresh))
    lost.push(await withClaimedId(db, sourceId, event))
  return lost
}

/**
 * Gives the copy the id that is reserved for this state of its object. If a webhook for the same state arrives
 * now, it gets that id too, and only one of them is stored.
 */
async function withClaimedId(
  db: RunDeps['db'],
  sourceId: number,
  event: MadeEvent,
): Promise<MadeEvent> {
  const { stateHash } = event.body
  if (typeof stateHash !== 'string') return event
  const [{ id }] = (await db.query<{ id: string }>({
    text: `select ${db.schema}claim_copy($1, $2, $3, true) as id`,
    values: [sourceId, event.eventId, stateHash],
  })) as [{ id: string }]
  return { ...event, eventId: id, body: { ...event.body, id } }
}

/** A copy's event id begins with the id of its object. */
function objectOf({ eventId }: MadeEvent): string {
  return eventId.slice(0, eventId.indexOf(':'))
}
