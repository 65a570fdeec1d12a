/** What a failure of a world needs to be understood without playing it again, because a race may not repeat. */
import { orderOfLife } from './subscription-judging.ts'

/** The seed, the work's shape, and the provider's and the ledger's history of the first orders that are wrong or unfinished. */
export async function explainFailure(proof, { name, world, how }, lines): Promise<string> {
  const said = `${lines.join(' ')} `
  const isNamed = (order) =>
    said
      .split(order)
      .slice(1)
      .some((rest) => !/^\d/.test(rest))
  const unfinished = await proof.pool
    .query(
      `select event_id from inbox_events where event_key in (select event_key from inbox_ready
      union select event_key from inbox_delayed union select event_key from inbox_gathers where waiting)`,
    )
    .then(
      ({ rows }) => rows.map((row) => row.event_id),
      () => [],
    )
  const named = world.lives.filter(
    (life) =>
      isNamed(orderOfLife(life)) || world.told.get(life).some(({ id }) => unfinished.includes(id)),
  )
  const text = [
    `World ${name} failed. HOOKLEDGER_SEED=${name.split('.')[0]} plays it again, with ${JSON.stringify(how)}.`,
    ...lines.slice(0, 20),
  ]
  for (const life of named.slice(0, 3)) {
    const order = orderOfLife(life)
    text.push(`${order} at the provider`)
    for (const { tick, step, event } of world.acts.filter((act) => act.life === life))
      text.push(
        `  tick ${tick}: ${step ? JSON.stringify(step.object) : `delivered ${event.type} ${event.id}`}`,
      )
    text.push(`${order} in the ledger`)
    for (const table of ['ledger_decisions', 'evidence', 'fetches', 'inbox_gathers', 'findings']) {
      const read = `select to_jsonb(t) - 'body' as row from ${table} t where order_id = $1`
      const { rows } = await proof.pool
        .query(read, [order])
        .catch((error) => ({ rows: [{ row: error.message }] }))
      text.push(...rows.map(({ row }) => `  ${JSON.stringify({ [table]: row })}`))
    }
  }
  return `${text.join('\n')}\n`
}
