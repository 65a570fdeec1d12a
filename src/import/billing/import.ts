/**
 * `billing import`: current subscriptions, and sales from before the cutover. Each object is one
 * event with a fixed id, so a second run skips what is done and continues with the rest.
 */
import type {
  BulkReader,
  BuyerSearch,
  SaleEvents,
  SubscriptionEvents,
} from '../../billing/adapter.ts'
import { productOf, unknownIds } from '../../billing/catalogue.ts'
import { readCutover } from '../../billing/context.ts'
import type { Item, Sale } from '../../billing/facts.ts'
import { findOpening, type Opening } from '../../billing/openings.ts'
import type { Command } from '../../billing/routing.ts'
import { afterErasure, buyerSearch, ownershipOf, subjectOf } from '../../billing/subject.ts'
import { requireKnown } from '../../config/config-problem.ts'
import { HookledgerError, isPermanent } from '../../core/errors.ts'
import { inSlices } from '../../reconciliation/in-slices.ts'
import { retry } from '../../runtime/retry.ts'
import type { FetchInput } from '../../workflow/gathering.ts'
import type { MadeEvent, ProviderRecord } from '../../workflow/records.ts'
import { name } from '../../workflow/resolution.ts'
import { linkCustomer } from '../../app/subjects/subjects.ts'
import { askerOf, beginCommand, commandEvent, finish, submit } from './commands.ts'
import type { CommandOptions, Unfinished } from './commands.ts'
import { readErasure, readKnown, type Known } from './import-owners.ts'
import { salesPaidSince } from './paid-since.ts'
import { billingOf, sellersOf, type BillingParts, type Seller } from '../../app/billing/sellers.ts'

/** The options of {@link importBilling}. */
export interface ImportOptions extends CommandOptions {
  /** A workflow whose objects and access move to billing. */
  readonly takeOver?: string | undefined
  /** Link each customer that has exactly one subject. */
  readonly link?: boolean | undefined
}

/** What was imported, or would be. */
export interface ImportReport {
  readonly applied: boolean
  checked: number
  subscriptions: number
  sales: number
  taken_over: number
  already_recorded: number
  foreign: number
  /** Skipped objects, by the workflow that owns them. */
  readonly owned: Record<string, number>
  readonly unknown_prices: string[]
  readonly links: { readonly source: string; readonly customer: string; readonly subject: string }[]
  readonly ambiguous_customers: string[]
  readonly unfinished: Unfinished[]
}

type Candidate = Opening<SaleEvents | SubscriptionEvents> & { readonly record: ProviderRecord }
type Inspected = Pick<Sale, 'buyer' | 'isAdHoc'> & {
  readonly items: readonly Item[]
  /** What the workflow need not fetch again. */
  readonly listed?: Pick<Command, 'buyer' | 'fetched'> | undefined
}

/** With fewer subscriptions, their own requests may cost less than the whole account's lists. */
const bulkFrom = 50

/** Imports from every seller. It grants access only: no credits, and no hooks. */
export async function importBilling(
  parts: BillingParts,
  options: ImportOptions,
): Promise<ImportReport> {
  const sellers = sellersOf(parts.config, options.source)
  if (options.takeOver !== undefined) {
    const db = parts.database()
    const rows = await db.query<{ workflow: string }>({
      text: `select distinct workflow from ${db.schema}workflow_states`,
    })
    requireKnown(
      'workflow to take over',
      options.takeOver,
      rows.map((row) => row.workflow),
    )
  }
  await beginCommand(parts, 'import', options)
  const report: ImportReport = {
    applied: options.apply !== undefined,
    checked: 0,
    subscriptions: 0,
    sales: 0,
    taken_over: 0,
    already_recorded: 0,
    foreign: 0,
    owned: {},
    unknown_prices: [],
    links: [],
    ambiguous_customers: [],
    unfinished: [],
  }
  for (const seller of sellers) await new SourceImport(parts, seller, options, report).run()
  return report
}

class SourceImport {
  readonly #parts: BillingParts
  readonly #seller: Seller
  readonly #options: ImportOptions
  readonly #report: ImportReport
  /** The subjects of each unlinked customer. */
  readonly #subjects = new Map<string, Set<string>>()
  #cutoverMs = 0
  #bulk: BulkReader | undefined
  #paidLater: Promise<Set<string>> | undefined

  constructor(parts: BillingParts, seller: Seller, options: ImportOptions, report: ImportReport) {
    this.#parts = parts
    this.#seller = seller
    this.#options = options
    this.#report = report
  }

  async run(): Promise<void> {
    const { adapter, account, provider } = this.#seller
    this.#cutoverMs = await readCutover(this.#parts.database(), provider)
    const asker = askerOf(this.#parts, this.#seller)
    const window = { account, from: new Date(0), to: new Date(Date.now() + 60_000) }
    async function* pagesOf(kind: string): AsyncGenerator<readonly ProviderRecord[]> {
      let cursor: string | null = null
      do {
        const page = await asker.list({ ...window, kind, cursor })
        yield page.records
        cursor = page.next
      } while (cursor !== null)
    }
    async function* recordsOf(kind: string): AsyncGenerator<ProviderRecord> {
      for await (const records of pagesOf(kind)) yield* records
    }
    const keys: bigint[] = []
    // Subscriptions come first, because their invoices inherit their subjects.
    for (const kind of [adapter.records.subscription, ...adapter.records.sales]) {
      const areSubscriptions = kind === adapter.records.subscription
      for await (const records of pagesOf(kind)) {
        if (areSubscriptions && records.length >= bulkFrom)
          this.#bulk ??= await adapter.bulk?.(recordsOf)
        const events = await this.#planPage(records, areSubscriptions)
        if (this.#options.apply !== undefined)
          keys.push(...(await submit(this.#parts, this.#seller, events)))
        this.#report.checked += records.length
        this.#options.onProgress?.(this.#report.checked)
      }
    }
    if (this.#options.link === true) await this.#link()
    for (const each of await finish(this.#parts, keys)) this.#report.unfinished.push(each)
  }

  async #planPage(
    records: readonly ProviderRecord[],
    areSubscriptions: boolean,
  ): Promise<MadeEvent[]> {
    const seller = this.#seller
    const { subscriptions, sales } = seller.adapter
    const groups: readonly Candidate['events'][] = areSubscriptions ? [subscriptions] : sales
    const candidates = records.flatMap((record) => {
      try {
        const found = findOpening(groups, seller, seller.records.eventsOf(record))
        const status =
          found && areSubscriptions && subscriptions.read(record.object, found.event).status
        return found === undefined || status === 'ended' || status === 'expired'
          ? []
          : [{ ...found, record }]
      } catch (error) {
        return this.#setAside(record.id, error)
      }
    })
    const known = await readKnown(
      this.#parts,
      seller,
      areSubscriptions ? 'subscription' : 'sale',
      candidates,
    )
    const events: MadeEvent[] = []
    for (const some of inSlices([...candidates.entries()], 4)) {
      const planned = some.map(([index, each]) =>
        this.#plan(each, known[index] as Known).catch((error: unknown) =>
          this.#setAside(each.id, error),
        ),
      )
      events.push(...(await Promise.all(planned)).flat())
    }
    return events
  }

  async #plan(candidate: Candidate, known: Known): Promise<MadeEvent[]> {
    const report = this.#report
    const { id, route, events } = candidate
    const { owner } = known
    this.#note(candidate, known, [known.subject, ...(owner?.subjects ?? [])])
    if (known.isRecorded) {
      report.already_recorded++
      return []
    }
    if (owner !== null && owner.workflow !== this.#options.takeOver) {
      report.owned[owner.workflow] = (report.owned[owner.workflow] ?? 0) + 1
      return []
    }
    const isSale = 'facts' in events
    if (isSale && owner === null && (await this.#isNew(candidate))) return []

    const { catalogue } = billingOf(this.#parts.config)
    const source = this.#seller.name
    const inspected = await this.#inspect(candidate)
    if (inspected === undefined) return []
    const { buyer, items, isAdHoc, listed } = inspected
    const ownership = ownershipOf(
      catalogue,
      buyer,
      items.some((item) => productOf(catalogue, source, item)),
      isAdHoc,
    )
    if (ownership === 'foreign' && owner === null) {
      report.foreign++
      return []
    }
    const subject =
      owner?.subjects[0] ??
      known.subject ??
      subjectOf(
        catalogue,
        source,
        buyer,
        afterErasure(
          { id, subject: known.linked },
          await readErasure(this.#parts, this.#seller, candidate, buyer),
        ),
      )
    this.#note(candidate, known, [subject])
    // A past invoice gives no access, so neither its prices nor its subject are needed.
    const givesAccess = route.subscription === undefined
    const unknown = givesAccess ? unknownIds(catalogue, source, items) : []
    report.unknown_prices.push(...unknown.filter((each) => !report.unknown_prices.includes(each)))
    if (
      owner !== null &&
      givesAccess &&
      (unknown.length > 0 ||
        ownership !== 'ours' ||
        subject === undefined ||
        owner.subjects.length > 1)
    ) {
      const reason = `order ${owner.order} keeps it: a take-over needs listed prices and exactly one subject`
      report.unfinished.push({ id, reason })
      return []
    }
    if (!report.applied && givesAccess && ownership === 'ours' && subject === undefined)
      report.unfinished.push({
        id,
        reason: 'it has no subject: link its customer, or set billing.subject',
      })
    report[isSale ? 'sales' : 'subscriptions']++
    if (owner === null)
      return [commandEvent(candidate, { action: 'import', run: 'new', ...listed })]
    report.taken_over++
    return [
      commandEvent(candidate, {
        action: 'import',
        run: 'take-over',
        replaces: owner.order,
        ...listed,
        subject,
      }),
    ]
  }

  /** Whether a sale was paid after the cutover. Importing it would drop its credits and hooks. */
  async #isNew({ id, route, made }: Candidate): Promise<boolean> {
    // Providers' times are whole seconds. Within the cutover's second, only a tagged sale is new.
    const nextSecondMs = this.#cutoverMs + 1000
    const newFromMs = route.tag === undefined ? nextSecondMs : this.#cutoverMs
    if ((made.occurredAt?.getTime() ?? 0) >= newFromMs) return true
    const asker = askerOf(this.#parts, this.#seller)
    this.#paidLater ??= salesPaidSince(this.#seller, asker, nextSecondMs)
    return (await this.#paidLater).has(id)
  }

  /** Fetches what the workflow will fetch, to report it beforehand. Undefined for a receipt. */
  async #inspect({ id, event, events, record }: Candidate): Promise<Inspected | undefined> {
    const { name: source, account, call } = this.#seller
    const common = {
      source,
      account,
      ...buyerSearch(billingOf(this.#parts.config).catalogue, source, null),
    }
    const bulk = this.#bulk
    const request = <T>(
      run: (input: Omit<FetchInput, 'object'> & BuyerSearch) => Promise<T>,
    ): Promise<T> =>
      retry(() => call((api, signal) => run({ ...common, api, signal })), {
        when: (error) => error instanceof HookledgerError && error.retryable,
        forMs: 90_000,
        maxPauseMs: 10_000,
      })
    if (!('facts' in events)) {
      const entry = events.read(record.object, event)
      if (bulk !== undefined && entry.hasMoreItems !== true) {
        const buyer = await request(({ api }) => bulk.buyer(api, record, common))
        return { buyer, items: entry.items, listed: { buyer } }
      }
      const object = name('subscription', id)
      return events.read(await request((input) => events.fetch({ ...input, object })), event)
    }
    const whole =
      bulk &&
      (await request((input) => bulk.gather({ ...input, event, withHistory: true }, record)))
    const fetched =
      whole ??
      (await request(async (input) => events.gather?.({ ...input, event, withHistory: false })))
    const { sale, receipt } = events.facts(event, fetched)
    if (receipt !== undefined) return undefined
    return {
      buyer: { metadata: {} },
      ...sale,
      items: sale?.lines ?? [],
      listed: whole === undefined ? undefined : { fetched: whole },
    }
  }

  #note(
    { route: { customer } }: Candidate,
    { linked }: Known,
    subjects: readonly (string | null | undefined)[],
  ): void {
    if (customer === undefined || linked !== null) return
    for (const subject of subjects.filter((each) => each != null))
      this.#subjects.set(customer, (this.#subjects.get(customer) ?? new Set<string>()).add(subject))
  }

  async #link(): Promise<void> {
    const db = this.#parts.database()
    const { apply: by } = this.#options
    for (const [customer, [subject, another]] of this.#subjects) {
      if (subject === undefined || another !== undefined) {
        this.#report.ambiguous_customers.push(customer)
        continue
      }
      const link = { source: this.#seller.name, customer, subject }
      if (by !== undefined)
        await db.transaction((tx) =>
          linkCustomer({ db, config: this.#parts.config }, tx, { ...link, ...by }),
        )
      this.#report.links.push(link)
    }
  }

  /** One bad record does not stop the import. An outage does. */
  #setAside(id: string, error: unknown): never[] {
    const isRefused = error instanceof HookledgerError && error.code === 'HKL_BILLING_REFUSED'
    if (!isPermanent(error) && !isRefused) throw error
    this.#report.unfinished.push({ id, reason: (error as Error).message })
    return []
  }
}
