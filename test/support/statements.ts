/** Counts the statements of a pool, for tests of what a call costs. */
import type pg from 'pg'
import { onTestFinished } from 'vitest'

/** Returns a function that runs some work, and gives its result and the number of statements that it ran. */
export function statementCounter(pool: pg.Pool) {
  let statements = 0
  const count = () => void statements++
  const connections = new Set<pg.Connection>()
  const watch = ({ connection }: pg.Client) => {
    if (!connections.has(connection)) connections.add(connection.on('commandComplete', count))
  }
  pool.on('acquire', watch as never)
  onTestFinished(() => {
    pool.off('acquire', watch)
    for (const connection of connections) connection.off('commandComplete', count)
  })
  return async <T>(work: () => Promise<T>) => {
    const before = statements
    const result = await work()
    return { result, statements: statements - before }
  }
}
