/**
 * Re-evaluates the histories of a group of orders. Decisions are read in pages and bodies in slices, so a long
 * history needs no more memory than a short one.
 */
import type { Workflow } from '../../../engine/workflow/workflow.ts'
import { resolvedText, stepText, resolvedKind } from './dry-run-compare.ts'
import type { DryRunDifference, RecordedStep } from './dry-run-compare.ts'
import { evidenceOf, readKept, withKept, type KeptAnswer } from './dry-run-answers.ts'
import { readFacts } from './dry-run-facts.ts'
import { presentFacts, presentStep } from './dry-run-names.ts'
import { OrderRun, stateAfter } from './dry-run-order.ts'
import {
  readEvents,
  readSteps,
  withBodies,
  type HistoricEvent,
  type HistoricStep,
} from './dry-run-reads.ts'
import type { HistoryResolver, DryRunScope, ResolvedEvent } from './dry-run-resolve.ts'

/** An event that only the current code routes to this order. */
export interface MovedEvent {
  readonly key: string
  /** When it arrived, which gives it its place among the decisions. */
  readonly at: number
  /** A description of its recorded decision. */
  readonly recorded: string
}

/** One step in an order's history. */
interface Item {
  readonly run: OrderRun
  /** Null for the end of the history. */
  readonly recorded: RecordedStep | null
  readonly at: number
  readonly eventKey: string | null
}

const stepsAtOnce = 100

/** A dry run's scope, with the callbacks for its results. */
export interface HistoryScope extends DryRunScope {
  readonly resolver: HistoryResolver
  readonly tell: (difference: DryRunDifference) => void
  /** Called for each event whose provider response is no longer stored. */
  readonly untold: (event: HistoricEvent) => void
}

/** Re-evaluates a group of orders, including the events that only the current code routes to them. */
export async function decideHistories(
  scope: HistoryScope,
  ids: readonly string[],
  moved: ReadonlyMap<string, readonly MovedEvent[]>,
): Promise<void> {
  const facts = await readFacts(scope, ids)
  const page = await readSteps(scope, ids, '0', stepsAtOnce)
  const byOrder = Map.groupBy(page.steps, (step) => step.order_id)
  const items: Item[] = []
  const long: (() => Promise<void>)[] = []
  for (const [id, recorded] of facts) {
    const workflow = scope.registry.workflows.get(recorded.now?.workflow ?? '')
    const order = presentFacts(workflow, recorded)
    const run = new OrderRun(order, workflow, scope.resolver.fold(order), scope.tell)
    const waiting = [...(moved.get(id) ?? [])]
    const begun = { run, workflow, state: order.stateBefore, moved: waiting }
    const after = page.read.get(id)
    const steps = byOrder.get(id) ?? []
    items.push(...placed(begun, steps, after !== undefined))
    if (after === undefined) continue
    long.push(() => decideRest(scope, begun, after))
  }
  await decideItems(scope, items)
  for (const each of long) await each()
}

/** Continues an order whose history does not fit into one page. */
async function decideRest(scope: HistoryScope, begun: Begun, from: string): Promise<void> {
  for (let after: string | undefined = from; after !== undefined;) {
    const id = begun.run.orderId
    const page = await readSteps(scope, [id], after, stepsAtOnce)
    after = page.read.get(id)
    await decideItems(scope, placed(begun, page.steps, after !== undefined))
  }
}

async function decideItems(scope: HistoryScope, items: readonly Item[]): Promise<void> {
  const keys = [...new Set(items.flatMap(({ eventKey }) => eventKey ?? []))]
  const events = await readEvents(scope, keys)
  const known = new Map(events.map((each) => [each.event.key.toString(), each]))
  const evidence = items.flatMap(({ recorded }) => (recorded && evidenceOf(recorded)) ?? [])
  const kept = await readKept(scope, evidence)
  // The queue follows the items, so that each slice is used before the next is read.
  const queue = keys.flatMap((key) => known.get(key) ?? [])
  const slices = withBodies(scope, queue)
  let slice = new Map<string, ResolvedEvent | undefined>()
  for (const item of items) {
    if (item.recorded === null) {
      item.run.finish()
      continue
    }
    item.run.pass(item.recorded)
    if (item.eventKey === null || !known.has(item.eventKey)) {
      await item.run.act(item.recorded)
      continue
    }
    while (!slice.has(item.eventKey)) {
      const next = await slices.next()
      if (next.done === true) break
      slice = new Map(next.value.map(({ event }) => [event.key.toString(), undefined]))
      for (const each of await scope.resolver.resolve(next.value))
        slice.set(each.event.key.toString(), each)
    }
    await decideItem(scope, item, item.recorded, slice.get(item.eventKey), kept)
  }
}

async function decideItem(
  scope: HistoryScope,
  { run, at }: Item,
  recorded: RecordedStep,
  historic: ResolvedEvent | undefined,
  kept: ReadonlyMap<string, KeptAnswer>,
): Promise<void> {
  // Without its body, an event keeps its recorded decision.
  if (historic === undefined) return run.act(recorded)
  const { event, source, now } = historic
  if (now.kind === 'claim') {
    // If it now belongs to another order, that order's history reports it.
    if (now.orderId !== run.orderId) return run.differs()
    // The app's row as it was then is gone, so only the routing can be compared.
    if (now.candidate.workflow.builtIn?.feature === 'orders') return run.act(recorded)
    const { shortcut, mirror } = now.candidate.handler
    const wasUnfetched = evidenceOf(recorded) === null && shortcut?.applies(now.body) === true
    // A mirror's shortcut depends on the state at that time, and changes no order.
    if (wasUnfetched && mirror !== undefined) return run.act(recorded)
    const claim = wasUnfetched ? now : withKept(now, kept.get(evidenceOf(recorded) ?? ''))
    if (claim !== null) return run.decide({ recorded, at, claim, source })
    scope.untold(historic)
    return run.act(recorded)
  }
  const isUnresolved = ['waiting', 'contradicted', 'failed'].includes(now.kind)
  if (isUnresolved && resolvedKind(now) === recorded.kind) return
  run.differs({
    order_id: run.orderId,
    event: { id: event.eventId, type: event.eventType, source },
    decision_id: recorded.decisionId,
    recorded: stepText(recorded),
    now: resolvedText(now),
    details: [],
  })
}

/** An order whose history is being re-evaluated. */
interface Begun {
  readonly run: OrderRun
  readonly workflow: Workflow | undefined
  /** The state that the recorded decisions have reached so far. */
  state: string | null
  /** The rerouted events that have not been placed yet. */
  moved: MovedEvent[]
}

/** Puts a page of decisions into the order in which they happened. A rerouted event is placed by its arrival. */
function placed(begun: Begun, page: readonly HistoricStep[], isMoreToCome: boolean): Item[] {
  const items: Item[] = []
  const rest = page.map((step) => presentStep(begun.workflow, step))
  while (rest.length > 0) {
    const [step] = rest.splice(nextOf(begun, rest), 1)
    if (step === undefined) break
    // If the current code has not opened the order by then, the app's opening creates it in the initial state.
    const isLate = step.kind === 'opened' && !step.creates
    const to = isLate ? (begun.workflow?.initial ?? step.to) : step.to
    begun.state = stateAfter(begun.state, step.kind, to)
    const at = Number(step.at_ms)
    items.push(...movedBefore(begun, at))
    items.push({ run: begun.run, recorded: { ...step, to }, at, eventKey: step.event_key })
  }
  if (isMoreToCome) return items
  const end = { run: begun.run, recorded: null, at: 0, eventKey: null }
  return [...items, ...movedBefore(begun, Number.POSITIVE_INFINITY), end]
}

/**
 * The index of the decision that came next. Events get their decision ids before they lock the order, so ids do
 * not give the sequence. The next one is the one that starts in the current state. An opening gets its id under
 * the lock, and records the state that it found.
 */
function nextOf({ state, workflow }: Begun, rest: readonly HistoricStep[]): number {
  const creating = rest.findIndex(({ creates }) => creates)
  if (creating >= 0) return creating
  const is = state ?? workflow?.initial ?? null
  const found = rest.findIndex(({ kind, from, to }) =>
    kind === 'opened' ? to === is : to === null || from === null || from === is,
  )
  const step = rest[found]
  if (step === undefined) return 0
  if (step.kind === 'opened' || step.to === null || step.to === is) return found
  // The order leaves a state that an opening found. That opening comes first, unless the order returns to the
  // state before it.
  const opening = rest.findIndex(({ kind, to }) => kind === 'opened' && to === is)
  const comesBack = rest.some(
    ({ kind, from, to }, at) =>
      at < opening && at !== found && kind !== 'opened' && to === is && from !== is,
  )
  return opening < 0 || comesBack ? found : opening
}

function movedBefore(begun: Begun, at: number): Item[] {
  const due = begun.moved.filter((each) => each.at < at)
  if (due.length === 0) return []
  begun.moved = begun.moved.filter((each) => each.at >= at)
  return due.map((each) => ({
    run: begun.run,
    recorded: { decisionId: '', kind: each.recorded, from: null, to: null, evidence: {} },
    at: each.at,
    eventKey: each.key,
  }))
}
