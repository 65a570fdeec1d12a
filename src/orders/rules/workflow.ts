/**
 * The workflow that fulfills the app's orders, for all sources that have `payments`. An event takes these steps:
 *
 * 1. Route. `route/` translates it into a report about one payment, and finds the order by its tag or its payment.
 * 2. Lock. The engine locks the order, and `rows/` locks and reads the app's row.
 * 3. Record. `facts/` adds what is new as facts, and `requests/` advances the refunds, captures and cancellations.
 * 4. Decide. `decide/` derives the state, the holds and the findings from the facts and the row.
 * 5. Run. `hooks/` calls `fulfill` and `changed`, in the transaction that writes the facts.
 *
 * A sale needs no row and no tag, so `sales/` comes first: the provider's event announces it, a fetch judges it, and
 * the events that this stores take the steps above. All events of a sale lead to one order, whose lock admits one
 * worker at a time. `fulfill` runs with the fact `fulfillment`, and a primary key allows one per order.
 */
import type { Decision } from '../../engine/workflow/decision.ts'
import { notOurs } from '../../engine/workflow/route/resolution.ts'
import type { AnyEvent, AnyHandler, Workflow } from '../../engine/workflow/workflow.ts'
import { decideOrder, type OrderInput } from './decide/decide.ts'
import { defineOrders } from './definition.ts'
import { orderFindingKinds } from './finding-kinds.ts'
import type { OrdersSetup } from './options/setup.ts'
import { decideForAccount, otherAccount, requireDistinct } from './route/accounts.ts'
import { twinsSql } from './route/own-sources.ts'
import { learnedNames, route, nameKinds } from './route/find-order.ts'
import { commandType, fetchedType, readReport, type Report } from './route/read-report.ts'
import { rowLookup } from './rows/lock-rows.ts'
import { announcementHandler, announcer } from './sales/announce.ts'
import { announcedType, saleType } from './sales/events.ts'
import { decideWithSale } from './sales/open.ts'
import { asFirstSource } from './route/twins.ts'

export function ordersWorkflow(setup: OrdersSetup): Workflow {
  const { creates } = setup.options
  const sources = [...setup.sources].map(([name, { payments }]) => ({
    name,
    types: creates
      ? [...new Set([...payments.types, ...(payments.saleTypes ?? [])])]
      : payments.types,
  }))
  const defined = defineOrders(setup, sources)
  const handlerOf = handlerMaker(setup)
  const handlers = new Map(
    [fetchedType, commandType, saleType].map((type) => [type, handlerOf(true)]),
  )
  handlers.set(announcedType, announcementHandler(setup, defined.version))
  for (const type of sources.flatMap(({ types }) => types)) {
    const senders = sources.filter(({ types }) => types.includes(type)).map(({ name }) => name)
    handlers.set(type, { ...handlerOf(false), sources: senders })
  }
  return Object.freeze({
    ...defined,
    handlers,
    builtIn: {
      feature: 'orders',
      findingKinds: orderFindingKinds,
      followUps: announcer(setup),
      sharedNames: { kinds: nameKinds, groupsSql: twinsSql(setup) },
    } as const,
  })
}

function handlerMaker(setup: OrdersSetup): (isInternal: boolean) => AnyHandler {
  // `order` sees every event first, and translates it once.
  const reports = new WeakMap<AnyEvent, Report>()
  const reportOf = (event: AnyEvent): Report => reports.get(event) as Report
  const lookup = rowLookup(setup, reportOf)
  return (isInternal) => ({
    isInternal,
    // An account has refunds of other payments too. They are ignored until an order has their payment.
    unclaimed: 'ignore',
    unclaimedAfterMs: 60_000,
    order({ event }) {
      const { name } = event.source
      const account = otherAccount(setup.sources, event.source, event)
      const source = setup.sources.get(name ?? '')
      // A connected account could put our tag on a payment to itself.
      if (account !== undefined && setup.options.accounts !== true)
        return notOurs('orders does not cover connected accounts')
      requireDistinct(setup.sources, event.source)
      reports.set(event, { ...readReport(event, source?.payments, isInternal), account })
      return route(setup, reportOf(event), name ?? '')
    },
    learn: ({ event }) => learnedNames(reportOf(event)),
    lookup,
    decide(given: OrderInput) {
      const report = reportOf(given.event)
      return decideWithSale(setup.rows, asFirstSource(given, report), report, (input) => {
        const decide = (kept: Report): Decision => decideOrder(input, kept, setup)
        return setup.options.accounts ? decideForAccount(input, report, decide) : decide(report)
      })
    },
  })
}
