// @module-tag slow
// @module-tag isolated
/** The advice about handlers, dead events and the outbox. */
import { day, hour, minute } from './shop.ts'
import { findProblem, useTable } from './table.ts'

const { row } = useTable()
const handlers = { kind: 'handlers' }
const broken = () => Promise.reject(new TypeError('a bad deploy'))
const [once, mailed] = [{ served: 1 }, { served: 1, emails: 1 }]

row('hook_fails', 'fix the handler and replay', {
  app: { ...handlers, serve: broken },
  cause: (shop) => shop.buy('ada'),
  async follow(problem, shop) {
    await shop.deploy({ serve: undefined })
    await problem.run(/^replay/)
  },
  money: { ada: once },
})

row('dead_event', 'serve one buyer by hand, and replay the next', {
  app: { ...handlers, serve: broken },
  cause: (shop) => shop.buy('ada'),
  async follow(problem, shop) {
    await shop.serveByHand('ada')
    await problem.run(/^problems dismiss .* --done/, {
      fill: { PROBLEM: problem.id },
      more: '--reason served',
    })
    await shop.buy('bob')
    await shop.pass(minute)
    const next = await findProblem(shop, 'hook_fails')
    next.says(/the 1 dead event/)
    await shop.deploy({ serve: undefined })
    await next.run(/^replay/)
  },
  money: { ada: once, bob: once },
})

const withoutHandler = async (shop) => {
  await shop.deploy({ options: { handlers: [] } })
  await shop.skip(hour)
  await shop.buy('ada')
}

row('handler_removed', 'deploy the handler again and replay', {
  app: handlers,
  cause: withoutHandler,
  async follow(problem, shop) {
    await shop.deploy({ options: undefined })
    await problem.run(/^replay/)
  },
  money: { ada: once },
})

row('handler_removed', 'serve by hand and dismiss', {
  app: handlers,
  cause: withoutHandler,
  async follow(problem, shop) {
    await shop.serveByHand('ada')
    await problem.dismiss()
    await shop.pass(minute)
    await shop.deploy({ options: undefined })
  },
  money: { ada: once },
})

const refusing = (statusCode) => ({ ...handlers, mail: () => ({ error: { statusCode } }) })

row('destination_fails', 'retry after an outage', {
  app: refusing(500),
  cause: (shop) => shop.buy('ada'),
  async follow(problem, shop) {
    await shop.deploy({ mail: () => {} })
    await problem.run(/^outbox retry/)
  },
  money: { ada: mailed },
})

row('operation_dead', 'discard an email to a wrong address', {
  app: refusing(422),
  cause: (shop) => shop.buy('ada'),
  async follow(problem, shop) {
    problem.says(/discard/)
    await shop.cli(`outbox discard ${problem.evidence.operation} --reason advised`)
  },
  money: { ada: once },
})

row('destination_paused', 'resume a forgotten pause', {
  app: { ...handlers, mail: () => {} },
  async cause(shop) {
    await shop.cli('outbox pause email')
    await shop.buy('ada')
    await shop.pass(day)
  },
  follow: (problem) => problem.run(/^outbox resume/),
  money: { ada: mailed },
})
