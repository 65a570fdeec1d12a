/** Handles three events under OpenTelemetry's instrumentation of pg, which patches the whole process. */
import { createRequire } from 'node:module'
import { PgInstrumentation } from '@opentelemetry/instrumentation-pg'
import { TracerProvider } from '@opentelemetry/sdk-trace'

const [url, comments] = process.argv.slice(2)
new PgInstrumentation({ addSqlCommenterCommentToQueries: comments === 'true' }).setTracerProvider(
  new TracerProvider(),
)
const pool = new (createRequire(import.meta.url)('pg').Pool)({ connectionString: url })
const { createHookledger, handle, stripe } = await import('hookledger')
const { signStripe } = await import('../../../../src/testing/simulators/sign.ts')

const secret = 'whsec_0123456789abcdef0123'
await pool.query('create table handled (id text)')
const hookledger = createHookledger({
  database: pool,
  sources: { stripe: stripe({ signingSecrets: [secret] }) },
  handlers: [
    handle('stripe', 'ping', ({ db, event }) =>
      db.query('insert into handled values ($1)', [event.id]),
    ),
  ],
  log: false,
})
for (const id of ['evt_1', 'evt_2', 'evt_3']) {
  const body = JSON.stringify({ id, type: 'ping' })
  const headers = signStripe(body, secret)
  await hookledger.ingest({ source: 'stripe', headers, rawBody: Buffer.from(body) })
}
const { events, failures } = await hookledger.runOnce({ budgetMs: 60_000, checks: false })
const { rows } = await pool.query(
  `select array_agg(id order by id) as ids, current_query() ~ 'trace[p]arent' as commented from handled`,
)
console.log(JSON.stringify({ events, failures, ...rows[0] }))
await hookledger.stop()
await pool.end()
