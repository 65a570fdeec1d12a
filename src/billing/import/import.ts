/**
 * `billing import`: subscriptions, and sales from before the cutover. Each object is one
 * event with a fixed id, so a second run skips what is done and continues with the rest.
 *
 * A refund of an imported year takes back the months that start after the cutover, the latest first.
 * Shadow mode cannot replace the comparison with the app's rows, because it sees neither balances nor
 * subjects that never paid.
 */
import { randomUUID } from 'node:crypto'
import type { BulkReader } from '../rules/adapter.ts'
import { productOf, unknownIds, type Catalogue } from '../rules/catalogue.ts'
import { readCutover } from '../rules/context.ts'
import { findOpening } from '../rules/openings.ts'
import { billingOrderId, type OrderKind } from '../rules/routing.ts'
import { afterErasure, buyerSearch, ownershipOf, subjectOf } from '../rules/subject.ts'
import { standings } from '../rules/subscription/decide.ts'
import { requireKnown } from '../../base/core/config-problem.ts'
import { besideOrders } from '../../library/config/orders-beside-billing.ts'
import { HookledgerError, isPermanent } from '../../base/core/errors.ts'
import { isPseudonym } from '../../base/core/recorded-text.ts'
import { inSlices } from '../../recovery/reconciliation/in-slices.ts'
import type { MadeEvent, ProviderRecord } from '../../engine/workflow/provider-reads/records.ts'
import { linkCustomer } from '../../library/calls/subjects/subjects.ts'
import { askerOf, beginCommand, commandEvent, finish, pagesOf, submit } from './commands.ts'
import type { CommandOptions, Unfinished } from './commands.ts'
import { readErasure, readKnown, type Known } from './import-owners.ts'
import { inspect, type Candidate } from './inspect.ts'
import { salesPaidSince } from './paid-since.ts'
import type { RowScope } from './row-scope.ts'
import { billingOf, sellersOf, type BillingParts, type Seller } from '../calls/sellers.ts'
import type { Item } from '../rules/facts.ts'

/** The options of {@link importBilling}. */
export interface ImportOptions extends CommandOptions {
  /** A workflow whose objects and access move to billing. */
  readonly takeOver?: string | undefined
  /** Link each customer that has exactly one subject. */
  readonly link?: boolean | undefined
  /** Set by `--rows`. */
  readonly scope?: RowScope | undefined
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

/** With fewer subscriptions, their own requests may cost less than the whole account's lists. */
const bulkFrom = 50

/** Imports from every seller. It calls no hooks. Its only credits are a paid year's remaining months, with `scope`. */
export async function importBilling(
  parts: BillingParts,
  options: ImportOptions,
): Promise<ImportReport> {
  const sources = besideOrders(parts.config.sources, parts.config.orders, () => parts.database())
  const sellers = sellersOf({ ...parts.config, sources }, options.source)
  if (options.takeOver !== undefined) {
    const db = parts.database()
    const rows = await db.query<{ workflow: string }>({
      text: `select distinct workflow from ${db.schema}workflow_states`,
    })
    const workflows = rows.map((row) => row.workflow)
    requireKnown('workflow to take over', options.takeOver, workflows)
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
  readonly #catalogue: Catalogue
  #cutoverMs = 0
  #bulk: BulkReader | undefined
  #paidLater: Promise<Set<string>> | undefined

  constructor(parts: BillingParts, seller: Seller, options: ImportOptions, report: ImportReport) {
    this.#parts = parts
    this.#seller = seller
    this.#options = options
    this.#report = report
    const { catalogue } = billingOf(parts.config)
    // An old checkout's reference may name a user where the rows name a team.
    this.#catalogue = options.scope ? { ...catalogue, subject: undefined } : catalogue
  }

  async run(): Promise<void> {
    const { adapter, account, provider } = this.#seller
    this.#cutoverMs = await readCutover(this.#parts.database(), provider)
    const asker = askerOf(this.#parts, this.#seller)
    const window = { account, from: new Date(0), to: new Date(Date.now() + 60_000) }
    async function* recordsOf(kind: string): AsyncGenerator<ProviderRecord> {
      for await (const records of pagesOf(asker, { ...window, kind })) yield* records
    }
    const keys: bigint[] = []
    let isLarge = false
    // Subscriptions come first, because their invoices inherit their subjects.
    for (const kind of [adapter.records.subscription, ...adapter.records.sales]) {
      const orderKind = kind === adapter.records.subscription ? 'subscription' : 'sale'
      for await (const records of pagesOf(asker, { ...window, kind })) {
        isLarge ||= orderKind === 'subscription' && records.length >= bulkFrom
        const readBulk = async (): Promise<void> => {
          if (isLarge) this.#bulk ??= await adapter.bulk?.(recordsOf)
        }
        const events = await this.#planPage(records, orderKind, readBulk)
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
    kind: OrderKind,
    readBulk: () => Promise<void>,
  ): Promise<MadeEvent[]> {
    const seller = this.#seller
    const { subscriptions, sales } = seller.adapter
    const areSubscriptions = kind === 'subscription'
    const groups: readonly Candidate['events'][] = areSubscriptions ? [subscriptions] : sales
    const candidates = records.flatMap((record): Candidate[] => {
      try {
        const found = findOpening(groups, seller, seller.records.eventsOf(record))
        if (found === undefined) return []
        const read = areSubscriptions ? subscriptions.read(record.object, found.event) : undefined
        const status = typeof read?.status === 'string' ? read.status : undefined
        return status === 'expired' ? [] : [{ ...found, record, status }]
      } catch (error) {
        return this.#setAside(record.id, error)
      }
    })
    const known = await readKnown(this.#parts, seller, kind, candidates)
    // A repeated run has little to fetch, and must not hold the account's lists in memory.
    const { subscriptions: planned, sales: plannedSales } = this.#report
    const fresh = known.filter(({ isRecorded }) => !isRecorded).length
    const isFirstPage = this.#report.checked === 0
    if ((isFirstPage ? fresh : planned + plannedSales) >= bulkFrom) await readBulk()
    const events: MadeEvent[] = []
    for (const some of inSlices([...candidates.entries()], 4)) {
      const plans = some.map(([index, each]) =>
        this.#plan(each, known[index] as Known).catch((error: unknown) =>
          this.#setAside(each.id, error),
        ),
      )
      events.push(...(await Promise.all(plans)).flat())
    }
    return events
  }

  /** Skips what is recorded, new or another workflow's. */
  async #plan(candidate: Candidate, stored: Known): Promise<MadeEvent[]> {
    const report = this.#report
    const { scope, takeOver } = this.#options
    const { id, route, events, status } = candidate
    const isSale = 'facts' in events
    const order = billingOrderId(this.#seller.provider, isSale ? 'sale' : 'subscription', id)
    const inRows = scope?.customers.get(route.customer ?? order)?.subject
    const known = { ...stored, linked: inRows ?? stored.linked }
    const { owner, linked } = known
    // An ended subscription matters only as a used trial of a known customer.
    if (status === 'ended' && (linked === null || isPseudonym(linked) || owner !== null)) return []
    this.#note(candidate, known, [known.subject, ...(owner?.subjects ?? [])])
    const subject = known.subject ?? linked
    if (scope !== undefined && standings[status ?? ''] !== undefined) {
      if (inRows === undefined) await this.#noteUnlisted(scope, candidate, known)
      else if (subject !== inRows)
        scope.elsewhere.set(inRows, `${order} serves ${subject}: see "hookledger billing move"`)
    }
    if (known.isRecorded) {
      report.already_recorded++
      if (scope === undefined || !known.lacksMonths || subject === null) return []
      scope.planned.add(subject)
      return [commandEvent(candidate, { action: 'import', run: randomUUID(), keepsMonths: true })]
    }
    if (owner !== null && owner.workflow !== takeOver) {
      report.owned[owner.workflow] = (report.owned[owner.workflow] ?? 0) + 1
      return []
    }
    if (scope !== undefined && (subject ?? owner ?? route.tag) === undefined) {
      scope.skipped++
      return []
    }
    if (!isSale || owner !== null || !(await this.#isNew(candidate)))
      return this.#planImport(candidate, known)
    if (subject !== null)
      scope?.unrecorded.set(subject, `sale ${id} is not recorded yet: run "hookledger reconcile"`)
    return []
  }

  /** Reports a running subscription of this app whose customer is in no row, with the buyer's address. */
  async #noteUnlisted(scope: RowScope, candidate: Candidate, known: Known): Promise<void> {
    const { id, route } = candidate
    const isForeign = known.isRecorded && known.subject === null
    const isServed = route.tag !== undefined || (scope.isFinished && known.linked !== null)
    if (isForeign || isServed || known.owner !== null) return
    const search = { needsBuyer: true, needsEmail: () => true }
    const found = await inspect(this.#seller, candidate, search, this.#bulk)
    if (found === undefined) return
    if (ownershipOf(this.#catalogue, found.buyer, this.#isListed(found.items)) === 'foreign') return
    scope.unlisted.push({ id, customer: route.customer ?? null, email: found.buyer.email ?? null })
  }

  async #planImport(candidate: Candidate, known: Known): Promise<MadeEvent[]> {
    const report = this.#report
    const { scope } = this.#options
    const { id, route, events, status } = candidate
    const { owner } = known
    const isSale = 'facts' in events
    const catalogue = this.#catalogue
    const source = this.#seller.name
    const search = buyerSearch(catalogue, source, null)
    const inspected = await inspect(this.#seller, candidate, search, this.#bulk)
    if (inspected === undefined) return []
    const { buyer, items, isAdHoc } = inspected
    const listed = { ...inspected.listed, ...(scope && isSale && { keepsMonths: true }) }
    const ownership = ownershipOf(catalogue, buyer, this.#isListed(items), isAdHoc)
    if (ownership === 'foreign' && owner === null) {
      report.foreign++
      return []
    }
    let subject = owner?.subjects[0] ?? known.subject ?? undefined
    if (subject === undefined) {
      const erasedAs = await readErasure(this.#parts, this.#seller, candidate, buyer)
      const customer = afterErasure({ id, subject: known.linked }, erasedAs)
      subject = subjectOf(catalogue, source, buyer, customer)
    }
    this.#note(candidate, known, [subject])
    // A past invoice or an ended subscription gives no access, so neither its prices nor its subject are needed.
    const givesAccess = route.subscription === undefined && status !== 'ended'
    const unknown = givesAccess ? unknownIds(catalogue, source, items) : []
    report.unknown_prices.push(...unknown.filter((each) => !report.unknown_prices.includes(each)))
    const isClear = unknown.length === 0 && ownership === 'ours' && subject !== undefined
    if (owner !== null && givesAccess && (!isClear || owner.subjects.length > 1)) {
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
    if (subject !== undefined) scope?.planned.add(subject)
    if (owner === null)
      return [commandEvent(candidate, { action: 'import', run: 'new', ...listed })]
    report.taken_over++
    const takeOver = { run: 'take-over', replaces: owner.order, ...listed, subject }
    return [commandEvent(candidate, { action: 'import', ...takeOver })]
  }

  #isListed(items: readonly Item[]): boolean {
    return items.some((item) => productOf(this.#catalogue, this.#seller.name, item))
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
