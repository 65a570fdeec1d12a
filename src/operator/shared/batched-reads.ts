/**
 * Lets code that reads one order serve a hundred at once. Concurrent reads with the same text become one statement,
 * which runs that text for each caller's values. So there is no second, plural form of every query to keep in step.
 */
import { setImmediate } from 'node:timers/promises'
import type { Database, Row, Statement } from '../../base/postgres/executor.ts'
import { boundValue } from '../../base/postgres/array-literal.ts'

interface Call extends PromiseWithResolvers<Row[]> {
  readonly statement: Statement
}

/**
 * Its `query` takes only a `select`, in which a parameter is text or has a cast. It works in rounds on one connection,
 * so callers that start together stay together.
 */
export function batchedReads(db: Database): Database {
  const waiting: Call[] = []
  let isWorking = false
  const work = async (): Promise<void> => {
    for (;;) {
      await setImmediate()
      if (waiting.length === 0) break
      const round = Map.groupBy(waiting.splice(0), ({ statement }) => statement.text)
      for (const [text, calls] of round)
        await readAll(db, text, calls).then(
          (results) => calls.forEach((call, at) => call.resolve(results.get(at + 1) ?? [])),
          (error: unknown) => calls.forEach((call) => call.reject(error)),
        )
    }
    isWorking = false
  }
  return {
    schema: db.schema,
    schemaName: db.schemaName,
    transaction: db.transaction.bind(db),
    query<R extends object>(statement: Statement) {
      const call = { statement, ...Promise.withResolvers<Row[]>() }
      waiting.push(call)
      if (!isWorking) void work()
      isWorking = true
      return call.promise as Promise<R[]>
    },
  }
}

/** The rows of each call, by its position from 1. */
async function readAll(
  db: Database,
  text: string,
  calls: readonly Call[],
): Promise<Map<number, Row[]>> {
  const [only, another] = calls
  if (only && !another) return new Map([[1, await db.query(only.statement)]])
  const lists = calls.map(
    ({ statement: { values = [] } }) => boundValue(values.map(boundValue)) as string,
  )
  const statement = {
    text: `select batch.place::integer as batch_place, found.*
      from (select list::text[] as list, place from unnest($1::text[]) with ordinality u(list, place) offset 0) batch,
        lateral (select row_number() over () as batch_row, * from (${text.replaceAll(/\$(\d+)/g, '(batch.list[$1])')}) own) found
      order by batch_place, batch_row`,
    values: [lists],
  }
  // The estimate grows with the calls, and compiling the statement would take longer than running it.
  const rows = await db.transaction((tx) => tx.query(statement), { setup: 'set local jit = off' })
  const results = new Map<number, Row[]>()
  for (const { batch_place: place, batch_row: _, ...row } of rows)
    results.getOrInsert(Number(place), []).push(row)
  return results
}
