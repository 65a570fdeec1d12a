/** A shop with its own table of orders. Buyers can pay too little, and a deploy can drop the tag from the checkout. */
import { minute } from '../books.ts'
import { Shop } from './shop.ts'

export class RowsShop extends Shop {
  static providers = ['stripe', 'mollie', 'paypal']
  static steps = [
    'underpay',
    'underpay',
    'payRest',
    'lowerTotal',
    'dropTag',
    'reload',
    'watch',
    'rollBack',
  ]

  options({ watches }) {
    const type = this.drawn.provider === 'stripe' ? 'charge.succeeded' : this.till.paidType
    return {
      handlers: watches ? [this.release.handle('shop', type, () => {})] : [],
      orders: {
        app: 'shop',
        rows: 'select id, total, currency, state from shop.carts',
        ...(this.drawn.notBefore && {
          rows: 'select * from shop.carts',
          columns: { notBefore: 'created_at' },
        }),
        fulfill: async ({ db, order, onCommit }) => {
          this.failIfBroken()
          await db.query(`update shop.carts set state = 'paid' where id = $1`, [order.id])
          onCommit(() => void this.purchaseOf(order.id).parcels.push('fulfill'))
        },
        changed() {},
      },
    }
  }

  open = () => this.deploy({ watches: false })

  /** The owner marks the row, as `fulfill` would. */
  serveByHand = async ({ row, parcels }) => {
    parcels.push('hand')
    await this.rows(`update shop.carts set state = 'paid' where id = $1`, [row])
  }

  async #order(row = `cart${this.purchases.length}`) {
    await this.rows('insert into shop.carts (id) values ($1)', [row])
    await this.pass(2 * minute)
    return this.record({ row, ids: [row], due: 0 })
  }

  async #pay(purchase, cents, step) {
    purchase.ids.push(this.till.account.start({ order: purchase.row, cents }))
    purchase.due = 1
    await this.deliver(step)
  }

  async buy(step) {
    await this.#pay(await this.#order(), 4900, step)
  }

  async underpay(step) {
    await this.#pay(Object.assign(await this.#order(), { isShort: true }), 3900, step)
  }

  /** Once the owner has accepted the smaller payment, the shop asks for no more. */
  #settleShort(step) {
    const purchase = this.choose(
      step,
      ({ isShort, parcels }) => isShort && !parcels.includes('fulfill'),
    )
    return purchase && Object.assign(purchase, { isShort: false })
  }

  async payRest(step) {
    const purchase = this.#settleShort(step)
    if (purchase) await this.#pay(purchase, 1000, step)
  }

  async lowerTotal(step) {
    await this.rows('update shop.carts set total = 3900 where id = $1', [
      this.#settleShort(step)?.row,
    ])
  }

  /** With `who`, the mistyped id is that of the next order. */
  async mistype(step) {
    if (!step.who) return super.mistype(step)
    await this.markUnknown(`cart${this.purchases.length}`)
    await this.step({ do: 'buy' })
  }

  async dropTag(step) {
    const untagged = this.drawn.provider === 'paypal' ? { custom_id: undefined } : { metadata: {} }
    const id = this.till.account.pay('paid', untagged)
    if (this.drawn.provider === 'paypal') delete this.till.account.state.unitOf(`O${id}`).custom_id
    this.record({ ids: [id] })
    await this.deliver(step)
  }

  async reload() {
    for (const { row: id, ids } of this.purchases.filter(({ row, due }) => row && due))
      await this.app.orders.confirm({ id, source: 'shop', payment: ids.at(-1), timeoutMs: 20_000 })
  }

  /** The dump has one open row that is paid later, and lacks another. With `debit`, that payment is under way. */
  async restore(step) {
    this.openInDump = await this.#order()
    const { row: order, ids } = this.openInDump
    if (step.debit) ids.push(this.till.account.start({ order, outcome: 'processing' }))
    await this.deliver()
    await super.restore(step)
  }

  /** With `early`, a buyer has paid before the dump, and the webhook comes after it. */
  async beforeDump({ early }) {
    if (!early) return
    const purchase = Object.assign(await this.#order(), { due: 1 })
    purchase.ids.push(this.till.account.start({ order: purchase.row }))
    await this.pass(2 * minute)
    await this.work()
  }

  async lostPeriod(step) {
    if (step.early) await this.deliver()
    await this.pass(3 * minute)
    if (step.debit) {
      this.till.account.settle(Object.assign(this.openInDump, { due: 1 }).ids[1])
      await this.deliver(step)
    } else await this.#pay(this.openInDump, 4900, step)
    await this.step({ do: 'buy' })
  }

  /** The owner inserts the lost row again, unless a new buyer, who never pays, has got its id. */
  async beforeRestart({ meanwhile }) {
    const { row } = this.purchases.at(-1)
    if (meanwhile) await this.#order(row)
    else await this.rows('insert into shop.carts (id) values ($1)', [row])
  }

  async answer(problem, { byHand }) {
    if (problem.kind === 'handler_removed') return this.dismiss(problem)
    const named = this.namedBy(problem)
    const owed = named.filter(({ received, due }) => received.length < due)
    if (problem.kind === 'buyers_skipped') {
      for (const { parcels } of owed) parcels.push('hand')
      await this.markDelivered(problem, named)
    }
    if (problem.kind === 'row_differs' && problem.action?.startsWith('Mark the row as paid'))
      for (const { row } of named)
        await this.rows(`update shop.carts set state = 'paid' where id = $1`, [row])
    if (problem.kind !== 'payment_held') return
    // The payment was for an earlier order with this id.
    if (named.some(({ due }) => due === 0)) return this.repair(problem, 'keep')
    if (!byHand && problem.action?.includes('--undo') && this.typos.has(owed[0]?.row))
      return this.takeBack(problem, owed[0].row)
    if (owed.length > 0 && !byHand) return this.repair(problem, 'accept')
    for (const { parcels } of owed) parcels.push('hand')
    await this.markDelivered(problem)
  }

  async repeatAll() {
    for (const _ of this.purchases) await this.lowerTotal({})
    await this.reload()
  }
}
