/** A shop on Stripe Checkout. Its configuration says for each product whether `creates`, a handler or nothing serves it. */
import { Shop } from './shop.ts'

export class SalesShop extends Shop {
  static providers = ['stripe']
  static steps = ['edit', 'renew', 'reload', 'confirmAll', 'watch', 'rollBack']

  options(config) {
    if (!config.book) return { handlers: [this.servingHandler('handler')] }
    const isHandled = (event) => config[event.data.object.metadata.product] === 'handler'
    return {
      handlers: [
        ...(config.course === 'handler' ? [this.servingHandler('handler', isHandled)] : []),
        ...(config.watches ? [this.release.handle('shop', 'charge.succeeded', () => {})] : []),
      ],
      orders: {
        app: 'shop',
        createsFrom: this.createsFrom,
        creates: ({ items }) => config[items[0].price.replace('price_', '')] === 'creates',
        fulfill: ({ order, onCommit }) => {
          this.failIfBroken()
          onCommit(() => void this.purchaseOf(order.id).parcels.push('fulfill'))
        },
        changed() {},
      },
    }
  }

  /** A shop that moves up still serves a sale with its handler after `createsFrom`. */
  async open() {
    const { from, mixed, overlap } = this.drawn
    if (from === 'inline') this.app = this.inline()
    if (from === 'stored') await this.deploy()
    if (from) await this.step({ do: 'buy' })
    this.createsFrom = new Date(Math.floor(Date.now() / 1000) * 1000)
    if (from) await this.step({ do: 'buy' })
    await this.deploy({
      watches: false,
      book: 'creates',
      workbook: null,
      club: null,
      course: mixed ? 'handler' : null,
    })
    this.previous = undefined
    this.hasLostWebhooks = from === 'inline'
    if (from === 'inline' && overlap) await this.step({ do: 'overlap' })
  }

  /** The success page is on the new deploy, and the webhook reaches an inline process that still runs. */
  async overlap() {
    this.record({ product: 'book', ...this.till.sell('book') })
    await this.reload({})
    await this.post(this.till.takeWebhooks(), this.inline())
  }

  async buy({ product = 'book', lost }) {
    const isInDoubt = !this.config?.book || this.config[product] === 'handler'
    this.record({ product, isInDoubt, ...this.till.sell(product) })
    await this.deliver({ lost })
  }

  async renew(step) {
    const first = this.choose(step, ({ subscription }) => subscription)
    if (!first) return
    this.record({ product: first.product, ...this.till.renew(first.subscription) })
    await this.deliver(step)
  }

  edit({ product = 'workbook' }) {
    if (product !== 'book')
      return this.deploy({ [product]: this.config[product] === 'creates' ? null : 'creates' })
  }

  /** A handler that returns would serve a late webhook of a sale that `fulfill` has served, so those come first. */
  async rollBack() {
    if (this.previous?.course === 'handler') await this.wait({ hours: 1 })
    await super.rollBack()
  }

  /** Every buyer opens the success page again. */
  async reload() {
    for (const [id] of this.purchases.map(({ ids }) => ids))
      if (id.startsWith('cs_'))
        await this.app.orders.confirm({ id, source: 'shop', payment: id, timeoutMs: 20_000 })
  }

  confirmAll = () => this.run('payments confirm --all')

  async answer(problem, { byHand }) {
    if (problem.kind === 'handler_removed') return this.dismiss(problem)
    const named = this.namedBy(problem)
    const owed = named.filter(({ received }) => received.length === 0)
    if (byHand) for (const { parcels } of owed) parcels.push('hand')
    if (problem.kind === 'payment_held')
      await (byHand || owed.length === 0
        ? this.markDelivered(problem)
        : this.repair(problem, 'accept'))
    if (problem.name?.endsWith(':handler') && owed.length === 0)
      await this.runAdvised(problem, /--as handler/)
    else if (problem.kind === 'buyers_skipped') {
      const served = named.filter((each) => byHand || !owed.includes(each))
      if (served.length > 0) await this.markDelivered(problem, served)
      if (served.length < named.length) {
        await this.deploy({ [owed[0].product]: 'creates' })
        await this.runAdvised(problem, /^payments confirm/)
      }
    }
  }

  async repeatAll() {
    await this.deploy({ workbook: 'creates', club: 'creates', course: 'creates' })
    await this.step({ do: 'confirmAll' })
    await this.step({ do: 'reload' })
  }
}
