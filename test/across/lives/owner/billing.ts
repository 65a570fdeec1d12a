/** An app with billing. Every payment buys 100 credits, and three products also give an entitlement that can be renamed. */
import { demand } from '../oracle/history.ts'
import { names } from './oracle.ts'
import { Shop } from './shop.ts'

const credits = 100
const entitling = ['course', 'plan', 'club']

export class BillingShop extends Shop {
  static providers = ['stripe', 'stripe', 'stripe', 'polar', 'paddle', 'lemon']
  static steps = ['subscribe', 'renew', 'edit', 'rename', 'sync', 'rollBack']

  credit = 'tokens'
  /** By subject. */
  spent = new Map()
  choice = this.drawn.givesRest ? ` --rest --given tokens=${credits}` : ''

  options({ listed, entitlement }) {
    const productOf = (name) => ({
      ids: { shop: this.till.priceOf(name) },
      credits: { [this.credit]: credits },
      ...(entitling.includes(name) && { entitlements: [entitlement] }),
    })
    return {
      ...(this.drawn.hasHandler && { handlers: [this.servingHandler('handler')] }),
      billing: {
        products: Object.fromEntries(listed.map((name) => [name, productOf(name)])),
        sharedAccount: Boolean(this.drawn.sharedAccount),
        subject: ({ reference }) => reference,
        ...(this.hasHook && { inTransaction: { paid: () => this.failIfBroken() } }),
      },
    }
  }

  open = () => this.deploy({ listed: ['book', 'course', 'plan'], entitlement: 'exports' })
  subscribe = (step) => this.buy({ ...step, product: 'plan' })
  rename = () => this.deploy({ entitlement: `${this.config.entitlement}_2` })

  /**
   * A buyer spends some credits, a deploy renames them, and another buyer pays. The owner may sync first, and then
   * restores the name. That leaves the second buyer without credits that the app can spend.
   */
  async renameCredit({ who }) {
    await this.step({ do: 'buy' })
    const { subject } = this.purchases.at(-1)
    await this.app.billing.spend({ subject, credit: 'tokens', amount: 40, key: 'job' })
    this.spent.set(subject, 40)
    this.credit = 'coins'
    await this.deploy()
    await this.buy({})
    await this.wait({ hours: 25 })
    const problem = (await this.problems()).find(({ kind }) => kind === 'credit_missing')
    demand(problem?.action.includes('restore its name'), 'no advice restores a name', problem)
    const { renamed_credits: renamed } = JSON.parse(await this.run('billing sync --json'))
    const listed = renamed.flatMap((each) => each.bought_since.map((sale) => sale.subject))
    const later = this.purchases.at(-1).subject
    demand(listed.includes(later), 'a buyer under the new name is not listed', renamed)
    if (who) await this.runAdvised(problem, /^billing sync --grant-credits/)
    const { balances } = await this.app.billing.access(subject)
    demand(balances.coins <= credits - 40, 'spent credits were given back', { subject, balances })
    this.credit = 'tokens'
    await this.deploy()
  }

  /** The bad deploy brings the app's first hook. */
  outage(step) {
    this.hasHook = true
    return super.outage(step)
  }

  /** Lemon Squeezy counts its orders up, so with `who` the mistyped id is that of the next one. */
  async mistype(step) {
    if (!step.who || this.drawn.provider !== 'lemon') return super.mistype(step)
    const buy = () => this.step({ do: 'buy' }).then(() => Number(this.purchases.at(-1).ids[1]))
    const [first, second] = [await buy(), await buy()]
    const next = 2 * second - first
    await this.markUnknown(`order-${next}`)
    demand((await buy()) === next, 'the simulator has given another id', next)
  }

  /** With `changesMind`, the owner first says that they give all of it. */
  async markDelivered(problem, purchases) {
    if (!this.choice || this.drawn.changesMind) await super.markDelivered(problem, purchases)
    if (!this.choice) return
    for (const { ids } of purchases) await this.run(`payments delivered ${ids[0]}${this.choice}`)
  }

  async takeBack(problem, id) {
    await super.takeBack(problem, id)
    if (problem.action.includes('billing sync')) await this.sync()
  }

  serveByHand = async ({ subject, ids, parcels }) => {
    await this.run(
      `credits grant ${subject} tokens ${credits} --key ${ids[0]} --reason skipped --unrelated`,
    )
    parcels.push('hand')
  }

  idsToAnswer = ({ ids }) => (this.drawn.provider === 'stripe' ? ids : ids.slice(0, 1))

  async sync() {
    const printed = await this.run('billing sync --apply')
    this.hasUnfinishedSync ||= printed.includes('Not finished')
  }

  async rollBack() {
    await super.rollBack()
    // The events of an unfinished sync wait for its catalogue, until the owner retires that.
    if (this.hasUnfinishedSync) for (const each of this.purchases) each.countedBy.add('rolled_back')
  }

  async edit({ product = 'workbook' }) {
    const { listed } = this.config
    if (!listed.includes(product)) await this.deploy({ listed: [...listed, product] })
  }

  async buy({ product = 'book', lost }) {
    const subject = `user:${this.purchases.length}`
    this.record({ product, subject, ...this.till.sell(product, subject) })
    await this.deliver({ lost })
  }

  async renew(step) {
    const { product, subject, subscription } = this.choose(step, (each) => each.subscription) ?? {}
    if (!subscription || !this.till.renew) return
    this.record({ product, subject, subscription, ...this.till.renew(subscription) })
    await this.deliver(step)
  }

  /**
   * Credits that the owner did not give go to a subject's payments in turn, and any excess to the last. A renewal can be
   * served before an earlier payment, so those with a lot come first. Only the balance says how many were served.
   */
  async count() {
    await this.#checkHandler((runs) => runs <= 1, 'the work of a handler was done twice')
    const lots = {
      about: await this.rows(`select order_id from hookledger.credit_lots where credit = 'tokens'`),
    }
    const inTurn = this.purchases.toSorted((a, b) => names(lots, b) - names(lots, a))
    for (const subject of new Set(this.purchases.map((each) => each.subject))) {
      const own = inTurn.filter((each) => each.subject === subject)
      const { balances, entitlements } = await this.app.billing.access(subject)
      let left =
        (balances.tokens + (this.spent.get(subject) ?? 0)) / credits -
        own.flatMap(({ parcels }) => parcels).length
      demand(Number.isInteger(left) && left >= 0, 'credits are missing', { subject, balances })
      for (const purchase of own) {
        const granted = purchase === own.at(-1) ? left : Math.min(left, 1 - purchase.parcels.length)
        left -= granted
        purchase.received = [...purchase.parcels, ...Array(granted).fill('billing')]
        // Whoever serves a payment by hand also sees to its access.
        const isLacking =
          granted > 0 &&
          entitling.includes(purchase.product) &&
          !entitlements[this.config.entitlement]
        // A rollback can take a price out of the catalogue after its sale.
        purchase.isInDoubt = !this.config.listed.includes(purchase.product)
        // A subscriber whose payment was served by hand is still owed the subscription's access.
        purchase.isInDoubt ||=
          Boolean(purchase.subscription) && !entitlements[this.config.entitlement]
        // After "Give the rest", billing must still grant the sale, and needs its user for that.
        purchase.awaitsRest = this.choice && purchase.parcels.length > 0 && !names(lots, purchase)
        purchase.lacks = isLacking ? 'an entitlement' : undefined
      }
    }
  }

  /** A handler beside billing has work of its own for each checkout, which the owner does only during an outage. */
  async #checkHandler(holds, rule) {
    if (!this.drawn.hasHandler) return
    const served = await this.rows('select sale from shop.served')
    for (const { ids, isHandledByHand = false } of this.purchases) {
      const runs = served.filter(({ sale }) => ids.includes(sale)).length + Number(isHandledByHand)
      if (ids[0].startsWith('cs_')) demand(holds(runs), rule, ids)
    }
  }

  async finish() {
    await super.finish()
    await this.#checkHandler((runs) => runs === 1, 'the work of a handler was never done')
  }

  async answer(problem, { byHand }) {
    const named = this.namedBy(problem)
    if (problem.kind === 'rolled_back')
      return this.runAdvised({ ...problem, action: problem.about }, /^migrate --retire/)
    if (problem.kind === 'entitlement_missing')
      return named.some(({ lacks }) => lacks) && this.runAdvised(problem, /^billing sync --apply/)
    if (problem.kind === 'credit_missing')
      return this.runAdvised(problem, /^billing sync --grant-credits/)
    // On Lemon Squeezy, only the lost webhook had the buyer's tag.
    if (problem.kind === 'wait_overdue')
      return this.run(
        `subject link ${named[0].customer} ${named[0].subject} --source shop --reason lost`,
      )
    for (const purchase of named) await this.edit(purchase)
    await this.count()
    const served = byHand ? named.filter(({ received }) => received.length === 0) : []
    for (const purchase of served) await this.serveByHand(purchase)
    if (served.length > 0) await this.markDelivered(problem, served)
    if (served.length === 0 || problem.kind === 'unknown_price') await this.sync()
  }

  async repeatAll() {
    await this.deploy({ listed: ['book', ...entitling, 'workbook'] })
    await this.run('billing sync --grant-credits --apply')
  }
}
