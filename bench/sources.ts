/**
 * `sources`: the rate at which one server stores signed events of each HMAC source, against Stripe's.
 * Every source gets bodies of the same size. As a child process, this file is the server.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { createDatabase } from '../src/base/postgres/connection/pool.ts'
import { migrate } from '../src/base/postgres/schema/migrate.ts'
import { github, hmac, lemonSqueezy, paddle, perAccount, polar } from '../src/providers/index.ts'
import type { Source } from '../src/providers/shared/source/provider.ts'
import { stripe } from '../src/providers/stripe/stripe.ts'
import { HookledgerServer } from '../src/web/hosts/server.ts'
import { checkoutEvents } from './checkout-events.ts'
import { poolSize } from './contest.ts'
import { expectAll } from './contestants/contestant.ts'
import { median, rounded } from './figures.ts'
import { benchHookledger, benchSecret } from './license.ts'
import { sendAll } from './raw-client.ts'
import type { BenchContext, Report } from './report.ts'
import { createBenchPool, dropSchemas, settle, withClient } from './server.ts'

const connections = 64
const type = 'order.paid'
const signingSecrets = [benchSecret]
const merchants = Array.from({ length: 1000 }, (_, at) => ({
  signingSecrets: [`${benchSecret}${at}`],
}))
const signers = merchants.map((options) => stripe(options))
const limitMb = 300
/** One of each way to sign and to name an event. */
const sources: Readonly<Record<string, Source>> = {
  stripe: stripe({ signingSecrets }),
  paddle: paddle({ signingSecrets }),
  polar: polar({ signingSecrets }),
  lemon: lemonSqueezy({ signingSecrets }),
  github: github({ signingSecrets }),
  hmac: hmac({
    signingSecrets,
    header: 'x-signature',
    describe: ({ field }) => ({ id: field('id'), type: field('type') }),
  }),
  merchants: perAccount(stripe, { find: (id) => merchants[Number(id)] }),
}
const names = Object.keys(sources)

/** Runs the comparison. */
export async function benchSources({ server, options, log }: BenchContext): Promise<Report> {
  const { events, rounds } = options
  const schema = `sources_${process.pid}`
  const child = fork(fileURLToPath(import.meta.url), [server.url, schema])
  const exited = once(child, 'exit')
  const rates: Record<string, number[]> = {}
  let peakMb: number
  try {
    const [port] = (await Promise.race([once(child, 'message'), exited])) as [number]
    const warmUp = Math.ceil(events / 4)
    for (const name of names) await sendAll(port, requests(name, 'warm', warmUp), connections)
    for (let round = 0; round < rounds; round++) {
      for (const name of [...names.slice(round), ...names.slice(0, round)]) {
        const batch = requests(name, String(round), events)
        await settle(server.url)
        const startedAt = performance.now()
        await sendAll(port, batch, connections)
        const rate = Math.round(events / ((performance.now() - startedAt) / 1000))
        ;(rates[name] ??= []).push(rate)
        log(`round ${round + 1}: ${name} ${rate} requests/s`)
      }
    }
    const { rowCount } = await withClient(server.url, (client) =>
      client.query(`select from "${schema}".inbox_events where event_type <> 'unknown'`),
    )
    expectAll(rowCount ?? 0, names.length * (warmUp + rounds * events))
    child.send('memory')
    ;[peakMb] = (await once(child, 'message')) as [number]
  } finally {
    child.kill()
    await exited
    await dropSchemas(server.url, [schema])
  }
  const ratio = (name: string): number =>
    rounded(median((rates[name] ?? []).map((rate, at) => rate / (rates['stripe']?.[at] ?? NaN))))
  const others = names.slice(1)
  return {
    bench: 'sources',
    unit: 'requests/s',
    conditions: {
      connections: String(connections),
      events: String(events),
      peak_mb: String(Math.round(peakMb)),
    },
    results: Object.entries(rates).map(([name, each]) => ({
      name,
      rounds: each,
      median: median(each),
    })),
    ratios: {
      ...Object.fromEntries(others.map((name) => [`${name}_vs_stripe`, ratio(name)])),
      limit_vs_peak_memory: rounded(limitMb / peakMb),
    },
    floors: {
      ...Object.fromEntries(others.map((name) => [`${name}_vs_stripe`, 0.9])),
      merchants_vs_stripe: 0.8,
      limit_vs_peak_memory: 1,
    },
  }
}

/** Each body carries its id and type in the fields of every source. */
function requests(name: string, run: string, count: number): Buffer[] {
  return checkoutEvents(run, count).map(({ id, body }, at) => {
    const merchant = at % merchants.length
    const [signer, path] =
      name === 'merchants' ? [signers[merchant], `${name}/${merchant}`] : [sources[name], name]
    const fields = JSON.stringify({ event_id: id, event_type: type, meta: { event_name: type } })
    const text = `${fields.slice(0, -1)},${body.toString().slice(1)}`
    const headers = signer?.sign?.({ id, type, body: text }, Date.now()).headers
    const lines = Object.entries({ ...headers, 'content-length': Buffer.byteLength(text) })
    const head = lines.map(([header, value]) => `${header}: ${value}\r\n`).join('')
    return Buffer.from(`POST /webhooks/${path} HTTP/1.1\r\nhost: 127.0.0.1\r\n${head}\r\n${text}`)
  })
}

if (import.meta.main) {
  const [url = '', schema = ''] = process.argv.slice(2)
  process.once('disconnect', () => process.exit(0))
  process.on('message', () => process.send?.(process.resourceUsage().maxRSS / 1024))
  const pool = createBenchPool(url, poolSize)
  await migrate(createDatabase(pool, schema), { environment: 'test', partitionsAheadDays: 2 })
  const hookledger = benchHookledger(pool, schema, { sources })
  const server = new HookledgerServer({
    limits: hookledger.limits,
    ready: () => Promise.resolve(true),
    hasAccounts: (name) => name === 'merchants',
    ingest: (request) => hookledger.ingest(request),
  })
  process.send?.((await server.listen(0, '127.0.0.1')).port)
}
