// @module-tag slow
// @module-tag isolated
/** Plays docs/guides/better-auth.md as it is printed, with the real library on PostgreSQL. */
import { randomUUID } from 'node:crypto'
import { betterAuth } from 'better-auth'
import { getMigrations } from 'better-auth/db/migration'
import { admin } from 'better-auth/plugins'
import { simulateStripe, stripeDelivery } from 'hookledger/testing'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { createHookledgerDatabase } from '../support/hookledger-database.ts'
import { until } from '../support/until.ts'
import { writeExamples } from './example-project.ts'
import { page } from './pages.ts'

const origin = 'http://localhost:3000'
const password = 'a long enough password'
const stack = new AsyncDisposableStack()
let app, simulated, withAdmin

beforeAll(async () => {
  const database = stack.adopt(await createHookledgerDatabase(), (each) => each.drop())
  simulated = stack.adopt(await simulateStripe(), (each) => each.close())
  const env = { DATABASE_URL: database.url, BETTER_AUTH_URL: origin, ...simulated.env }
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value)
  const project = stack.adopt(writeExamples(page('docs/guides/better-auth.md')), (each) =>
    each.remove(),
  )
  app = {}
  for (const file of ['hookledger.config', 'auth', 'buyer', 'job', 'route'])
    Object.assign(app, await project.load(`${file}.ts`))
  const { options } = app.auth
  stack.defer(() => Promise.all([app.hookledger.stop(), app.pool.end(), options.database.end()]))
  await app.setup(app.pool)
  await (await getMigrations(options)).runMigrations()
  simulated.connect(app.hookledger)
  withAdmin = async (adminUserIds) => {
    const more = { ...options, plugins: [...options.plugins, admin({ adminUserIds })] }
    await (await getMigrations(more)).runMigrations()
    return betterAuth(more)
  }
})
afterAll(() => stack.disposeAsync().finally(() => vi.unstubAllEnvs()))

function request(path, cookie, body?) {
  const headers = { origin, cookie, 'content-type': 'application/json' }
  const post = body && { method: 'POST', body: JSON.stringify(body) }
  return new Request(origin + path, { headers, ...post })
}

const read = async (response) => ({ status: response.status, body: await response.json() })

/** A browser with one user's cookie. */
async function signUp() {
  const email = `${randomUUID()}@example.com`
  const response = await app.auth.handler(
    request('/api/auth/sign-up/email', '', { email, password, name: 'A user' }),
  )
  const cookies = response.headers.getSetCookie()
  const cookie = cookies.map((each) => each.split(';')[0]).join('; ')
  const { id } = (await response.json()).user
  const billing = async (path, body?) =>
    read(await app[body ? 'POST' : 'GET'](request(`/api/billing${path}`, cookie, body)))
  const checkout = async (product = 'pro') =>
    billing('/checkout', { product, revision: (await billing('/account')).body.revision ?? 'none' })
  return {
    ...{ id, email, subject: `user:${id}`, billing, checkout },
    auth: async (path, body, auth = app.auth) =>
      read(await auth.handler(request(`/api/auth${path}`, cookie, body))),
    buyer: () => app.buyerOf(new Headers({ cookie })),
    job: async () => (await app.startJob(request('/job', cookie), randomUUID())).status,
    async subscribe() {
      const { id: session } = (await checkout()).body
      await simulated.pay(session)
      return session
    },
  }
}

async function organizationOf(owner) {
  const name = randomUUID()
  const { id: organizationId } = (await owner.auth('/organization/create', { name, slug: name }))
    .body
  const add = async (role) => {
    const user = await signUp()
    const body = { organizationId, userId: user.id, role }
    const { id: memberId } = await app.auth.api.addMember({ body })
    await user.auth('/organization/set-active', { organizationId })
    return { ...user, memberId }
  }
  return { organizationId, subject: `org:${organizationId}`, add }
}

function statusAtStripe(session) {
  const { double } = simulated
  return double.find('subscription', double.find('checkout.session', session).subscription).status
}

const exists = async ({ id }) =>
  (await app.pool.query('select from "user" where id = $1', [id])).rowCount === 1

/** A worker would look for the requests only every 30 seconds. */
const erasuresDone = () =>
  until(
    async () => {
      await simulated.settle()
      await app.pool.query(
        'select hookledger.finish_erasure(subject collate "default") from hookledger.erasure_requests',
      )
      return (await app.pool.query('select subject from hookledger.erasure_requests')).rows
    },
    (rows) => rows.length === 0,
  )

test('a user gets the gift, subscribes and spends, and a visitor does neither', async () => {
  const user = await signUp()
  expect(await user.buyer()).toEqual({
    subject: user.subject,
    actor: user.subject,
    email: null,
    canManage: true,
  })
  expect([await user.job(), await user.job()]).toEqual([200, 402])
  expect(statusAtStripe(await user.subscribe())).toBe('active')
  expect(await user.job()).toBe(200)
  expect(await app.hookledger.billing.balance(user.subject, 'tokens')).toBe(1990)
  expect((await app.GET(request('/api/billing/account', ''))).status).toBe(401)
  expect((await app.startJob(request('/job', ''), 'job')).status).toBe(401)
})

test('owners and admins manage, members spend, and whoever has gone does neither', async () => {
  const owner = await signUp()
  const { organizationId, subject, add } = await organizationOf(owner)
  const member = await add('member')
  await expect(add('member')).rejects.toThrow(/membership limit/)
  expect((await member.checkout()).status).toBe(403)
  await owner.subscribe()
  const manager = await add(['member', 'admin'])
  expect(await app.hookledger.billing.has(owner.subject, 'pro')).toBe(false)
  expect(await member.buyer()).toMatchObject({ subject, canManage: false })
  expect(await member.job()).toBe(200)
  expect((await member.billing('/invoices')).status).toBe(403)
  expect((await manager.billing('/invoices')).status).toBe(200)

  await owner.auth('/organization/remove-member', { memberIdOrEmail: manager.memberId })
  expect((await manager.billing('/invoices')).status).toBe(401)
  expect(await manager.job()).toBe(401)
  await member.auth('/organization/leave', { organizationId })
  expect(await member.buyer()).toMatchObject({ subject: member.subject })
  expect(await app.hookledger.billing.balance(subject, 'tokens')).toBe(1990)
})

const states = {
  active: async () => {},
  'past due': (session) => simulated.failRenewal(session),
  'set to end': (_, { subject }) => app.hookledger.billing.cancel({ subject, key: subject }),
  ended: (session) => simulated.cancel(session),
  disputed: (session) => simulated.dispute(session),
}

test.each(Object.keys(states))('deleting a user ends a subscription that is %s', async (state) => {
  const user = await signUp()
  const session = await user.subscribe()
  await states[state](session, user)
  expect(await user.auth('/delete-user', { password })).toMatchObject({ status: 200 })
  expect(statusAtStripe(session)).toBe('canceled')
  expect(await exists(user)).toBe(false)
  expect(await user.buyer()).toBeNull()
  await erasuresDone()
  expect((await app.hookledger.billing.overview(user.subject)).subscriptions).toEqual([])
})

test('the user stays if the provider refuses to cancel', async () => {
  const user = await signUp()
  const session = await user.subscribe()
  const logged = vi.spyOn(console, 'error').mockImplementation(() => {})
  onTestFinished(() => logged.mockRestore())
  simulated.double.fault({ match: { method: 'DELETE' }, respond: { status: 400 }, once: true })
  expect(await user.auth('/delete-user', { password })).toMatchObject({ status: 409 })
  expect([await exists(user), statusAtStripe(session)]).toEqual([true, 'active'])
  const closed = 'select from closed_accounts where subject = $1'
  expect((await app.pool.query(closed, [user.subject])).rowCount).toBe(0)
  expect(await user.auth('/delete-user', { password })).toMatchObject({ status: 200 })
  expect(statusAtStripe(session)).toBe('canceled')
})

test.each(['before', 'after'])('a checkout that is paid %s the erasure ends', async (when) => {
  const user = await signUp()
  const { id: session } = (await user.checkout()).body
  expect(await user.auth('/delete-user', { password })).toMatchObject({ status: 200 })
  if (when === 'after') await erasuresDone()
  await simulated.pay(session)
  await erasuresDone()
  expect(statusAtStripe(session)).toBe('canceled')
})

test('a subscription whose webhooks were lost until after the erasure ends', async () => {
  const user = await signUp()
  const { id: session } = (await user.checkout()).body
  const { double } = simulated
  const { events } = double.hold(() => double.completeSession(session))
  // The provider's times are whole seconds, and only an earlier purchase goes to the pseudonym.
  await until(Date.now, (now) => now >= (events.at(-1).created + 1) * 1000)
  expect(await user.auth('/delete-user', { password })).toMatchObject({ status: 200 })
  await erasuresDone()
  for (const event of events)
    await app.hookledger.ingest(stripeDelivery(event, { secret: double.signingSecret }))
  await erasuresDone()
  expect(statusAtStripe(session)).toBe('canceled')
})

test('the last owner must delete the organization first, which ends its subscription', async () => {
  const [founder, bystander] = [await signUp(), await signUp()]
  const other = await bystander.subscribe()
  const { organizationId, add } = await organizationOf(founder)
  const session = await founder.subscribe()
  const [owner, member] = [await add('owner'), await add('member')]
  expect(await founder.auth('/delete-user', { password })).toMatchObject({ status: 200 })
  expect(await owner.auth('/delete-user', { password })).toMatchObject({
    status: 409,
    body: { message: expect.stringContaining('another owner') },
  })
  expect((await member.auth('/organization/delete', { organizationId })).status).toBe(403)
  expect(statusAtStripe(session)).toBe('active')
  expect((await owner.auth('/organization/delete', { organizationId })).status).toBe(200)
  expect([session, other].map(statusAtStripe)).toEqual(['canceled', 'active'])
  expect(await member.buyer()).toBeNull()
  expect(await owner.auth('/delete-user', { password })).toMatchObject({ status: 200 })
})

test("an admin's removal of a user ends the subscription too", async () => {
  const [staff, user] = [await signUp(), await signUp()]
  const session = await user.subscribe()
  const auth = await withAdmin([staff.id])
  expect((await staff.auth('/admin/remove-user', { userId: user.id }, auth)).status).toBe(200)
  expect(statusAtStripe(session)).toBe('canceled')
})
