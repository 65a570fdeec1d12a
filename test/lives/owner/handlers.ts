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

  async answer(problem, { byHand }) {
    const isRemoval = problem.kind === 'handler_removed'
    const owed = this.purchases.filter(
      (each) => each.received.length === 0 && covers(problem, each),
    )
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
