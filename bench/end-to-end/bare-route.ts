/**
 * The least code that writes a handler's rows, crash markers and two commits. It shows how fast this design
 * can be on a machine, so it has no savepoints, retries, deadlines or checks, and prepares all SQL once.
 */
import { createHmac, hash, randomUUID } from 'node:crypto'
import type { RequestHandler } from 'express'
import type pg from 'pg'
import { intakeStatement, type IncomingDelivery } from '../../src/inbox/intake-statement.ts'
import { NamespaceRegistry } from '../../src/inbox/source.ts'
import { createDatabase } from '../../src/postgres/connection/pool.ts'
import { configOf } from '../../src/postgres/connection/run-statement.ts'
import { migrateInbox } from '../contestants/inbox.ts'
import { benchSecret } from '../license.ts'

type Work = (
  db: { query(text: string, values: unknown[]): Promise<unknown> },
  invoice: string,
) => Promise<void>

/** Runs `turn` in at most `limit` loops, each until it returns false. The result starts one more loop. */
function loops(limit: number, turn: () => Promise<boolean>): () => Promise<void> {
  let running = 0
  return async () => {
    if (running === limit) return
    for (running++; await turn(););
    running--
  }
}

async function runBatch(pool: pg.Pool, schema: string, work: Work): Promise<boolean> {
  const [client, id] = [await pool.connect(), randomUUID()]
  const db = {
    query: (text: string, values: unknown[]) =>
      client.query({ name: text.slice(0, 12), text, values }),
  }
  const results = (await client.query(`begin; set local synchronous_commit = off;
    insert into ${schema}.inbox_batches (batch_id, event_keys, alone, worker) select '${id}', array_agg(event_key), false, 'bare'
    from (select event_key from ${schema}.inbox_ready order by 1 limit 48 for update skip locked) r having count(*) > 0;
    commit; begin; select event_key, body from ${schema}.open_batch('${id}')`)) as unknown as pg.QueryResult<{
    event_key: string
    body: string
  }>[]
  const [marked, rows] = [results[2]?.rowCount === 1, results.at(-1)?.rows ?? []]
  for (const { body } of rows)
    await work(db, JSON.parse(Buffer.from(body, 'hex').toString()).data.object.id)
  await db.query(
    `with taken as (delete from ${schema}.inbox_ready where event_key = any ($1::bigint[]) returning event_key)
    insert into ${schema}.ledger_decisions (event_key, kind, final, reason, attempts, actor)
    select event_key, 'handled', true, 'handled invoice.paid', 1, 'bare' from taken`,
    [rows.map((row) => row.event_key)],
  )
  await client.query('commit')
  client.release()
  return marked
}

export async function bareRoute(
  pool: pg.Pool,
  schema: string,
  work: Work,
): Promise<RequestHandler[]> {
  await migrateInbox({ pool, schema }, { workflows: [] })
  const namespace = { provider: 'stripe', account: '', environment: 'test' } as const
  await new NamespaceRegistry(createDatabase(pool, schema)).ensure([namespace])
  const waiting: (IncomingDelivery & { answer(): void })[] = []
  const decide = loops(2, () => runBatch(pool, schema, work))
  const store = loops(1, async () => {
    const batch = waiting.splice(0)
    const bodies = Buffer.concat(batch.map(({ rawBody }) => rawBody))
    const statement = intakeStatement(batch, {
      schema: `${schema}.`,
      lockTimeoutMs: 1000,
      bodies,
      prepared: true,
    })
    await pool.query(configOf(statement, undefined, undefined))
    void decide()
    for (const each of batch) each.answer()
    return waiting.length > 0
  })
  return [
    (request, response) => {
      const chunks: Buffer[] = []
      request
        .on('data', (chunk: Buffer) => chunks.push(chunk))
        .on('end', () => {
          const rawBody = Buffer.concat(chunks)
          const [, time, signature] =
            /t=(\d+),v1=(\w+)/.exec(String(request.headers['stripe-signature'])) ?? []
          if (
            createHmac('sha256', benchSecret).update(`${time}.`).update(rawBody).digest('hex') !==
            signature
          )
            return void response.writeHead(400).end()
          const { id, type } = JSON.parse(rawBody.toString()) as { id: string; type: string }
          const events = [
            { namespace, eventId: id, eventType: type, occurredAt: null, apiVersion: null },
          ]
          waiting.push({
            events,
            rawBody,
            bodySha256: hash('sha256', rawBody, 'buffer'),
            answer: () => void response.writeHead(200, { 'content-length': 0 }).end(),
          })
          void store()
        })
    },
  ]
}
