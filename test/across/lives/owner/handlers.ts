/** An app of handlers. Its sales are served by its handler, by a route outside Hookledger, or after a mistake by nobody. */
import { covers } from './oracle.ts'
import { Shop } from './shop.ts'

export class HandlersShop extends Shop {
  static providers = ['stripe', 'mollie', 'paypal', 'polar', 'paddle', 'lemon']
  static steps = ['addHandler', 'addHandler', 'dropHandler', 'moveOut']

  options({ server }) {
    const { otherType } = this.till
    return {
      handlers: [
        ...(server === 'handler' ? [this.servingHandler('handler')] : []),
        ...(otherType ? [this.release.handle('shop', otherType, () => {})] : []),
      ],
    }
  }

  async open() {
    const { from } = this.drawn
    if (from === 'inline') {
      this.app = this.inline()
      await this.step({ do: 'buy' })
    }
    if (!from) this.till.subscribe?.([this.till.otherType])
    await this.deploy({ server: from ? 'handler' : 'route' })
    if (from !== 'inline') return
    // Both deploys get one webhook while they overlap.
    this.hasLostWebhooks = true
    await this.post(await this.buy({}), this.inline())
  }

  async buy({ lost }) {
    const server = this.config?.server
    const purchase = this.record(this.till.sell('book'))
    if (server === 'route') purchase.parcels.push('route')
    if (server === 'nobody') purchase.countedBy.add('handler_removed')
    // A route that came before the handler has an endpoint of its own.
    return this.deliver({ lost: lost || (server === 'route' && !this.previous) })
  }

  async outage(step) {
    await this.addHandler()
    await super.outage(step)
  }

  idsToAnswer = ({ ids }) => ids.slice(0, 1)

  async addHandler() {
    this.till.subscribe?.(['*'])
    if (this.config.server !== 'handler') await this.deploy({ server: 'handler' })
  }

  async dropHandler() {
    if (this.config.server !== 'handler') return
    await this.deploy({ server: 'nobody' })
    this.expected.add('handler_removed')
  }

  /** The handler is dropped on purpose, and the owner says so when asked. */
  async moveOut() {
    if (this.config.server !== 'handler') return
    await this.attend({})
    await this.deploy({ server: 'route' })
    this.expected.add('handler_removed')
    await this.step({ do: 'buy' })
    await this.attend({})
  }

  /** A webhook that was lost before a removal can be recovered after it. The removal covers it if its replay would. */
  async problems() {
    const problems = await super.problems()
    for (const { kind, about } of problems.filter((each) => each.kind === 'handler_removed')) {
      const { type, since } = about.at(-1)
      const ignored = await this.rows(
        `select hookledger.copy_body(event_key) as body from hookledger.inbox_ignored i
          join hookledger.inbox_events e using (event_key) where i.event_type = $1 and e.received_at >= $2`,
        [type, since],
      )
      for (const { body } of ignored) this.purchaseOf(this.till.saleIn(body))?.countedBy.add(kind)
    }
    return problems
  }

  async answer(problem, { byHand }) {
    const isRemoval = problem.kind === 'handler_removed'
    const owed = this.purchases.filter(
      (each) => each.received.length === 0 && covers(problem, each),
    )
    // The answer to a removal also ends the problems about its sales.
    const closed = `select from hookledger.findings where finding_id = $1 and state = 'closed'`
    if ((await this.rows(closed, [problem.id])).length > 0) return
    if (isRemoval && !byHand && owed.length > 0) {
      await this.addHandler()
      await this.runAdvised(problem, /^replay/)
    } else if (isRemoval || problem.kind === 'sale_unhandled') {
      for (const { parcels } of owed) parcels.push('hand')
      await this.dismiss(problem)
      // Dismissing a removal says that something else serves these sales from now on.
      if (isRemoval && this.config.server === 'nobody') this.config.server = 'route'
    }
  }

  repeatAll = () => this.addHandler()
}
