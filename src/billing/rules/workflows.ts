/** Generates a provider's two workflows from the catalogue and the provider's adapter. */
import type { Projection } from '../../engine/workflow/define/built-in.ts'
import type { AnyDecision } from '../../engine/workflow/decision.ts'
import { defineUntypedWorkflow } from '../../engine/workflow/define/define-workflow.ts'
import type { FetchInput } from '../../engine/workflow/provider-reads/gathering.ts'
import { name, present } from '../../engine/workflow/route/resolution.ts'
import type { AnyEvent, AnyHandler, Workflow } from '../../engine/workflow/workflow.ts'
import { billingFindingKinds } from './finding-kinds.ts'
import type { SaleEvents } from './adapter.ts'
import { contextLookup, unlessUnreadable } from './context.ts'
import { pendingRenewalProjection } from './credits/pending-renewals.ts'
import { creditProjection } from './credits/projection.ts'
import { trialProjection } from './credits/trial-lots.ts'
import { interruptedStates } from './event-priority.ts'
import { hookEffectOptions } from './hooks.ts'
import { subscribedAt, withInlineDoubts } from './inline-served.ts'
import { billingOrderId, commandOf, orderResolver, workflowName } from './routing.ts'
import type { BillingSetup, OrderKind } from './routing.ts'
import { decideSale, type SaleInput } from './sale/decide.ts'
import { refetchProjection, saleShortcut, subscriptionShortcut } from './shortcuts.ts'
import { afterErasure, buyerSearch } from './subject.ts'
import { withRecordedBills } from './subscription/bills.ts'
import { decideSubscription, standings } from './subscription/decide.ts'
import type { SubscriptionInput } from './subscription/input.ts'
import { isUnreadableAnswer, unreadableAnswer } from './subscription/left-behind.ts'
import type { Memo } from './subscription/memo.ts'
import { withPayments } from './subscription/returned-access.ts'
import { meterNames, usageProjection } from './usage/terms.ts'
import { withoutAddedFacts } from './added-facts.ts'

/** An account has payments that are not sales. Their events are ignored until a sale has their name. */
const unclaimed = { unclaimed: 'ignore', unclaimedAfterMs: 60_000 } as const

/** A sale's event that arrives later than this may have been overtaken by refunds that no event will report. */
const lateAfterMs = 15 * 60_000

/** One order per purchase or paid invoice. */
export function saleWorkflow(setup: BillingSetup): Workflow {
  return generate(setup, 'sale', {
    entitling: ['paid'],
    others: ['disputed', 'refunded', 'lost', 'foreign'],
    final: ['receipt'],
    effects: ['sale', 'item', 'payment', 'refund', 'split', 'dispute', 'sync', 'receipt'],
    handlers: setup.adapter.sales.map((events) => [events.types, saleHandler(setup, events)]),
  })
}

/** One order per subscription, which mirrors it. */
export function subscriptionWorkflow(setup: BillingSetup): Workflow {
  const events = setup.adapter.subscriptions
  const idOf = (event: AnyEvent): string => events.route(event).opens ?? ''
  const lookup = withRecordedBills(
    setup,
    contextLookup(setup, (event, current) => {
      if (current === undefined || isUnreadableAnswer(current))
        return { names: [], items: [], subscription: idOf(event) }
      const { id, items, buyer, createdAt: at } = events.read(current, event)
      const purchase = { buyer, at, customer: events.route(event).customer }
      return { names: [name('subscription', id)], items, subscription: id, purchase }
    }),
  )
  const handler: AnyHandler = {
    ...unclaimed,
    order: orderResolver(setup, 'subscription', events),
    urgentStates: interruptedStates,
    shortcut: subscriptionShortcut(setup),
    mirror: {
      object: ({ event }) => name('subscription', idOf(event)),
      async fetch({ event, ...input }: FetchInput & { readonly event?: AnyEvent }) {
        try {
          return await events.fetch({
            ...input,
            known: event && commandOf(event)?.buyer,
            ...buyerSearch(setup.catalogue, input.source, input.subject),
            withBills:
              input.state === 'unpaid' || input.state === 'paused' || input.isSuspect === true,
          })
        } catch (error) {
          const order = billingOrderId(setup.provider, 'subscription', input.object.value)
          if (await setup.isLeftBehind?.(input.source, order, error)) return unreadableAnswer
          throw error
        }
      },
    },
    customer: ({ event }) =>
      events.route(event).customer ?? billingOrderId(setup.provider, 'subscription', idOf(event)),
    lookup: withInlineDoubts(
      setup,
      (input, context) => subscribedAt(setup, input, context),
      withPayments(setup, lookup),
    ),
    decide: (input: SubscriptionInput) => decideSubscription(setup, withErasure(input)),
  }
  return generate(setup, 'subscription', {
    entitling: Object.keys(standings),
    others: [],
    final: ['ended', 'expired', 'foreign'],
    effects: ['subscribed', 'ended', 'period'],
    handlers: [[events.types, handler]],
  })
}

function saleHandler(setup: BillingSetup, events: SaleEvents): AnyHandler {
  const { gather, isComplete, mirror } = events
  const read = (event: AnyEvent, fetched: unknown): Pick<SaleInput, 'facts' | 'names'> => {
    const facts =
      mirror !== undefined && fetched === null
        ? {}
        : events.facts(event, commandOf(event)?.fetched ?? fetched)
    return { facts, names: present([...events.route(event).names, ...(facts.names ?? [])]) }
  }
  const isLate = (event: AnyEvent): boolean => {
    const { opens, paidAt = event.occurredAt } = events.route(event)
    if (opens === undefined || paidAt === null) return false
    return event.receivedAt.getTime() - new Date(paidAt).getTime() > lateAfterMs
  }
  const skipsGather = (event: AnyEvent): boolean => {
    const command = commandOf(event)
    if (command !== undefined) return command.fetched !== undefined
    const search = buyerSearch(setup.catalogue, event.source.name ?? '', null)
    return isComplete !== undefined && !isLate(event) && isComplete(event, search)
  }
  const decide = (input: SubscriptionInput, fetched: unknown): AnyDecision => {
    const decision = decideSale(setup, { ...withErasure(input), ...read(input.event, fetched) })
    return mirror !== undefined && decision.kind === 'fulfill'
      ? { ...decision, kind: 'mirror' }
      : decision
  }
  const lookup = contextLookup(setup, (event, fetched) => {
    if (fetched === undefined && !event.synthetic && events.renewal?.matches(event) === true) {
      const { names, subscription } = events.route(event)
      const payment = names.find(({ kind }) => kind === 'payment_intent')?.value
      return { names, items: [], payment, subscription }
    }
    const { facts, names } = read(event, fetched)
    const { sale, payment } = facts
    return {
      names,
      items: sale?.lines ?? [],
      payment: payment?.id,
      checkout: events.route(event).checkout,
      subscription: sale?.subscription,
      purchase: sale && {
        buyer: sale.buyer,
        at: sale.paidAt,
        customer: events.route(event).customer,
      },
    }
  })
  return {
    ...unclaimed,
    order: orderResolver(setup, 'sale', events),
    shortcut: saleShortcut(setup, events, isLate, decide),
    gather:
      gather &&
      ((input) =>
        gather({
          ...input,
          ...buyerSearch(setup.catalogue, input.source, input.order?.subject),
          withHistory:
            commandOf(input.event) !== undefined ||
            ((input.order?.state ?? 'pending') === 'pending' && isLate(input.event)),
        })),
    skipsGather: gather && skipsGather,
    mirror: mirror && { object: ({ event }) => mirror.object(event), fetch: mirror.fetch },
    customer({ event }) {
      const { opens, customer } = events.route(event)
      // A guest has no customer, so the order's id is linked instead.
      return customer ?? (opens && billingOrderId(setup.provider, 'sale', opens))
    },
    lookup: withInlineDoubts(
      setup,
      // A renewal that needs no fetch cannot be read yet, but its event is from the moment of its payment.
      ({ event, fetched }) =>
        unlessUnreadable(() => read(event, fetched))?.facts.sale?.paidAt ?? event.occurredAt,
      lookup,
    ),
    decide: (input: SubscriptionInput) => decide(input, mirror ? input.current : input.evidence),
  }
}

function withErasure(input: SubscriptionInput): SubscriptionInput {
  return { ...input, customer: afterErasure(input.customer, input.context?.erasedAs) }
}

interface Shape {
  readonly entitling: readonly string[]
  readonly others: readonly string[]
  /** States in which reconciliation stops fetching the order's object. */
  readonly final: readonly string[]
  readonly effects: readonly string[]
  readonly handlers: readonly (readonly [types: readonly string[], AnyHandler])[]
}

function generate(setup: BillingSetup, kind: OrderKind, shape: Shape): Workflow {
  const { catalogue, schema, version } = setup
  const { entitling, others, final } = shape
  const later = [...entitling, ...others, ...final]
  const states = ['pending', ...later]
  const base = defineUntypedWorkflow(workflowName(setup.provider, kind), {
    sources: [...setup.accounts.keys()],
    opens: 'event',
    initial: 'pending',
    states: Object.fromEntries(
      states.map((state) => [state, { entitles: entitling.includes(state) }]),
    ),
    transitions: Object.fromEntries(
      states.map((from) => [from, final.includes(from) ? [] : later.filter((to) => to !== from)]),
    ),
    effects: {
      ...Object.fromEntries(shape.effects.map((type) => [type, {}])),
      takeOver: {},
      hook: hookEffectOptions(catalogue),
    },
    // The line items decide what is granted, never the amount.
    accepts: () => true,
    version,
  })
  const handlers = shape.handlers.flatMap(([types, handler]) =>
    types.map((type) => [type, handler] as const),
  )
  const isMetered = kind === 'subscription' && meterNames(catalogue).length > 0
  const refetch = refetchProjection(setup)
  const followTrials = trialProjection(setup)
  const awaitRenewals = pendingRenewalProjection(catalogue)
  const projectEvery: Projection = async (sql, changes) => {
    await refetch(sql, changes)
    await followTrials(sql, changes)
    await awaitRenewals(sql, changes)
    // A memo can have the meters of a newer catalogue.
    if (
      isMetered ||
      changes.some(({ outcome }) => (outcome.evidence['memo'] as Memo | undefined)?.metered)
    )
      await usageProjection(sql, changes)
  }
  const builtIn: Workflow['builtIn'] = {
    findingKinds: billingFindingKinds,
    feature: 'billing',
    ...(setup.sharedNames && { sharedNames: setup.sharedNames }),
    projection: { schema, project: creditProjection(catalogue), projectEvery },
    carriesFetch: (body) => commandOf(body)?.fetched !== undefined,
    asRecorded: withoutAddedFacts,
    // An unpaid checkout awaits a debit or a capture, and may not be billing's. Other waits have their own findings.
    mayWait: kind === 'sale',
  }
  return Object.freeze({ ...base, handlers: new Map(handlers), builtIn })
}
