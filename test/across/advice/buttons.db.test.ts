// @module-tag long
// @module-tag isolated
/**
 * Owners also press the buttons that no advice names. Each action for a problem about a sale is tried with a delivery by
 * hand before it, after it, and not at all. The owner says "Already delivered" for what they have done, and takes it back
 * if they then do not deliver. The buyer must have everything once: after the fix, eight days later, and until a refund.
 */
import { describe, expect, it } from 'vitest'
import {
  alarms,
  booked,
  broken,
  fix,
  give,
  openBilling,
  replayHandler,
  withHandler,
} from '../../monitoring/manual-deliveries/apps.ts'
import { sampled } from '../../support/size.ts'
import { day, hour, minute, products } from './shop.ts'
import { useTable } from './table.ts'

const { open } = useTable()
const gold = { ids: { stripe: 'price_gold' }, credits: { tokens: 500 } }
const serve = (shop) => shop.serveByHand('ada')
const giveAll = (shop) => serve(shop).then(() => give(shop, 500))
const billed = { ada: { served: 1, tokens: 500 } }

/** `choices` are the fields of its answer. `isHandlersOnly` marks the one whose problem is not about a sale of orders or billing. */
const situations = {
  'fulfill fails for a row': {
    open: () => open({ kind: 'rows', serve: broken }),
    price: 'book',
    byHand: serve,
  },
  'fulfill fails for a sale': { open: () => open({ kind: 'sales', serve: broken }), byHand: serve },
  'a handler fails': {
    open: () => open({ kind: 'handlers', serve: broken }),
    byHand: serve,
    books: 0,
    isHandlersOnly: true,
  },
  'paid fails': {
    open: () => openBilling(open, { serve: broken }),
    byHand: giveAll,
    money: billed,
    isBilled: true,
  },
  'a handler fails beside billing': {
    open: () => openBilling(open, { handler: broken, options: withHandler }),
    byHand: (shop) => shop.serveByHand('handler'),
    choices: { handler: true },
    money: { ...billed, handler: { served: 1 } },
  },
  'a sale waits for its user': {
    open: () => openBilling(open),
    session: { metadata: {} },
    byHand: giveAll,
    fix: (shop, { id }) =>
      shop.cli(`subject link stripe:sale:${id} ada --source stripe --reason found`),
    money: billed,
    isBilled: true,
  },
  'a price is unknown': {
    open: () => openBilling(open),
    price: 'gold',
    byHand: giveAll,
    async fix(shop) {
      const listed = { ...products, gold }
      await shop.deploy({ billing: { ...shop.app.billing, products: listed } })
      await shop.cli('billing sync --apply --problem unknown_price')
    },
    money: billed,
    isBilled: true,
  },
}

const reason = 'a ticket'
const inDays = (days) => new Date(Date.now() + days * day).toISOString()

async function dismissInBulk({ api }) {
  const plan = { bulk_id: crypto.randomUUID(), act: 'dismiss', filter: {}, details: {}, reason }
  await expect(api.post('/bulk', plan)).rejects.toThrow('only problems of unserved sales')
}

/** None of these says anything about a delivery. */
const actions = {
  nothing: { press: async () => {} },
  'Remind me': {
    press: ({ api, problem }) =>
      api.post(`/findings/${problem.id}/dismiss`, { reason, until: inDays(3) }),
  },
  'a script’s dismissal': {
    async press({ shop, problem }) {
      const line = `problems dismiss ${problem.id} --reason seen`
      expect((await shop.cli(line, { mayFail: true })).stderr).toContain('a dismissal cannot end')
    },
  },
  'a dismissal in bulk': { press: dismissInBulk },
  Assign: {
    press: ({ api, problem }) =>
      api.post(`/findings/${problem.id}/assign`, { reason, owner: 'bob' }),
  },
  Replay: { press: ({ shop }) => shop.cli('replay --failed --include-settled').then(shop.work) },
}

/** By when the owner delivers: their steps around the action. */
const timings = {
  before: ['byHand', 'answer', 'press'],
  'after its answer': ['press', 'answer', 'byHand'],
  after: ['press', 'byHand', 'answer'],
  never: ['press'],
  'never, despite an answer': ['answer', 'press', 'undo'],
}

const cases = Object.entries(situations).flatMap(([situation, { isBilled }]) =>
  Object.keys(actions).flatMap((action) =>
    Object.keys(timings).flatMap((timing) =>
      (isBilled && timing !== 'never' ? ['myself', 'rest'] : ['answer']).map((choice) => [
        situation,
        action,
        timing,
        choice,
      ]),
    ),
  ),
)

it.each(sampled(24, cases))('%s, %s, delivered %s (%s)', async (name, action, timing, choice) => {
  const situation = situations[name]
  const { money = { ada: { served: 1 } }, books = 1 } = situation
  const { press } = actions[action]
  const shop = await situation.open()
  const sale = await shop.buy('ada', situation.price ?? 'pack', situation.session)
  await shop.pass(11 * minute)
  const [api, [problem]] = [await shop.api(), await shop.findings()]
  let hasGiven = false
  const choices = () =>
    choice === 'rest'
      ? { rest: true, given: { tokens: hasGiven || timing.startsWith('never') ? 500 : 0 } }
      : choice === 'myself'
        ? { myself: true }
        : situation.choices
  const steps = {
    async byHand() {
      // After "Give the rest", the credits are billing's to give.
      await (choice === 'rest' && timing === 'after its answer' ? serve : situation.byHand)(shop)
      hasGiven = true
    },
    answer: () => api.post('/takings/delivered', { sales: [sale.id], reason, ...choices() }),
    undo: () =>
      !situation.choices?.handler &&
      api.post('/takings/delivered', { sales: [sale.id], reason, undo: true }),
    async press() {
      if (!(await shop.findings()).some(({ id }) => id === problem.id)) return
      await press({ shop, api, problem })
    },
  }
  for (const step of timings[timing]) await steps[step]()

  await situation.fix?.(shop, sale)
  await fix(shop)
  // A settled event runs again only when somebody asks for that.
  if (situation.choices?.handler && timing === 'never, despite an answer') await replayHandler(shop)
  await shop.pass(11 * minute)
  const standing = async () => [await shop.money(), await booked(shop), await alarms(shop)]
  expect(await standing(), 'at once').toEqual([money, books, []])
  await shop.pass(day + hour)
  await shop.pass(7 * day)
  await shop.deliver(shop.delivered.map(([event]) => event))
  await shop.pass(2 * hour)
  expect(await standing(), 'eight days later').toEqual([money, books, []])

  shop.stripe.refund({ paymentIntent: sale.paymentIntent })
  await shop.pass(11 * minute)
  const keepsOwnGift = choice === 'myself' && !timing.startsWith('never')
  expect([(await shop.money()).ada.tokens, await alarms(shop)], 'after a refund').toEqual([
    keepsOwnGift ? 500 : undefined,
    [],
  ])
})

describe.each(Object.keys(situations).filter((name) => !situations[name].isHandlersOnly))(
  '%s',
  (name) => {
    it('is settled only after a full refund, and then stays undelivered', async () => {
      const situation = situations[name]
      const shop = await situation.open()
      const sale = await shop.buy('ada', situation.price ?? 'pack', situation.session)
      await shop.pass(11 * minute)
      const [api, [{ id }]] = [await shop.api(), await shop.findings()]
      const { unserved } = await api.get(`/findings/${id}`)
      expect(await api.get(`/orders/${unserved[0]}`)).toMatchObject({
        unserved: { id: unserved[0] },
      })
      const settle = () =>
        api.ask('POST', `/findings/${id}/dismiss`, { body: { reason, refunded: true } })
      shop.stripe.refund({ paymentIntent: sale.paymentIntent, amount: 100 })
      expect((await settle()).text).toContain('no full refund')
      shop.stripe.refund({ paymentIntent: sale.paymentIntent })
      expect(await api.get('/takings/question', { sale: unserved[0] })).toMatchObject({
        refunded: true,
      })
      const settled = await settle()
      expect(settled.status, settled.text).toBe(200)
      await shop.pass(day + hour)
      expect(await alarms(shop), 'while the code is broken').toEqual([])
      await situation.fix?.(shop, sale)
      await fix(shop)
      await shop.deliver(shop.delivered.map(([event]) => event))
      await shop.pass(8 * day)
      expect([Object.keys(await shop.money()), await alarms(shop)]).toEqual([['stripe'], []])
    })
  },
)
