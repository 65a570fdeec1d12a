/** The log of `createInline`. Each failed event gets a line, and a mistake in the setup gets one an hour. */
import { unknownSource } from '../../engine/inbox/rejections.ts'
import { SetupLog, writeToConsole } from '../../engine/inbox/setup-log.ts'
import { HookledgerError } from '../../base/core/errors.ts'
import { describeDatabaseError } from '../../base/postgres/sqlstate.ts'
import { consoleLog } from '../../base/telemetry/console-log.ts'
import { framesOf } from '../../base/telemetry/log.ts'
import type { InlineOptions } from './options.ts'

/** Receives what the response leaves out. */
export interface Reporter {
  refuse<R extends { readonly status: number }>(
    source: string,
    reason: string,
    refusal: R,
    detail?: string,
  ): R
  fail(error: unknown, source: string, eventId?: string): void
  ignoreTestEvent(source: string): void
}

const ofDatabase = new WeakSet<object>()

/** Marks an error from before the event's id was inserted. A handler's own call can fail with the same code. */
export function beforeClaim(error: unknown): unknown {
  ofDatabase.add(Object(error) as object)
  return error
}

export function reporterOf({ log, sources }: InlineOptions): Reporter {
  const setupLog = new SetupLog((line) => {
    const { level, message, ...fields } = line
    if (!log) writeToConsole(line)
    else log[level](level === 'error' ? { ...fields, err: new Error(message) } : fields, message)
  })
  const toConsole = consoleLog()
  return {
    fail(error, source, eventId) {
      if (ofDatabase.has(error as object)) return setupLog.databaseFailed(source, error)
      const fields = { source, ...(eventId && { event_id: eventId }) }
      const message = 'a webhook failed, and its sender must retry it'
      if (log) log.error({ ...fields, err: error }, message)
      else
        toConsole.error(fields, `${message} (${Object.values(fields).join(' ')}): ${textOf(error)}`)
    },
    refuse(source, reason, refusal, detail) {
      const known = Object.hasOwn(sources, source) ? source : unknownSource
      setupLog.refused(known, reason, refusal.status, detail, sources[known]?.provider)
      log?.info({ source, reason: detail ?? reason }, 'refused a request')
      return refusal
    },
    ignoreTestEvent: (source) => setupLog.otherEnvironment(source, 'test'),
  }
}

/** Nothing stores this error, so the line has its message. Its other properties may quote a row or a request. */
function textOf(error: unknown): string {
  const message = error instanceof HookledgerError ? error.message : describeDatabaseError(error)
  return [message, ...framesOf(error).slice(0, 4)].join(' · ')
}
