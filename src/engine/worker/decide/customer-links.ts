/**
 * Reads which of the app's subjects a provider's customer is linked to, such as `user:7` for `cus_123`, so that
 * a decision knows who gets the access. A workflow asks for that with the function `customer` of an event's handler.
 *
 * A *claim* is an event together with its order and its workflow's handler. Its `inputs` are what the decision
 * gets besides the order. A worker reads them while it holds the order's lock.
 */
import type { Database, Executor } from '../../../base/postgres/executor.ts'
import { presentSubject } from '../../../base/postgres/present-subject.ts'
import type { LookupPurpose } from '../../workflow/define/built-in.ts'
import { keyText } from '../../workflow/fold/checked-text.ts'
import type { FoldFailure } from '../../workflow/fold/fold.ts'
import type { Customer } from '../../workflow/order.ts'
import type { Claim } from '../../workflow/route/resolve-event.ts'
import { EventFailure } from '../batch-failure.ts'
import { customerKey, distinctCustomers } from '../shared/batch-data.ts'
import { withLookups, type ReadOthers } from './lookups.ts'

/**
 * The customer that the claim's handler names, or null.
 *
 * @throws EventFailure for an invalid id, or if the handler throws
 */
function namedCustomer({ event, body, candidate, inputs }: Claim): Customer | null {
  const { customer, mirror } = candidate.handler
  // A `mirror` is decided from a fetched object, so it cannot name the customer before that fetch.
  const awaitsFetch = mirror !== undefined && inputs?.mirror === undefined
  if (customer === undefined || awaitsFetch) return null
  try {
    const id = customer({ event: body, current: inputs?.mirror?.current })
    if (id === null || id === undefined) return null
    return { sourceId: event.sourceId, id: keyText(id, 'id of the customer') }
  } catch (error) {
    throw new EventFailure(event.key, error)
  }
}

/** The subjects of the linked customers, by `customerKey`. A subject that was merged gives the one that replaced it. */
async function readLinkedSubjects(
  db: Database,
  tx: Executor,
  customers: readonly (Customer | null)[],
): Promise<ReadonlyMap<string, string>> {
  const distinct = distinctCustomers(customers.filter((each) => each !== null))
  if (distinct.length === 0) return new Map()

  // $1 and $2: the customers' source ids and their ids at the provider, as parallel arrays.
  // `offset 0` makes the planner look each link up by its key.
  const rows = await tx.query<{ source_id: number; customer_id: string; subject: string }>({
    text: `select link.source_id, link.customer_id,
        ${presentSubject(db.schema, 'link.subject')} as subject
      from unnest($1::integer[], $2::text[]) as given(source_id, customer_id)
      cross join lateral (
        select *
        from ${db.schema}customer_links link
        where link.source_id = given.source_id
          and link.customer_id = given.customer_id
        offset 0
      ) link
      where link.subject is not null`,
    repeated: true,
    values: [distinct.map((each) => each.sourceId), distinct.map((each) => each.id)],
  })
  return new Map(
    rows.map((row) => [customerKey({ sourceId: row.source_id, id: row.customer_id }), row.subject]),
  )
}

/**
 * Adds to each claim its customer, as `inputs.customer`. It then runs the *lookups*, with which built-in
 * workflows read their other inputs (see `lookups.ts`).
 *
 * @throws EventFailure if a handler's `customer` fails
 */
export async function withCustomersAndLookups(
  db: Database,
  tx: Executor,
  claims: readonly Claim[],
  purpose: LookupPurpose = 'preview',
  readOthers?: ReadOthers,
): Promise<readonly Claim[]> {
  if (claims.every(({ candidate: { handler } }) => !(handler.customer ?? handler.lookup)))
    return claims

  const customers = claims.map(namedCustomer)
  const subjects = await readLinkedSubjects(db, tx, customers)
  const withCustomers = claims.map((claim, index) => {
    const named = customers[index]
    if (!named) return claim
    const subject = subjects.get(customerKey(named)) ?? null
    const customer = Object.freeze({ id: named.id, subject })
    return { ...claim, inputs: { ...claim.inputs, customer } }
  })
  return withLookups(db.schema, tx, withCustomers, purpose, readOthers)
}

/**
 * The same for a repair or a preview, which has no batch to roll back. A claim whose `customer` fails is returned
 * as a failure, and the others are read again without it.
 */
export async function customersFor(
  db: Database,
  tx: Executor,
  claims: readonly Claim[],
  purpose?: LookupPurpose,
): Promise<{ readonly claims: readonly Claim[]; readonly failures: readonly FoldFailure[] }> {
  const failures: FoldFailure[] = []
  for (let remaining = claims; ;) {
    try {
      return { claims: await withCustomersAndLookups(db, tx, remaining, purpose), failures }
    } catch (error) {
      if (!(error instanceof EventFailure)) throw error
      const failed = remaining.find((each) => each.event.key === error.key)
      if (failed === undefined) throw error
      failures.push({ claim: failed, error: error.cause })
      remaining = remaining.filter((each) => each !== failed)
    }
  }
}
