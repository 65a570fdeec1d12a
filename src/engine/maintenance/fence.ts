/**
 * Detects a restore or a failover. Each process commits a growing counter, so a stored value below the last confirmed one
 * means that commits were lost. A change of the database's identity means that a standby was promoted or a backup was
 * restored. Either is recorded once, as a finding, in one commit.
 *
 * Timelines would not reveal a copied data directory, and WAL functions are not available to every
 * role.
 *
 * Every batch calls `is_known_database` in the statement that locks its events, which costs no
 * round trip. Within a backlog, a passed check holds for 100 ms, as long as the same server and
 * tables answer. If `database_identity` has changed, or the counter that this process or its fence
 * file has confirmed is missing, the batch rolls back, the process records the restore, and the
 * batch runs again. Reconciliation, repairs and re-evaluation ask in a statement of their own
 * before they begin. Only the heartbeat and `runOnce` raise the counter.
 *
 * Many processes can detect one restore. Each tries to extend the `incarnations` chain, whose
 * unique key lets one succeed. The restored sequences would also hand out numbers that are already
 * in use outside the database, so that commit advances those of leases, attempts and entitlement
 * versions far beyond any lost values.
 */
import { finding } from '../workflow/finding-kinds.ts'
import { findingId, findingsPart, type FindingPolicy } from '../ledger/findings.ts'
import type { SignalMap, Signals } from '../../base/core/signals.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { recordAction } from '../ledger/operator-actions.ts'
import {
  identityColumns,
  identityOf,
  isCopyOf,
  type DatabaseIdentity,
} from '../../base/postgres/database-identity.ts'
import type { Database, Executor, Statement } from '../../base/postgres/executor.ts'
import { emptyMemory, readFenceFile, writeFenceFile, type FenceMemory } from './fence-file.ts'
import {
  clearedDays,
  isCatchingUp,
  knownUntil,
  raiseIfUnchanged,
  raiseMark,
  readMark,
  type Mark,
} from './fence-marks.ts'

/** What a fence works with. */
export interface FenceParts {
  readonly db: Database
  readonly signals: Signals
  readonly policy: FindingPolicy
  readonly installationId: () => Promise<string>
  /** Sources whose provider cannot be asked for what is missing. */
  readonly unaskedSources: readonly string[]
  /** For how long each destination knows an operation again: what was sent and forgotten before that is sent to it twice. */
  readonly destinations: readonly { readonly name: string; readonly knowsForMs: number }[]
  /** Where what was confirmed is kept outside of the database; null: only in this process. */
  readonly file: string | null
  /** In the test environment, a copy of a template is a new start and no restore. */
  readonly isTest?: boolean
}

/** Something that a look found. */
export type WentBack = SignalMap['database.went_back']

/** The finding of one change. */
const source = 'database'
const kind = 'database_went_back'

/** A process that did not look for so long does not know whether its mark was cleared away. */
const forgottenMs = (clearedDays / 2) * 86_400_000
/** So many incarnations are remembered: each is a promotion or a restore. */
const remembered = 1000

const identityParts = ['systemIdentifier', 'timeline', 'storage'] as const

interface Incarnation extends DatabaseIdentity {
  readonly id: string
  readonly lost: boolean | null
}

/** Looks, every few seconds, for as long as a process is at work. */
export class Fence {
  readonly #parts: FenceParts
  #memory: FenceMemory | undefined
  #confirmedAt = 0
  /** The newest incarnation, if the last full check found no change. */
  #unchanged: string | undefined

  constructor(parts: FenceParts) {
    this.#parts = parts
  }

  /**
   * Looks once; null where all is as it was. What is found is written down before the number is raised: whoever dies in
   * between finds it again.
   *
   * @throws what the database throws
   */
  look(): Promise<WentBack | null> {
    return this.#look(null)
  }

  /**
   * Confirms in one statement, together with the WITH queries of `also`, that nothing has changed since
   * the last `look`. False means that a full `look` is needed.
   */
  async advance(also?: Statement): Promise<boolean> {
    const memory = this.#memory
    const unchanged = this.#unchanged
    if (memory === undefined || unchanged === undefined) return false
    this.#unchanged = undefined
    // The full check reports the error if it persists.
    const raised = await raiseIfUnchanged(this.#parts.db, memory, unchanged, also).catch(() => null)
    if (raised === null) return false
    this.#keep({ ...memory, ...raised })
    this.#unchanged = unchanged
    return true
  }

  /**
   * Records that an operator has restored a backup that was taken at `to`.
   *
   * @throws HookledgerError HKL_CLI_USAGE if no backup of this database can have that time
   */
  async declare(to: Date, by: Record<'reason' | 'actor', string>): Promise<WentBack> {
    const { db, installationId } = this.#parts
    const until = to.toISOString()
    const [outside] = await db.query<{ ms: number }>({
      text: `select floor(extract(epoch from created_at))::float8 * 1000 as ms from ${db.schema}installation
        where $1::timestamptz not between date_trunc('second', created_at) and clock_timestamp()`,
      values: [until],
    })
    if (outside !== undefined)
      throw new HookledgerError(
        'HKL_CLI_USAGE',
        `no backup can be from ${until}: give a time between the installation at ${new Date(outside.ms).toISOString()} and now`,
      )
    const change = { installation: await installationId(), here: await identityOf(db), lost: true }
    const newest = (await readChain(db)).at(-1) ?? null
    const id = await db.transaction(async (tx) => {
      const added = await this.#append(tx, change, newest, until)
      if (added === undefined) return undefined
      const target = `finding:${wentBack(change, added, true).findingId}`
      await recordAction(db.schema, tx, { action: 'restored', target, by, details: { to: until } })
      return added
    })
    // Another process has recorded a change first, which may cover a shorter period.
    return id === undefined ? this.declare(to, by) : wentBack(change, id, true)
  }

  /** `overwritten`: the number as it was when raising it showed that it had gone back. */
  async #look(overwritten: Mark | null): Promise<WentBack | null> {
    const { db, file } = this.#parts
    const installation = await this.#parts.installationId()
    // Read the file only once. Another process may share it, and lowers its number after detecting a data loss.
    this.#memory ??= file === null ? emptyMemory() : readFenceFile(file, installation)
    const memory = this.#memory
    const isStale = file === null && performance.now() - this.#confirmedAt > forgottenMs
    const isNew = file === null && memory.beat === 0
    let known = overwritten ?? (isNew ? { beat: 0, seenAt: null } : await readMark(db, memory.mark))
    if (overwritten === null && !isStale && known.beat < memory.beat) {
      if (await isCatchingUp(db)) return null
      // what was read first may have been on its way
      known = await readMark(db, memory.mark)
    }
    const lost = overwritten !== null || (!isStale && known.beat < memory.beat)
    const chain = await readChain(db)
    const here = await identityOf(db)
    const newest = chain.at(-1)
    const found = await this.#judge({ installation, memory, known, newest, here, lost })
    // what others write down from here on is news to the next look
    const seen = found === null && newest !== undefined ? chain : await readChain(db)
    const { before, now } = await raiseMark(db, memory.mark, file !== null)
    // it went back between the question and this: what was confirmed stays remembered until that is written down
    if (!lost && !isStale && now.beat <= memory.beat) return this.#look(before)
    const ids = new Set([...memory.incarnations, ...seen.map(({ id }) => id)])
    const incarnations = [...ids].slice(-remembered)
    try {
      this.#keep({ installation, mark: memory.mark, ...now, incarnations })
    } finally {
      // whoever is told may end at once, and would be told again at each start of a file that was not written yet
      if (found !== null) this.#parts.signals.emit('database.went_back', found)
    }
    this.#unchanged = found === null ? newest?.id : undefined
    return found
  }

  /** Forgets the number of this process, which ends; one that a file keeps stays. */
  async end(): Promise<void> {
    const { db, file } = this.#parts
    if (file !== null || this.#memory === undefined) return
    const values = [this.#memory.mark]
    // A batch that still runs must not take the deleted counter for a loss.
    this.#memory = undefined
    await db.query({ text: `delete from ${db.schema}fence_marks where mark_id = $1::uuid`, values })
  }

  /** The counter that the database must have reached. It is zero if neither this process nor the file knows one. */
  confirmed(installation: string): Pick<FenceMemory, 'mark' | 'beat'> {
    const { file } = this.#parts
    try {
      return this.#memory ?? (file === null ? emptyMemory() : readFenceFile(file, installation))
    } catch {
      // `start`, `runOnce` and `doctor` report an unusable file. It must not stop a paid sale.
      return emptyMemory()
    }
  }

  #keep(memory: FenceMemory): void {
    const { file } = this.#parts
    this.#memory = memory
    this.#confirmedAt = performance.now()
    if (file !== null) writeFenceFile(file, memory)
  }

  async #judge(at: Look): Promise<WentBack | null> {
    const { memory, newest, here, lost } = at
    if (newest === undefined) return this.#record(at, null)
    const changed = identityParts.filter(
      (part) => here[part] !== null && here[part] !== newest[part],
    )
    // A test suite copies its seeded database for each test, and no real money is at stake there.
    const isTestCopy = this.#parts.isTest === true && !lost && isCopyOf(newest, here)
    if (!isTestCopy && changed.some((part) => newest[part] !== null))
      return this.#record(at, newest)
    // A part that was unknown when the incarnation was recorded is compared from now on.
    if (changed.length > 0) await this.#name(newest, here)
    // one that this process has not seen yet was written down after its last look, by whoever noticed first
    const isNews = memory.incarnations.length > 0 && !memory.incarnations.includes(newest.id)
    if (lost) return isNews ? this.#confirm(at, newest) : this.#record(at, newest)
    // others may have raised a number that they share with this process before it looked
    if (!isNews || newest.lost !== true) return null
    return wentBack(at, newest.id, true)
  }

  async #name({ id }: Incarnation, here: DatabaseIdentity): Promise<void> {
    const { db } = this.#parts
    await db.query({
      text: `update ${db.schema}incarnations set system_identifier = coalesce(system_identifier, $2),
        timeline = coalesce(timeline, $3::bigint), storage = coalesce($4, storage) where incarnation_id = $1::uuid`,
      values: [id, here.systemIdentifier, here.timeline, here.storage],
    })
  }

  /** Writes down what follows the newest. Who comes second to it finds it written. */
  async #record(at: Look, newest: Incarnation | null): Promise<WentBack | null> {
    const { db } = this.#parts
    const id = await db.transaction(async (tx) =>
      this.#append(
        tx,
        at,
        newest,
        await knownUntil(tx, db.schema, at.known.seenAt, at.memory.seenAt),
      ),
    )
    if (newest === null && !at.lost) return null
    if (id !== undefined) return wentBack(at, id, at.lost)
    const written = (await readChain(db)).at(-1)
    return written === undefined || !at.lost ? null : this.#confirm(at, written)
  }

  /** Adds an incarnation and its finding. Undefined if another process has added one first. */
  async #append(
    tx: Executor,
    at: Change,
    newest: Incarnation | null,
    until: string | null,
  ): Promise<string | undefined> {
    const { db } = this.#parts
    const isFirst = newest === null && !at.lost
    const [row] = await tx.query<{ id: string }>({
      text: `insert into ${db.schema}incarnations (follows, system_identifier, timeline, storage, lost, known_until)
        values ($1::uuid, $2, $3::bigint, $4, $5::boolean, $6::timestamptz)
        on conflict (coalesce(follows, '00000000-0000-0000-0000-000000000000')) do nothing
        returning incarnation_id::text as id`,
      values: [
        newest?.id ?? null,
        ...identityParts.map((part) => at.here[part]),
        isFirst ? null : at.lost,
        isFirst ? null : until,
      ],
    })
    if (row === undefined || isFirst) return row?.id
    await tx.query({ text: `select ${db.schema}skip_told_numbers()` })
    await this.#find(tx, row.id, at, newest)
    return row.id
  }

  /** Somebody wrote it down who had lost nothing, perhaps: this process knows better. */
  async #confirm(at: Look, newest: Incarnation): Promise<WentBack | null> {
    const { db } = this.#parts
    if (newest.lost !== true)
      await db.transaction(async (tx) => {
        const rows = await tx.query<{ id: string }>({
          text: `update ${db.schema}incarnations set lost = true
            where incarnation_id = $1::uuid and lost is not true returning incarnation_id::text as id`,
          values: [newest.id],
        })
        if (rows.length > 0) await this.#find(tx, newest.id, at, newest)
      })
    return wentBack(at, newest.id, true)
  }

  async #find(tx: Executor, id: string, at: Change, before: Incarnation | null): Promise<void> {
    const { db, policy, unaskedSources, destinations } = this.#parts
    const [row] = await tx.query<{ noticed: string; until: string | null }>({
      text: `select to_char(noticed_at at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') as noticed,
          to_char(known_until at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"') as until
        from ${db.schema}incarnations where incarnation_id = $1::uuid`,
      values: [id],
    })
    const gapMs = row?.until == null ? Infinity : Date.parse(row.noticed) - Date.parse(row.until)
    const writes = `answers about work done by hand, usage reports, credit spends, grants, erasures, merges and customer links ${row?.until == null ? 'since the backup' : `from ${row.until}`} to ${row?.noticed}`
    const figures = {
      commits: at.lost ? 'lost' : 'perhaps lost',
      known_until: row?.until ?? null,
      noticed_at: row?.noticed ?? null,
      not_recoverable: at.lost
        ? `${writes}: repeat them, then dismiss this problem`
        : `nothing if a synchronous standby was promoted: then dismiss this problem. Otherwise check for missing ${writes}, and resolve each payment_held first, because the dismissal fulfills those orders`,
      before: nameOf(before),
      now: nameOf(at.here),
      sources_without_records: named(unaskedSources),
      sent_again_to: named(
        destinations.filter(({ knowsForMs }) => knowsForMs <= gapMs).map(({ name }) => name),
      ),
    }
    const part = findingsPart(db.schema, at.installation, policy, [
      { draft: finding(kind, about(id), figures), source, orderId: null, eventKey: null },
    ])
    if (part === null) return
    await tx.query({
      text: `with ${part.sql.replace(/:(\d+)\b/g, (_, n: string) => `$${n}`)} select * from ${part.name}`,
      values: part.values,
    })
  }
}

interface Change {
  readonly installation: string
  readonly here: DatabaseIdentity
  readonly lost: boolean
}

interface Look extends Change {
  readonly memory: FenceMemory
  readonly known: Mark
  readonly newest: Incarnation | undefined
}

function wentBack({ installation }: Change, id: string, lost: boolean): WentBack {
  return { findingId: findingId(installation, kind, source, about(id)), lost }
}

/** Null: none. */
function named(names: readonly string[]): string | null {
  return names.length === 0 ? null : [...names].sort().join(', ')
}

function about(id: string): string {
  return `incarnation:${id}`
}

function nameOf(identity: DatabaseIdentity | null): string | null {
  return identityParts.flatMap((part) => identity?.[part] ?? []).join('/') || null
}

/** Every incarnation, in the order in which they followed one another. */
function readChain(db: Database): Promise<Incarnation[]> {
  return db.query<Incarnation>({
    text: `with recursive chain as (
        select i.*, 1 as place from ${db.schema}incarnations i where i.follows is null
        union all select i.*, c.place + 1 from chain c join ${db.schema}incarnations i on i.follows = c.incarnation_id)
      select incarnation_id::text as id, ${identityColumns}, lost from chain order by place`,
    repeated: true,
  })
}
