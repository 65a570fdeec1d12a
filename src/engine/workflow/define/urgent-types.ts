/** Which types of events go before a backlog of others, so that a burst from another sender delays no payment. */
import { isBuiltIn } from '../workflow.ts'
import type { Candidates, Registry } from './registry.ts'

/** Whether a source's events of this type are urgent. */
export type IsUrgent = (source: string | null, type: string) => boolean

const known = new WeakMap<Registry, IsUrgent | undefined>()

/**
 * The types that `orders` reads are urgent, and so is every type that must keep its order of arrival with one of them.
 * Undefined without `orders`, or if nothing reads any other type: arrival order is then enough, and costs less.
 */
export function urgentTypes(registry: Registry): IsUrgent | undefined {
  if (!known.has(registry)) known.set(registry, findUrgentTypes(registry))
  return known.get(registry)
}

/** The urgent types that must keep their order of arrival. */
export function orderedUrgentTypes(registry: Registry): string[] {
  const isUrgent = urgentTypes(registry)
  return [...registry.types].flatMap(([source, types]) =>
    [...types].filter((type) => {
      const readers = registry.candidates(source, type)
      return readers !== null && isUrgent?.(source, type) && sequencesOf(readers).length > 0
    }),
  )
}

function findUrgentTypes(registry: Registry): IsUrgent | undefined {
  const all = [...registry.types].flatMap(([source, types]) =>
    [...types].flatMap((type) => registry.candidates(source, type) ?? []),
  )
  const urgent = new Set(all.filter(isReadByOrders))
  // The loop also visits the types that it adds.
  for (const each of urgent)
    for (const other of all)
      if (sequencesOf(other).some((sequence) => sequencesOf(each).includes(sequence)))
        urgent.add(other)
  if (urgent.size === 0 || urgent.size === all.length) return undefined
  return (source, type) => {
    const readers = registry.candidates(source ?? '', type)
    // The internal types of `orders` are not in `registry.types`.
    return readers !== null && (urgent.has(readers) || isReadByOrders(readers))
  }
}

function isReadByOrders({ workflows }: Candidates): boolean {
  return workflows.some(({ workflow }) => workflow.builtIn?.feature === 'orders')
}

/**
 * The sequences in which a type's events must keep their order: that of each of the app's workflows, and one for
 * all handlers with `oneAtATime`, because any two of them can have the same key.
 */
export function sequencesOf({ workflows, plain }: Candidates): unknown[] {
  const own = workflows.map(({ workflow }) => workflow).filter((each) => !isBuiltIn(each))
  return plain?.oneAtATime === undefined ? own : [...own, 'oneAtATime']
}
