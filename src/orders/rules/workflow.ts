/** Generates the workflow that fulfills the app's orders, for all sources that have `payments`. */
import { fingerprint } from '../../core/fingerprint.ts'
import type { Decision } from '../../workflow/decision.ts'
import { defineUntypedWorkflow } from '../../workflow/define-workflow.ts'
import { notOurs } from '../../workflow/resolution.ts'
import type {
  AnyEvent,
  AnyHandler,
  BuiltInApplyInput,
  EffectOptions,
  Workflow,
} from '../../workflow/workflow.ts'
import { orderFindingKinds } from './finding-kinds.ts'
import { requestEffects } from './requests/effects.ts'
import { decideForAccount, otherAccount, requireDistinct } from './route/accounts.ts'
import { decideOrder, type OrderInput } from './decide/decide.ts'
import { commandType, fetchedType, readReport, type Report } from './route/read-report.ts'
import type { FactData } from './facts/order-facts.ts'
import { runChanged, runFulfill } from './hooks/run-hooks.ts'
import { rowLookup } from './rows/lock-rows.ts'
import { ordersWorkflowName, type OrderState } from './options/options.ts'
import { learnedNames, route } from './route/find-order.ts'
import type { OrdersSetup } from './options/setup.ts'
import { announcementHandler, announcer } from './sales/announce.ts'
import { announcedType, saleType } from './sales/events.ts'
import { decideWithSale } from './sales/open.ts'

const states: readonly OrderState[] = [
  'unpaid',
  'processing',
  'partly_paid',
  'held',
  'paid',
  'disputed',
  'refunded',
  'lost',
]

/** Those of 0.5.0, which skips the later ones, so that its workers can restart during an upgrade or after a rollback. */
const registeredEffects: readonly (keyof FactData)[] = [
  ...(['attempt', 'refund', 'earlyRefund', 'pendingRefund', 'dispute', 'latePayment'] as const),
  ...(['refundRequest', 'acceptance', 'fulfillment', 'change'] as const),
]

export function ordersWorkflow(setup: OrdersSetup): Workflow {
  const { creates, createsFrom, fetchSale } = setup.options
  const sources = [...setup.sources].map(([name, { payments }]) => ({
    name,
    types: creates
      ? [...new Set([...payments.types, ...(payments.saleTypes ?? [])])]
      : payments.types,
  }))
  const { app, rows, aliases, columns, autoCapture, accounts, acceptPaidRows } = setup.options
  const base = defineUntypedWorkflow(ordersWorkflowName, {
    sources: [...setup.sources.keys()],
    opens: 'event',
    initial: 'unpaid',
    states: Object.fromEntries(states.map((state) => [state, {}])),
    transitions: Object.fromEntries(
      states.map((from) => [from, states.filter((to) => to !== from)]),
    ),
    effects: effectsOf(setup),
    // An option that is not set leaves the version as it was before the option existed.
    version: fingerprint([
      app,
      rows,
      sources,
      ...[aliases, columns, autoCapture, accounts && 'accounts'].filter(Boolean),
      ...[
        creates && createsFrom?.toISOString(),
        fetchSale && 'fetchSale',
        acceptPaidRows && 'acceptPaidRows',
      ].filter(Boolean),
    ]),
  })
  const handlerOf = handlerMaker(setup)
  const handlers = new Map(
    [fetchedType, commandType, saleType].map((type) => [type, handlerOf(true)]),
  )
  handlers.set(announcedType, announcementHandler(setup))
  for (const type of sources.flatMap(({ types }) => types)) {
    const senders = sources.filter(({ types }) => types.includes(type)).map(({ name }) => name)
    handlers.set(type, { ...handlerOf(false), sources: senders })
  }
  return Object.freeze({
    ...base,
    handlers,
    builtIn: {
      feature: 'orders',
      findingKinds: orderFindingKinds,
      registeredEffects,
      followUps: announcer(setup),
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
      const account = otherAccount(setup.sources, event.source)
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
      return decideWithSale(setup.rows, given, report, (input) => {
        const decide = (kept: Report): Decision => decideOrder(input, kept, setup)
        return setup.options.accounts ? decideForAccount(input, report, decide) : decide(report)
      })
    },
  })
}

function effectsOf(setup: OrdersSetup): Record<keyof FactData, EffectOptions> {
  return {
    attempt: {},
    captured: {},
    sale: {},
    replacement: {},
    expiry: {},
    unrefundable: {},
    release: {},
    refund: {},
    earlyRefund: {},
    pendingRefund: {},
    refundOperation: {},
    reversal: {},
    dispute: {},
    latePayment: {},
    exclusion: {},
    hold: {},
    refundRequest: {},
    acceptance: {},
    notLost: {},
    ...requestEffects(setup),
    fulfillment: { apply: (input) => runFulfill(setup, input as BuiltInApplyInput) },
    change: {
      apply: setup.options.changed && ((input) => runChanged(setup, input as BuiltInApplyInput)),
    },
  }
}
