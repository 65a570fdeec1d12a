/**
 * Finds the settings that would lose money or serve a sale twice. Each message has its fix. They stop a start, but
 * not an import or a command that only reads, so that `doctor` can list all of them before a deploy.
 */
import { minuteMs } from '../../base/core/durations.ts'
import type { Environment } from '../../base/core/environment.ts'
import { printable } from '../../base/telemetry/printable.ts'
import type { Workflow } from '../../engine/workflow/workflow.ts'
import type { Source } from '../../providers/shared/source/provider.ts'
import { whyRefused } from '../../providers/shared/source/unreachable-handlers.ts'
import type { HookledgerOptions } from './options.ts'

type Options = Pick<
  HookledgerOptions,
  'sources' | 'handlers' | 'workflows' | 'destinations' | 'orders' | 'billing' | 'shadow'
>

/** `createdMs` is when the app made these options. */
export function unsafeSettings(
  options: Options,
  environment: Environment,
  createdMs: number = Date.now(),
): string[] {
  const { sources, handlers = [], workflows = [], destinations = {}, orders } = options
  const found = [
    ...Object.entries(sources).flatMap(([name, source]) =>
      ofSource(source, environment, orders !== undefined).map((why) => `source "${name}" ${why}`),
    ),
    ...handlers.flatMap(({ source, types }) =>
      types.flatMap((type) => {
        const why = whyRefused(source, sources[source], type)
        return why === undefined ? [] : `a handler can never run, because ${why}`
      }),
    ),
    ...workflows.flatMap((workflow) => ofWorkflow(workflow, sources)),
    ...Object.entries(destinations).flatMap(([name, { assumesIdempotency }]) =>
      assumesIdempotency === true
        ? `destination "${name}" does not state whether its service ignores a repeated idempotency key, so a retry could repeat a call: add contract: { idempotency: 'key' } if it does, or contract: { idempotency: 'none' }`
        : [],
    ),
    ...movingTime(options, createdMs),
    ...creditsInShadow(options),
  ]
  return [...new Set(found.map(printable))]
}

function ofSource(source: Source, environment: Environment, hasOrders: boolean): string[] {
  return [
    environment === 'live' &&
      source?.hasEmptyKey &&
      'has an empty apiKey, so a lost webhook would not be recovered: set its environment variable, or remove apiKey if this source only receives',
    source?.unsafe?.({ hasOrders }),
  ].filter((why) => typeof why === 'string')
}

function ofWorkflow(workflow: Workflow, sources: Options['sources']): string[] {
  const found: string[] = []
  for (const type of workflow.handlers.keys()) {
    const reasons = workflow.sources.map((name) => whyRefused(name, sources[name], type))
    if (reasons.length > 0 && !reasons.includes(undefined))
      found.push(`workflow "${workflow.name}" would miss its events, because ${reasons[0]}`)
  }
  // A mirror records no payment.
  const takesPayments = [...workflow.handlers.values()].some(({ mirror }) => mirror === undefined)
  if (workflow.opens === 'event' && takesPayments && workflow.accepts === undefined)
    found.push(
      `workflow "${workflow.name}" would fulfill an order for any amount: add an accepts function that checks the price, or accepts: () => true if any amount is right`,
    )
  return found
}

/** The manual has users move this time, so only one that looks like `new Date()` is refused. */
function movingTime({ orders }: Options, createdMs: number): string[] {
  const time = orders?.creates && orders.createsFrom
  if (!time || time.getMilliseconds() === 0 || Math.abs(time.getTime() - createdMs) > minuteMs)
    return []
  return [
    `orders.createsFrom is the present time, so each restart would drop the sales before it: write the fixed time from which this code fulfills sales, such as new Date('${time.toISOString().slice(0, 19)}Z')`,
  ]
}

function creditsInShadow({ billing, shadow = [] }: Options): string[] {
  const products = Object.values(billing?.products ?? {})
  if (products.every(({ credits }) => credits === undefined)) return []
  const names = shadow.filter((name) => /^billing-.+-(?:sale|subscription)$/.test(name))
  if (names.length === 0) return []
  return [
    `a sale that shadow mode records never gets its credits: remove "${names.join('" and "')}" from shadow, and move the balances in with "hookledger billing import --rows"`,
  ]
}
