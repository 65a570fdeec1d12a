/** A bad deploy fails every sale. The owner serves one buyer by hand, corrects the code, and replays as advised. */
import { hour } from '../books.ts'
import { demand } from '../oracle/history.ts'

/**
 * @param step `lost` keeps the served buyer's webhooks back, and `again` sends them once the code is corrected. With
 *   `retried`, no event dies. `dismissal` tries to settle the served buyer's dead events, or postpones the next buyer's.
 *   With `settlesFirst`, a script tries that before the answer. With `mistake`, the owner also answers for the next
 *   buyer, and takes that back. With `hours`, the outage lasts that long under the default limits, and nobody replays.
 */
export async function outage(shop, step) {
  const { who = 0, lost, again, retried, dismissal, settlesFirst, mistake, hours } = step
  // A lost webhook of an earlier sale is recovered before the outage.
  await shop.wait({ hours: 1 })
  shop.badDeploy = { limits: retried || hours ? {} : { maxAttempts: 1 } }
  await shop.deploy()
  const served = await failSale(shop, { lost })
  const webhooks = shop.lastWebhooks
  if (hours) await failAllAttempts(shop)
  await shop.serveByHand(served)
  served.isHandledByHand = shop.drawn.hasHandler
  const ids = shop.idsToAnswer(served)
  if (settlesFirst) await dismissDead(shop, '')
  await answer(shop, served, ids[who % ids.length], lost)
  if (dismissal === 'settled') await dismissDead(shop, '')
  const waiting = [await failSale(shop)]
  if (mistake) {
    const [id] = shop.idsToAnswer(waiting[0])
    const earlier = (await shop.rows(settledEvents)).map(({ event }) => event)
    await answer(shop, waiting[0], id, false)
    await shop.run(`payments delivered ${id} --undo`)
    for (const { event } of (await shop.rows(settledEvents)).filter(
      (each) => !earlier.includes(each.event),
    ))
      await shop.run(`replay ${event}`)
    // A sale without a row is fetched again before `fulfill` runs.
    await shop.work()
    await shop.pass(2000)
  }
  if (dismissal === 'dated') {
    await dismissDead(shop, ' --until 30d')
    waiting.push(await failSale(shop))
  }
  if (hours) {
    // Their signatures do not outlast the outage.
    if (again) await shop.post(webhooks)
    await failAllAttempts(shop)
    for (let part = 0; part < 4; part++) await waitBroken(shop, hours / 4)
  }
  const problem = (await shop.problems()).find(({ kind }) => kind === 'hook_fails')
  demand(problem || retried, 'no problem reports the dead events')
  shop.badDeploy = undefined
  await shop.deploy()
  if (again && !hours) await shop.post(webhooks)
  if (!hours) await replay(shop, problem)
  await shop.wait({ hours: 1 })
  await shop.count()
  for (const { ids: sale, received } of waiting)
    demand(received.length > 0, 'the end of the outage leaves a buyer unserved', sale)
}

/** Only a replay by id runs a handler that an answer has skipped. */
const settledEvents = `select evidence ->> 'event' as event from hookledger.findings where kind = 'dead_event' and state = 'dismissed'`

async function failAllAttempts(shop) {
  for (let attempt = 1; attempt < 10; attempt++) {
    await shop.pass(1000 * 2 ** attempt)
    await shop.work()
  }
}

/** Reconciliation rightly reports that the events which it has recovered fail too. */
async function waitBroken(shop, hours) {
  await shop.pass(hours * hour)
  const { failures = [] } = await shop.app.runOnce({ budgetMs: 120_000 })
  const others = failures.filter((each) => !each.includes('a bad deploy'))
  demand(others.length === 0, 'the cron route fails', others)
}

async function failSale(shop, step = {}) {
  await shop.buy(step)
  await shop.pass(2000)
  await shop.count()
  const purchase = shop.purchases.at(-1)
  demand(purchase.received.length === 0, 'a bad deploy has served a buyer', purchase.ids)
  return purchase
}

/** The owner adds the flag only when asked for it, and stops a handler only when told that it would run. */
async function answer(shop, purchase, id, isLost) {
  const flags = shop.drawn.hasHandler
    ? `${shop.choice || ' --myself'} --handler`
    : shop.choice || ' --myself'
  const line = `payments delivered ${id}${flags}`
  let ran = await shop.attempt(line)
  if (isLost && ran.code !== 0 && ran.stderr.includes('--unknown'))
    ran = await shop.attempt(`${line} --unknown`)
  demand(ran.code === 0, 'the answer for a served buyer is refused', { line, ...ran })
  if (ran.stderr.includes('have it skip this sale')) purchase.isSkippedByHandler = true
  for (const [, command] of ran.stderr.matchAll(/settle that event with hookledger (.+?) "/g))
    await shop.run(`${command} served`)
}

async function dismissDead(shop, until) {
  const dead = `select finding_id as id from hookledger.findings where kind = 'dead_event' and state = 'open'`
  for (const { id } of await shop.rows(dead)) {
    const ran = await shop.attempt(`problems dismiss ${id}${until} --reason seen`)
    demand((ran.code === 0) === (until !== ''), 'a failing sale must take only a reminder', ran)
  }
}

/** Events that are still retried may be too young for a problem. */
async function replay(shop, problem) {
  if (!problem) return shop.run('replay --failed')
  const printed = await shop.runAdvised(problem, /^replay/)
  const [, counted] = /replay the (\d+) dead/.exec(problem.action) ?? []
  demand(
    !counted || new RegExp(`^${counted} events? replayed`, 'm').test(printed),
    'a replay differs from its advice',
    [problem.action, printed],
  )
}
