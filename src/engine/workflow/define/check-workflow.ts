/**
 * What can be said of a workflow before it meets an event. It only warns: each warning names what is
 * probably a mistake, and what to do about it.
 */
import { suggestion } from '../../../base/core/unknown-options.ts'
import { factsOfBody } from '../events/body-event.ts'
import { checkConfluence, lookText } from '../play/confluence.ts'
import { HistoryRun } from '../play/history-run.ts'
import type { OutboxPort } from '../outbox-port.ts'
import type { PlayRun } from '../play/play.ts'
import { entitles, isBuiltIn, isReachable, type History, type Workflow } from '../workflow.ts'

/** Event types that sources are known to send, by source name; undefined or absent: not known. */
export type SentTypes = ReadonlyMap<string, readonly string[] | undefined>

/**
 * Checks one workflow; its histories are played, in every order where they are short. With the outbox of
 * a configuration, what they send must have a destination there.
 */
export function checkWorkflow(workflow: Workflow, sends: SentTypes, outbox?: OutboxPort): string[] {
  if (isBuiltIn(workflow)) return []
  return [
    ...checkStates(workflow),
    ...checkTypes(workflow, sends),
    ...checkHistories(workflow, outbox),
  ].map((text) => `workflow "${workflow.name}": ${text}`)
}

function checkStates(workflow: Workflow): string[] {
  const found: string[] = []
  // a mirror leads from any state into any other: transitions only describe
  if ([...workflow.handlers.values()].some(({ mirror }) => mirror !== undefined)) return found
  for (const state of workflow.states.keys()) {
    if (state !== workflow.initial && !isReachable(workflow, workflow.initial, state)) {
      found.push(`no transitions lead from "${workflow.initial}" to state "${state}"`)
    }
    const leaves = (workflow.transitions.get(state) ?? []).some((to) => to !== state)
    if (entitles(workflow, state) && !leaves) {
      found.push(
        `state "${state}" entitles but has no outgoing transition, so its access can never be revoked`,
      )
    }
  }
  return found
}

function checkTypes(workflow: Workflow, sends: SentTypes): string[] {
  if (workflow.handlers.size === 0) return ['it handles no events: add .on(…)']
  const known = new Set<string>()
  for (const source of workflow.sources) {
    const types = sends.get(source)
    // a source that may send anything leaves nothing to say
    if (types === undefined) return []
    for (const type of types) known.add(type)
  }
  const unsent = [...workflow.handlers.keys()].filter((type) => !known.has(type))
  return unsent.map((type) => `none of its sources sends "${type}"${suggestion(type, known)}`)
}

function checkHistories(workflow: Workflow, outbox: OutboxPort | undefined): string[] {
  const { histories = [] } = workflow
  if (histories.length === 0) {
    return ['not checked: it has no histories, so event ordering is untested']
  }
  const found: string[] = []
  const made = new Set<string>()
  for (const history of histories) {
    const run = new HistoryRun([workflow], history, outbox)
    const events = Array.from({ length: run.events }, (_, step) => [step])
    const played = run.play(run.opening === null ? events : [[run.opening], ...events])
    for (const { effects } of played.orders.values()) for (const { type } of effects) made.add(type)
    found.push(...failuresOf(played, history), ...idleness(played, history))
  }
  for (const effect of workflow.effects.keys()) {
    if (made.has(effect)) continue
    found.push(`no history produces the declared effect "${effect}"`)
  }
  for (const failure of checkConfluence(workflow, histories, { outbox }).failures) {
    found.push(
      `event order matters: history "${failure.history}" ends differently when its events arrive as ` +
        `${failure.order.join(', then ')}${lookText(failure.looks)}: ${failure.differs.join('; ')}`,
    )
  }
  found.push(...checkLooks(workflow, histories))
  return found
}

/** Mirrors of which no history has an event, and events for which something is gathered that is not said. */
function checkLooks(workflow: Workflow, histories: readonly History[]): string[] {
  const found: string[] = []
  const types = new Set<string>()
  for (const history of histories) {
    for (const { eventId, eventType } of history.events.map((body) => factsOfBody(body))) {
      types.add(eventType)
      if (workflow.handlers.get(eventType)?.gather === undefined) continue
      if (Object.hasOwn(history.gathered ?? {}, eventId)) continue
      found.push(
        `history "${history.name}" has no gather result for ${eventType} ${eventId}: add it to gathered`,
      )
    }
  }
  const mirrors = new Map<unknown, string[]>()
  for (const [type, { mirror }] of workflow.handlers)
    if (mirror !== undefined) mirrors.set(mirror, [...(mirrors.get(mirror) ?? []), type])
  for (const of of mirrors.values()) {
    if (of.some((type) => types.has(type))) continue
    found.push(`no history has an event that its mirror of ${of[0]} handles`)
  }
  return found
}

function failuresOf(played: PlayRun, history: History): string[] {
  return played.events.flatMap(({ event, state, outcome }) =>
    state === 'dead'
      ? [`in history "${history.name}", ${event.eventType} ends dead: ${outcome?.reason}`]
      : [],
  )
}

/** A history of which nothing is handled proves nothing. */
function idleness(played: PlayRun, history: History): string[] {
  if (played.events.some(({ state }) => state !== 'ignored')) return []
  const reason = played.events[0]?.outcome?.reason ?? 'it has no events'
  return [`nothing in history "${history.name}" concerns it: ${reason}`]
}
