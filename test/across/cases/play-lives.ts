/** Plays all of ../shared/recorded-lives, which are real Stripe objects, side by side on one target. */
import { readdirSync, readFileSync } from 'node:fs'
import { expect } from 'vitest'
import { signStripe } from '../../../src/testing/simulators/sign.ts'
import { momentOf, post, signingSecret, type Target } from './play-case.ts'

const folder = new URL('../../../../shared/recorded-lives/', import.meta.url)
const recordings = readdirSync(folder)
  .filter((file) => file.endsWith('.json'))
  .map((file) => ({ name: file.slice(0, -5), text: readFileSync(new URL(file, folder), 'utf8') }))

/** Each life starts `agoSeconds` before now. Every number above a billion is a time. */
function readLives(agoSeconds = 0) {
  const start = Math.floor(Date.now() / 1000) - agoSeconds
  return recordings.map(({ name, text }) => {
    const { at } = JSON.parse(text).steps[0]
    // Months differ in length, so the end of a period stays a whole month or year after its start.
    const move = (time) => {
      const offset = ['+1m', '+12m'].find((each) => Math.abs(momentOf(each, at) - time) < 3600)
      return time + momentOf(offset ?? '', start) - momentOf(offset ?? '', at)
    }
    const isTime = (value) => typeof value === 'number' && value > 1e9
    return { ...JSON.parse(text, (_, value) => (isTime(value) ? move(value) : value)), name }
  })
}

/** One product per price, whose entitlement has the price's id. */
export const livesBilling = {
  products: Object.fromEntries(
    readLives()
      .flatMap(({ prices }) => Object.entries(prices))
      .map(([id, amount]) => [
        id,
        {
          ids: { stripe: id },
          entitlements: { [id]: 1 },
          credits: { tokens: { amount, trial: { perUnit: 7 } } },
        },
      ]),
  ),
}

/** Which subject each recorded customer is. */
export const livesLinks = readLives().map(({ customer, name }) => ({ customer, subject: name }))

export const deliveries = ['in order', 'reversed and twice', 'lost for two days'] as const

/** The target must have `livesBilling` and `livesLinks`, and have been installed three days ago. */
export async function playLives(target: Target, delivery: (typeof deliveries)[number]) {
  const lives = readLives(delivery === 'lost for two days' ? 2 * 86_400 : 300)
  expect(lives.length).toBeGreaterThanOrEqual(23)
  const rows = async (text) => (await target.pool.query(text)).rows
  const send = (body) => post(target, body, signStripe(body, signingSecret))
  const expectStep = async (index) => {
    const held = await rows(
      'select subject, entitlement, quantity::int from hookledger.current_entitlements',
    )
    const credits = await rows('select subject, balance::int from hookledger.credit_balances')
    for (const { name, steps } of lives) {
      const {
        access,
        credits: [least, most],
      } = (steps[index] ?? steps.at(-1)).expected
      const own = held.filter(({ subject }) => subject === name)
      expect(Object.fromEntries(own.map((row) => [row.entitlement, row.quantity])), name).toEqual(
        access,
      )
      const balance = credits.find(({ subject }) => subject === name)?.balance ?? 0
      expect(balance, name).toBeGreaterThanOrEqual(least)
      expect(balance, name).toBeLessThanOrEqual(most)
    }
  }
  const withheld = []
  for (let index = 0; lives.some(({ steps }) => index < steps.length); index++) {
    for (const { steps, apiVersion } of lives) {
      const { objects = [], events = [], at } = steps[index] ?? {}
      for (const object of objects) target.stripe.put(object)
      for (const { type, of } of events) {
        const event = target.stripe.emit(type, of, { created: at, api_version: apiVersion })
        if (delivery === 'in order') await send(JSON.stringify(event))
        else withheld.push(JSON.stringify(event))
      }
    }
    if (delivery !== 'in order') continue
    await target.settle()
    await expectStep(index)
  }
  if (delivery === 'reversed and twice')
    for (const body of withheld.toReversed()) await Promise.all([send(body), send(body)])
  await target.settle()
  await target.reconcile()
  await target.settle()
  await expectStep(Infinity)
  expect(await rows(`select kind, evidence from hookledger.findings where state = 'open'`)).toEqual(
    [],
  )
  expect(
    await rows(`select last_error from hookledger.webhook_inbox where state = 'dead'`),
  ).toEqual([])
}

/** Makes the installation and its cutover three days old. */
export const backdateSql = `update hookledger.installation set created_at = now() - interval '3 days';
  update hookledger.workflow_versions set first_registered_at = now() - interval '3 days'`
