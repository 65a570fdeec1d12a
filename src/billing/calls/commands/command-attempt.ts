/**
 * An attempt at a change, cancellation or resumption. It fetches, tests the postcondition, applies the
 * queue's rules, reads the table and sends one missing request, until none is missing.
 */
import type { Command, Loss, Plan, Preparation } from '../../rules/actions.ts'
import type { Ending, Refusal } from '../../rules/action-endings.ts'
import { isSameItems, itemsOf, nextItemsOf, withPlan } from '../../rules/commands/items.ts'
import { lossesAsFields, scheduleLoss } from '../../rules/commands/losses.ts'
import type { CallOutcome, LookupOutcome } from '../../../engine/outbox/destination.ts'
import { finding } from '../../rules/finding-kinds.ts'
import { afterFailure, failureOf, flagOperation, inFlightMs, notShown } from '../action-attempt.ts'
import { openFinding, refused, type Attempt, type Attempts } from '../action-attempt.ts'
import { nextForecast, settleLosses, unlessRefused } from './command-losses.ts'
import {
  commandsOf,
  isCollection,
  obsoleteBy,
  requestOf,
  type StoredRequest,
} from './command-queue.ts'
import { readCommand } from './command-reading.ts'
import { scheduleMark } from './command-schedule.ts'
import type { Forecast, Reading, SubscriptionRequest } from './command-types.ts'
import { queueRefetch } from '../refetch.ts'
import { awaitUsage } from '../usage-sending.ts'

/** The `status` of an unfinished call's outcome records how far it got. */
const accepted = 200
const resumedFirst = 206

/** The attempts of `billing:SOURCE:subscriptions`. */
export const commandAttempts: Attempts<StoredRequest> = {
  call: (attempt, stored) => new CommandAttempt(attempt, requestOf(stored)).call(),
  lookup: (attempt, stored) => new CommandAttempt(attempt, requestOf(stored)).lookup(),
}

class CommandAttempt {
  readonly #attempt: Attempt
  readonly #request: SubscriptionRequest
  /** A provider replays a key's failure, so a call that is known to have had no effect gets a new one. */
  readonly #key: string
  #isAccepted: boolean
  /** Whether the cancellation was withdrawn ahead of the change, and must return if that is refused. */
  #isResumed: boolean
  /** The side requests of this attempt, each with the provider's refusal or null. */
  readonly #tried = new Map<Preparation | 'resume', unknown>()
  readonly #skipped = new Set<Preparation>()
  /** From before the latest request that may have been sent. */
  #forecast: Forecast | undefined

  constructor(attempt: Attempt, request: SubscriptionRequest) {
    const { key, absences, statuses } = attempt
    const { command, wasEnding } = request
    this.#attempt = attempt
    this.#request = request
    this.#key = absences === 0 ? key : `${key}:${absences + 1}`
    this.#isAccepted = statuses.includes(accepted)
    this.#forecast = statuses.length > 0 ? request.forecast : undefined
    const resumesFirst =
      command.kind === 'change' &&
      command.resume === true &&
      (command.when === 'period_end' || attempt.actions.resumes === 'before')
    this.#isResumed =
      statuses.includes(resumedFirst) ||
      (resumesFirst && wasEnding === true && statuses.includes(0))
  }

  async call(): Promise<CallOutcome> {
    const { refusal, forecast } = this.#request
    if (refusal !== undefined) return refused(refusal, forecast?.losses)
    let outcome: CallOutcome | undefined
    try {
      while (outcome === undefined) outcome = await this.#advance(await this.#read())
      if (outcome.kind === 'sent' && outcome.receipt['status'] === 'refused') {
        const lost = lossesAsFields(await this.#scheduleAgain())
        outcome = { ...outcome, receipt: { ...outcome.receipt, ...lost } }
        if (this.#isResumed) await this.#cancelAgain()
      }
    } catch (cause) {
      outcome = { kind: 'retry', ...failureOf(this.#attempt.calls, cause) }
    }
    if (outcome.kind === 'sent') return outcome
    if (this.#isAccepted) return { ...outcome, kind: 'uncertain', status: accepted }
    return this.#isResumed ? { ...outcome, status: resumedFirst } : outcome
  }

  async lookup(): Promise<LookupOutcome> {
    const attempt = this.#attempt
    const { actions, api, sinceCallMs } = attempt
    if (this.#request.refusal !== undefined) return { kind: 'absent' }
    let reading = await this.#read()
    const call = { key: this.#key, since: new Date(Date.now() - sinceCallMs) }
    const isProven =
      !reading.held &&
      !this.#isAccepted &&
      (await actions.wasAccepted?.(api, reading.current, call))
    if (isProven === true) {
      this.#isAccepted = true
      reading = await this.#read()
    }
    const { held, preparations, resumes } = reading
    // What is left is safe to repeat, so the next call does it at once.
    if (held && (preparations.length > 0 || resumes !== undefined)) return { kind: 'absent' }
    if (held) return { kind: 'present', receipt: await this.#ending(reading, held) }
    if (this.#isAccepted) {
      if (isProven === true || sinceCallMs >= inFlightMs || this.#hasMoved(reading))
        return { kind: 'present', receipt: await this.#differs(reading) }
      return { kind: 'no_answer', error: notYetShown }
    }
    if (actions.wasAccepted !== undefined || !this.#wasBilled(reading))
      return notShown(attempt, true)
    return notShown(
      attempt,
      false,
      'an invoice has appeared, but the provider does not show the change',
    )
  }

  async #read(): Promise<Reading> {
    const { command, from, follows = [] } = this.#request
    const plans = [from, ...follows, ...(command.kind === 'change' ? [command.to] : [])]
    return readCommand(this.#attempt, this.#request, await this.#fetch(plans), this.#isAccepted)
  }

  /** The subscription, with the first of these that it has as its plan. */
  async #fetch(plans: readonly Plan[] = []): Promise<Reading['current']> {
    const { actions, api } = this.#attempt
    const prices = plans.map(({ price }) => price)
    return withPlan(await actions.subscription(api, this.#request.subscription), prices)
  }

  /** Sends at most one request. Undefined asks for the next fetch. */
  async #advance(reading: Reading): Promise<CallOutcome | undefined> {
    const { held, resumes } = reading
    const step = reading.preparations.find((each) => !this.#skipped.has(each))
    const isComplete = held !== undefined && step === undefined && resumes === undefined
    if (!this.#isAccepted) {
      const refusal = isComplete ? undefined : await this.#refusal(reading)
      if (refusal !== undefined) return refused(refusal, reading.losses)
      await this.#reportRenewal(reading)
    } else if (held === undefined)
      return this.#hasMoved(reading)
        ? { kind: 'sent', receipt: await this.#differs(reading) }
        : { kind: 'uncertain', error: notYetShown }
    if (isComplete) return { kind: 'sent', receipt: await this.#ending(reading, held) }
    // Collecting a draft closes its period for usage, as an end now does.
    const closing: Command | undefined = isCollection(step)
      ? { kind: 'cancel', when: 'now' }
      : held
        ? undefined
        : reading.command
    const error = closing && (await awaitUsage(this.#attempt, closing))
    if (error !== undefined) return { kind: 'retry', error }
    this.#forecast = nextForecast(this.#forecast, reading)
    if (step !== undefined) return this.#sendBeside(reading, step)
    if (held !== undefined || resumes === 'before') return this.#sendBeside(reading, 'resume')
    return this.#send(reading)
  }

  async #refusal(reading: Reading): Promise<Refusal | undefined> {
    const { parts, actions, order, operation, ageMs } = this.#attempt
    const { current, command, held, price, resumes } = reading
    // The items are the target's, so an earlier call may have charged for them.
    if (held !== undefined && command.kind === 'change' && this.#hasMoved(reading)) return undefined
    if (held?.status === 'needs_payment') return undefined
    const db = parts.database()
    const open = await commandsOf(db.schema, db, order)
    const later = open.slice(open.findIndex((each) => each.operation === operation) + 1)
    const code = obsoleteBy(this.#request, reading, { later, ageMs })
    if (code !== undefined) return { code }
    if (reading.refusal !== undefined || price === undefined) return reading.refusal
    const shown = resumes === 'before' ? { ...current, ends: 'never' as const } : current
    const detail = actions.cannotUpdate(shown, command, false, price)
    return detail === undefined ? undefined : { code: 'provider', detail }
  }

  async #send({ current, command }: Reading): Promise<CallOutcome | undefined> {
    const { actions, api } = this.#attempt
    try {
      await actions.update(api, current, command, this.#key)
    } catch (cause) {
      return afterFailure(this.#attempt, cause)
    }
    this.#isAccepted = true
    // An end can make a final invoice, which is collected in its turn.
    this.#tried.delete('collect')
    return undefined
  }

  /** A refusal counts only if the next fetch still needs the step: an invoice that was just paid cannot be voided. */
  async #sendBeside(
    reading: Reading,
    step: Preparation | 'resume',
  ): Promise<CallOutcome | undefined> {
    const { actions, api } = this.#attempt
    const { current, held } = reading
    if (this.#tried.has(step)) return this.#afterFailedStep(reading, step, this.#tried.get(step))
    this.#tried.set(step, null)
    this.#isResumed ||= step === 'resume' && held === undefined
    try {
      if (step === 'resume') await this.#update(current, { kind: 'resume' })
      else await actions.prepare?.(api, current, step)
    } catch (cause) {
      if (actions.failureOf(cause) !== 'refused') throw cause
      this.#tried.set(step, cause)
    }
    return undefined
  }

  async #afterFailedStep(
    reading: Reading,
    step: Preparation | 'resume',
    cause: unknown,
  ): Promise<CallOutcome | undefined> {
    const attempt = this.#attempt
    const { calls, source, operation } = attempt
    // A bill that cannot be charged must not hold up the cancellation. The comparison reports its usage.
    if (isCollection(step) && (cause === null || calls.failureOf(cause).kind !== 'refused')) {
      this.#skipped.add(step)
      return undefined
    }
    if (cause === null) return { kind: 'retry', error: notYetShown }
    const { kind, text, errorCode = 'unknown' } = calls.failureOf(cause)
    const isKey = kind === 'refused'
    if (isKey)
      await openFinding(
        attempt,
        finding('key_refused', `operation:${operation}`, {
          source,
          step,
          cause_code: errorCode,
          cause_detail: text,
        }),
      )
    if (reading.command.kind === 'cancel' && step !== 'resume') {
      if (!isKey) await this.#reportDifference({ cause_code: step, cause_detail: text })
      this.#skipped.add(step)
      return undefined
    }
    if (reading.held?.status === 'needs_payment' && step === 'dropChange')
      return { kind: 'sent', receipt: await this.#ending(reading, reading.held) }
    if (this.#isAccepted || (reading.held !== undefined && this.#hasMoved(reading)))
      return { kind: 'sent', receipt: await this.#differs(reading) }
    return refused({ code: 'provider', detail: text })
  }

  /** Restores the schedule that a refused change has withdrawn, or returns its loss. */
  async #scheduleAgain(): Promise<Loss[]> {
    const { actions } = this.#attempt
    const { schedule, periodEnd } = this.#forecast?.stakes ?? {}
    const [to, another] = schedule?.items ?? []
    if (!schedule || !to || actions.keepsSchedule || this.#request.command.kind !== 'change')
      return []
    const current = await this.#fetch()
    const isObsolete =
      current.periodEnd !== periodEnd || current.ends !== 'never' || this.#hasMoved({ current })
    if (isObsolete || current.scheduled !== undefined) return []
    const change = {
      kind: 'change',
      when: 'period_end',
      to,
      items: another && schedule.items,
    } as const
    if (actions.cannotUpdate(current, change, false) === undefined)
      await unlessRefused(this.#attempt, this.#update(current, change))
    if (isSameItems(nextItemsOf(await this.#fetch()), schedule.items)) return []
    await this.#reportDifference(lossesAsFields([scheduleLoss(schedule)]))
    return [scheduleLoss(schedule)]
  }

  async #cancelAgain(): Promise<void> {
    const current = await this.#fetch([this.#request.from])
    if (current.ends === 'never')
      await this.#update(current, { kind: 'cancel', when: 'period_end' })
  }

  /** Its key differs from the command's own, whose acceptance it must not prove. */
  #update(current: Reading['current'], command: Command): Promise<unknown> {
    const { actions, api, statuses } = this.#attempt
    return actions.update(api, current, command, `${this.#key}:${command.kind}:${statuses.length}`)
  }

  #hasMoved({ current }: Pick<Reading, 'current'>): boolean {
    const { command, from, fromItems = [from], follows = [] } = this.#request
    const starts = [fromItems, ...follows.map((each) => each.items ?? [each])]
    const isAtStart = starts.some((items) => isSameItems(itemsOf(current), items))
    return current.ends === 'ended' || (command.kind === 'change' && !isAtStart)
  }

  #wasBilled({ current, command, bills = [] }: Reading): boolean {
    const { latestSale, bills: known } = this.#request
    if (command.kind !== 'change' || command.when !== 'now') return false
    return known
      ? bills.some(({ id }) => !known.includes(id))
      : current.latestSale?.id !== latestSale
  }

  async #ending(reading: Reading, result: Ending): Promise<Ending> {
    const { current, command, fate } = reading
    const losses =
      this.#forecast &&
      (await settleLosses(this.#attempt, this.#request, this.#forecast, reading, result))
    const held = { ...result, ...lossesAsFields(losses) }
    // No event follows if the provider had ended it already, but its paused order may still give access.
    if (command.kind === 'cancel' && current.ends === 'ended' && !this.#isAccepted)
      await queueRefetch(this.#attempt, current.id)
    if (command.kind !== 'change' || held.status === 'refused') return held
    if (command.when === 'period_end') await queueRefetch(this.#attempt, current.id)
    const { ends, periodEnd, endsAt = ends === 'period_end' ? periodEnd : undefined } = current
    // An earlier invoice may be from before billing was installed, and must not be fulfilled again.
    const isBilled = held.status === 'done' && current.latestSale?.id !== this.#request.latestSale
    const isOwn = fate === 'own' || (command.when === 'period_end' && this.#isAccepted)
    const scheduled = isOwn ? scheduleMark(current) : ''
    const ending = {
      ...held,
      scheduled,
      ...this.#request.unbilled,
      ...(isBilled && current.latestSale),
    }
    return endsAt === undefined ? ending : { ...ending, endsAt }
  }

  /** The provider accepted the call, so it is done, with whatever the provider made of it. */
  async #differs(reading: Reading): Promise<Ending> {
    const { command, current } = reading
    const isLater = command.kind === 'change' && command.when === 'period_end'
    const { price, quantity } = (isLater ? current.scheduled : undefined) ?? current.plan
    const applied = { appliedPrice: price, appliedQuantity: quantity }
    await this.#reportDifference({
      ...(command.kind === 'change' && command.to),
      ...applied,
      ends: current.ends,
    })
    return this.#ending(reading, { status: 'done', ...applied })
  }

  #reportDifference(figures: Readonly<Record<string, string | number>>): Promise<void> {
    const action = this.#request.command.kind
    return flagOperation(this.#attempt, 'action_differs', { action, ...figures })
  }

  /** The buyer canceled in time and was billed again. Whether to refund that is the seller's decision. */
  async #reportRenewal({ current: { periodEnd = '', plan } }: Reading): Promise<void> {
    const { command, periodEnd: due, from } = this.#request
    if (command.kind !== 'cancel' || due === undefined || periodEnd <= due) return
    // A new price can start a new period without a renewal.
    if (plan.price === from.price) await flagOperation(this.#attempt, 'late_cancellation', { due })
  }
}

const notYetShown = 'the provider accepted the call, but does not show it'
