// @module-tag isolated
/** Random lives of shops whose owner acts. ../README.md describes them and their variables. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { day, hour } from '../books.ts'
import { shrink } from '../play.ts'
import { openWorld, startServer } from '../world.ts'
import { known } from './known.ts'
import { loadRelease } from './release.ts'
import { generate, shops } from './script.ts'
import { tables } from './shop.ts'
import { tills } from './tills.ts'

const { OWNER_LIVES = 'known orders:1-3 billing:1' } = process.env
const { OWNER_RELEASE, OWNER_SHRINK, OWNER_STORIES } = process.env

function scriptsOf(word) {
  if (word === 'known') return Object.entries(known)
  if (word.startsWith('{')) return [['the script', JSON.parse(word)]]
  const [, family, first, last = first] = /^(orders|billing):(\d+)(?:-(\d+))?$/.exec(word) ?? []
  const length = last - first + 1
  if (!(length > 0))
    throw new Error(`${word} is not "known", a range such as orders:1-9, or a script`)
  const seeds = Array.from({ length }, (_, at) => Number(first) + at)
  return seeds.map((seed) => [`${family}:${seed}`, generate(family, seed)])
}

let server, world, release, lastRelease
beforeAll(async () => {
  release = await loadRelease(OWNER_RELEASE)
  lastRelease = await loadRelease('0.12.0')
  server = await startServer()
  // The certificate of the PayPal mock is valid for a year from today.
  const firstDay = Math.ceil(Date.now() / day) * day + 9 * hour
  world = await openWorld(server.url, { firstDay, release })
  await world.pool.query(tables)
})
afterAll(async () => {
  await world?.close()
  await server?.stop()
})

async function play(script, story = []) {
  await world.reset()
  await world.pool
    .query(`delete from shop.served; delete from shop.carts; set local search_path = public;
    drop table if exists hookledger_events; ${script.shop.from === 'inline' ? release.inlineTableSql : ''}`)
  const shop = new shops[script.kind]({
    ...{ world, release, lastRelease, url: server.url, drawn: script.shop },
    till: await tills[script.shop.provider](),
    trace: (what, detail) =>
      story.push(`  ${new Date().toISOString().slice(5, 16)} ${what} ${JSON.stringify(detail)}`),
  })
  let played = 0
  try {
    await shop.open()
    while (played < script.steps.length) await shop.step(script.steps[played++])
    await shop.finish()
  } catch ({ rule, message, stack }) {
    return {
      rule: rule ?? message,
      message: [rule ? message : stack, ...story].join('\n'),
      script: { ...script, steps: script.steps.slice(0, played) },
    }
  } finally {
    await shop.app?.stop()
  }
}

/** A restore discards every plan, and similar shops need the same plans, so those lives run together. */
const groupOf = ([, { kind, shop, steps }]) =>
  [steps.every((step) => step.do !== 'restore'), kind, shop.provider].join()
const lives = OWNER_LIVES.split(' ').flatMap(scriptsOf)

it.for(lives.toSorted((a, b) => groupOf(a).localeCompare(groupOf(b))))(
  '%s',
  { timeout: 900_000 },
  async ([name, script]) => {
    const story = []
    let failure = await play(script, story)
    if (OWNER_STORIES) writeFileSync(join(OWNER_STORIES, `${name}.txt`), story.join('\n'))
    if (failure && OWNER_SHRINK) failure = await shrink(failure, play)
    if (failure)
      expect.fail(`${failure.message}\n  OWNER_LIVES='${JSON.stringify(failure.script)}'`)
  },
)
