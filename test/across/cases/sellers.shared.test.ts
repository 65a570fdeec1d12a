/** Every case in ../shared/cases-sellers and cases-4/sellers over HTTP: in this process, and from the packed package. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { simulatedSecret } from '../../../src/testing/kit/simulate-seller.ts'
import { createHookledgerDatabase } from '../../support/hookledger-database.ts'
import { installPacked, pinned, userEnvironment } from '../../support/packed.ts'
import { useReusedBench } from '../../support/reused-database.ts'
import { sized } from '../../support/size.ts'
import { inProcess, playSellerCase } from './play-seller-case.ts'

const cases = ['cases-sellers', 'cases-4/sellers'].flatMap((name) => {
  const folder = new URL(`../../../../shared/${name}/`, import.meta.url)
  return readdirSync(folder)
    .filter((file) => file.endsWith('.json'))
    .map((file) => [file.slice(0, -5), JSON.parse(readFileSync(new URL(file, folder), 'utf8'))])
})

test('finds the cases', () => expect(cases.length).toBeGreaterThanOrEqual(20))

const open = useReusedBench()

test.each(cases)('%s in process', async (_, each) => {
  await playSellerCase(each, (played, seller) => inProcess(played, seller, open))
})

const config = `
import { createHookledger } from 'hookledger'
import * as providers from 'hookledger/providers'

const { provider, source, billing } = JSON.parse(process.env.CASE)
export const hookledger = createHookledger({ sources: { shop: providers[provider](source) }, billing })
`

const app = `
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { createNodeHandler } from 'hookledger/node'
import pg from 'pg'
import { hookledger } from './hookledger.config.mjs'

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
const receive = createNodeHandler({ ...hookledger, source: 'shop' })
const calls = {
  '/settle': () => hookledger.runOnce({ budgetMs: 60_000, checks: false }),
  '/link': (link) => hookledger.linkCustomer(pool, link),
  '/checkout': (request) => hookledger.billing.checkout(request),
  '/portal': (request) => hookledger.billing.portal(request),
}
const server = createServer(async (request, response) => {
  if (request.url === '/webhooks') return receive(request, response)
  const result = await calls[request.url](await json(request))
  response.end(JSON.stringify({ id: result?.id, url: result?.url }))
}).listen(0, '127.0.0.1', () => console.log(server.address().port))
`

describe('the packed package', () => {
  let project
  beforeAll(async () => {
    project = await installPacked([pinned('pg')])
    project.write('hookledger.config.mjs', config)
    project.write('app.mjs', app)
  })
  afterAll(() => project?.remove())

  async function start({ provider, billing }, { apiBase }) {
    const database = await createHookledgerDatabase()
    const source = {
      signingSecrets: [simulatedSecret],
      apiKey: 'simulated',
      apiBase,
      environment: 'test',
    }
    const env = {
      DATABASE_URL: database.url,
      CASE: JSON.stringify({ provider, source, billing }),
      LOG_LEVEL: 'error',
    }
    const child = spawn(process.execPath, ['app.mjs'], {
      cwd: project.dir,
      env: userEnvironment(env),
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const closed = once(child, 'close')
    onTestFinished(async () => {
      child.kill()
      await closed
      await database.drop()
    })
    const url = `http://127.0.0.1:${parseInt(String(await Promise.race([once(child.stdout, 'data'), closed])))}`
    const call =
      (name) =>
      async (body = {}) =>
        (await fetch(`${url}/${name}`, { method: 'POST', body: JSON.stringify(body) })).json()
    return {
      webhookUrl: `${url}/webhooks`,
      pool: database.pool(),
      settle: () => call('settle')(),
      link: call('link'),
      checkout: call('checkout'),
      portal: call('portal'),
      reconcile: (from) =>
        project.run(
          [
            'node_modules/.bin/hookledger',
            'reconcile',
            '--unserved',
            '--from',
            from,
            '--to',
            new Date().toISOString(),
          ],
          env,
        ),
    }
  }

  const onePerProvider = [...new Map(cases.map((each) => [each[1].provider, each])).values()]
  test.each(sized({ small: onePerProvider, full: cases }))(
    'passes %s',
    async (_, each) => void (await playSellerCase(each, start)),
  )
})
