/** Finds the event types that no event can have, so that their handlers would never run. */
import { nearest } from '../../../base/core/nearest.ts'
import { printable } from '../../../base/telemetry/printable.ts'
import type { PlainHandler } from '../../../engine/workflow/define/registry.ts'
import type { Source } from './provider.ts'

/** Why a source can never send this type, with the right spelling. Hookledger's own types have a form of their own. */
export function whyNeverSent(
  name: string,
  source: Source | undefined,
  type: string,
): string | undefined {
  const isJudged = typeof type === 'string' && !/^hookledger\.[a-z_.]+$/.test(type)
  const why = isJudged ? (source?.misspelled?.(type) ?? nearMiss(source, type)) : undefined
  return why && printable(`${name} never sends "${type}": ${why}`)
}

/** The same, but only for a pattern or a near miss of a known type. Any other may be new, so it stops no start. */
export function whyRefused(
  name: string,
  source: Source | undefined,
  type: string,
): string | undefined {
  const why = whyNeverSent(name, source, type)
  return why && (type.includes('*') || nearMiss(source, type)) ? why : undefined
}

/** One warning for each type that has the wrong form, and is not refused. */
export function unreachableHandlers(
  handlers: readonly PlainHandler[],
  sources: ReadonlyMap<string, { readonly source: Source }>,
): string[] {
  return handlers.flatMap(({ source: name, types }) =>
    types.flatMap((type) => {
      const source = sources.get(name)?.source
      const why = whyNeverSent(name, source, type)
      return why && !whyRefused(name, source, type) ? `a handler can never run, because ${why}` : []
    }),
  )
}

/** Names the known type that is at most two edits away. One that differs by a prefix, as `unpaid` does, is no typo. */
function nearMiss(source: Source | undefined, type: string): string | undefined {
  const known = source ? knownTypes(source) : []
  // Stripe's thin events have the usual types after a version.
  const [, version = '', rest = ''] = /^(v1\.)?(.*)$/s.exec(type) ?? []
  const stem = (each: string): string => each.replace(/(?<![a-z])(?:un|re|de)/gi, '')
  if (known.some((each) => stem(each) === stem(rest))) return undefined
  const letters = (each: string): string => each.toLowerCase().replace(/[^a-z0-9]/g, '')
  const meant = known.find((each) => letters(each) === letters(rest)) ?? nearest(rest, known, 2)
  return meant === null ? undefined : `write "${version}${meant}"`
}

/** Without a whole list, these are the types that billing and `orders` read. */
function knownTypes({ sends, payments, billing }: Source): readonly string[] {
  const groups = billing ? [...billing.sales, billing.subscriptions] : []
  return sends ?? [...groups, ...(payments ? [payments] : [])].flatMap(({ types }) => types)
}
