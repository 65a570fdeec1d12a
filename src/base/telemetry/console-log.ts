/**
 * The log of an app without the option `log`: warnings and errors go to the console, which every host collects. An
 * erasure cannot reach it, so it has no subjects or addresses, and no stored error that a command can show instead.
 */
import { minuteMs } from '../core/durations.ts'
import type { Signals } from '../core/signals.ts'
import { isWorkerd } from '../runtime/workerd.ts'
import { listen } from './listen.ts'
import type { LogTarget } from './log-target.ts'
import { levelOf, lockConflict, logListeners } from './log.ts'
import { printable } from './printable.ts'

/** Returns the function that stops it. */
export function logToConsole(signals: Signals): () => void {
  const log = consoleLog()
  const whole = logListeners(log)
  return listen(signals, {
    ...whole,
    'inbox.event.decided': (decided) => {
      const level = levelOf(decided)
      if (level === 'info') return
      const { eventType: type, eventId, orderId, outcome, findings } = decided
      const order = orderId === null ? '' : ` order ${orderId}`
      const problems = findings.length === 0 ? '' : ` · problem ${findings.join(', ')}`
      log[level](
        { type, outcome, kind: findings.join() },
        `${type} ${eventId}:${order} ${outcome}${problems}; try: hookledger explain ${eventId}`,
      )
    },
    'inbox.events.retried': ({ events }) =>
      whole['inbox.events.retried']?.({ events, error: 'see hookledger status' }),
    'outbox.operation.ended': (end) => {
      if (end.outcome !== 'dead') return
      const reason = `try: hookledger outbox show ${end.operationId}`
      whole['outbox.operation.ended']?.({ ...end, reason })
    },
    // The rest of these also happen on a good day.
    'gather.request.failed': (failed) => {
      if (failed.errorCode !== 'postponed') whole['gather.request.failed']?.(failed)
    },
    'worker.loop.failed': (failed) => {
      if (!lockConflict.test(failed.message)) whole['worker.loop.failed']?.(failed)
    },
    'reconcile.run.ended': (run) => {
      if (!run.isOutOfTime) whole['reconcile.run.ended']?.(run)
      // Each recovered event opens and closes a problem of its own.
      const count = run.opened - run.injected
      if (count > 0)
        log.warn(
          { source: run.source, count },
          `reconciliation of ${run.source} found problems; try: hookledger problems list`,
        )
    },
    'config.warned': (warning) => {
      if (!warning.isAdvice) whole['config.warned']?.(warning)
    },
  })
}

/** Lines are alike if they have the same fields, with the same values in these. */
const sortingFields = new Set(['type', 'outcome', 'kind', 'source', 'destination', 'loop', 'hook'])
const mostAlike = 5
const address = /[^\s@"'<(]{1,64}@[\w.-]{1,255}\.[a-z]{2,}/gi

interface Minute {
  startMs: number
  readonly counts: Map<string, number>
}

/** On Workers each request has its own instance, so the instances share their counts. */
const minuteOfIsolate: Minute = { startMs: 0, counts: new Map() }

/**
 * Of the lines that are alike, it prints five a minute, and then the 10th, 100th and so on with their count. That
 * needs no timer, which a serverless host would not run.
 */
export function consoleLog(): LogTarget {
  const minute: Minute = isWorkerd() ? minuteOfIsolate : { startMs: 0, counts: new Map() }
  const write = (level: 'warn' | 'error', fields: object, message: string): void => {
    if (Math.abs(Date.now() - minute.startMs) >= minuteMs) {
      minute.startMs = Date.now()
      minute.counts.clear()
    }
    const parts = Object.entries(fields).map((field) =>
      sortingFields.has(field[0]) ? field : field[0],
    )
    // A line without fields is known by its first words.
    const key = JSON.stringify([level, parts.length > 0 ? parts : message.slice(0, 28)])
    const count = (minute.counts.get(key) ?? 0) + 1
    minute.counts.set(key, count)
    if (count > mostAlike && !/^10+$/.test(String(count))) return
    const summary =
      count < mostAlike ? '' : ` (${count} similar lines in a minute; further ones are left out)`
    console[level](`hookledger: ${printable(message.replace(address, '[address]'))}${summary}`)
  }
  return {
    debug() {},
    info() {},
    warn: (fields, message) => write('warn', fields, message),
    error: (fields, message) => write('error', fields, message),
  }
}
