/** Evaluates the conditions of many background jobs in one round trip. */
import type { Database } from './executor.ts'
import { keyedPlans } from './keyed-plans.ts'

/** Returns those of the boolean SQL expressions that are not false. */
export async function dueConditions(db: Database, conditions: readonly string[]): Promise<Set<string>> {
  const distinct = [...new Set(conditions)]
  const columns = distinct.map((condition, index) => `(${condition}) as due_${index}`)
  const [row] = await db.query({ text: `${keyedPlans}; select ${columns.join(', ')}` })
  return new Set(distinct.filter((_, index) => row?.[`due_${index}`] !== false))
}
