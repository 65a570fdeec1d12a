/**
 * The ways to buy. Each yields the changes at Stripe, between which anything else can happen, and tells `sold` what
 * a buyer has paid for: the sale's id, and how many items it has.
 */
import { club, ebook } from '../scene.ts'

const session = (options, buyer?, finish?) =>
  function* ({ seller, metadata, tag, sold }) {
    const { id } = seller.createSession({
      lines: ebook,
      metadata,
      paymentIntentMetadata: tag,
      ...options,
    })
    if (finish) yield () => seller.completeSession(id, buyer)
    yield () => seller[finish ?? 'completeSession'](id)
    sold(id)
  }

const invoice = (options = {}, balance = 0) =>
  function* ({ seller, metadata, sold, customer }) {
    const { id } = seller.createInvoice({
      customer: customer(balance),
      lines: ebook,
      metadata,
      ...options,
    })
    yield () => seller.payInvoice(id)
    sold(id, options.lines?.length)
  }

/** Starts a subscription in Checkout, whose later invoices have the same metadata. */
function* subscribe({ seller, metadata, sold }) {
  const { id } = seller.createSession({ lines: club, metadata, subscriptionMetadata: metadata })
  const { subscription } = yield () => seller.completeSession(id)
  sold(id)
  return subscription
}

const change = (price) =>
  function* (sale) {
    const id = yield* subscribe(sale)
    const changed = yield () =>
      sale.seller.changeSubscription(id, { price, proration: 'always_invoice' })
    if (price === 'price_gold') sale.sold(changed.latest_invoice, 0)
  }

/** The manual says to decline a payment that will be attached. */
const deposit = { deposit: 'yes' }

/** `total` is that of a row that this kind can pay. `needsFetch` means that Stripe does not copy the tag to the payment. */
export const kinds = {
  checkout: { total: 4900, play: session({}) },
  receipt: { total: 4900, play: session({ invoiceCreation: true }) },
  debit: { total: 4900, play: session({}, { outcome: 'unpaid' }, 'asyncPaymentSucceeded') },
  capture: { total: 4900, play: session({ manualCapture: true }, {}, 'captureSession') },
  free: { play: session({ coupon: 'FREE' }) },
  'free receipt': { play: session({ coupon: 'FREE', invoiceCreation: true }) },
  member: {
    total: 900,
    needsFetch: true,
    play: session({ lines: club, paymentIntentMetadata: undefined }),
  },
  trial: { play: session({ lines: club, trialDays: 7 }) },
  invoice: { total: 4900, needsFetch: true, play: invoice() },
  taxed: { total: 5880, needsFetch: true, play: invoice({ taxPercent: 20 }) },
  credit: { total: 4900, needsFetch: true, play: invoice({}, -4900) },
  'part credit': { play: invoice({}, -900) },
  largest: { play: invoice({ lines: Array(250).fill(ebook[0]) }) },
  link: {
    *play({ seller, metadata, sold }) {
      const { id } = seller.openPaymentLink(seller.createPaymentLink({ lines: ebook, metadata }).id)
      yield () => seller.declineSession(id)
      yield () => seller.completeSession(id)
      sold(id)
    },
  },
  bare: {
    total: 700,
    *play({ seller, metadata, sold }) {
      const { id } = seller.createPaymentIntent({ amount: 700, metadata })
      yield () => seller.payPaymentIntent(id)
      sold(id, 0)
    },
  },
  parts: {
    total: 4900,
    needsFetch: true,
    *play({ seller, metadata, sold, customer }) {
      const { id } = seller.createInvoice({ customer: customer(), lines: ebook, metadata })
      for (const amount of [900, 4000]) {
        const intent = seller.createPaymentIntent({ amount, metadata: deposit }).id
        yield () => seller.payPaymentIntent(intent)
        yield () => seller.attachPayment(id, intent)
      }
      sold(id)
    },
  },
  attached: {
    total: 4900,
    needsFetch: true,
    *play({ seller, metadata, sold, customer }) {
      const { id } = seller.createInvoice({ customer: customer(), lines: ebook, metadata })
      const checkout = seller.createSession({ metadata: deposit }).id
      const { payment_intent: intent } = yield () => seller.completeSession(checkout)
      yield () => seller.attachPayment(id, intent)
      sold(id)
    },
  },
  anchor: {
    *play({ seller, metadata, sold, customer }) {
      const anchor = Math.floor(Date.now() / 1000) + 20 * 86_400
      const input = { customer: customer(), ...club[0], metadata, anchor }
      sold((yield () => seller.createSubscription(input)).latest_invoice)
    },
  },
  renewal: {
    *play(sale) {
      const id = yield* subscribe(sale)
      const renew = () => sale.seller.renewSubscription(id, { outcome: 'failed' })
      const { latest_invoice: open } = yield renew
      yield () => sale.seller.payInvoice(open)
      sale.sold(open, 1, { isRenewal: true })
    },
  },
  'link renewal': {
    who: 'own',
    *play({ seller, metadata, sold }) {
      const { id } = seller.openPaymentLink(seller.createPaymentLink({ lines: club, metadata }).id)
      const { subscription } = yield () => seller.completeSession(id)
      sold(id)
      const { latest_invoice: paid } = yield () => seller.renewSubscription(subscription)
      sold(paid, 1, { isRenewal: true, lacksMetadata: true })
    },
  },
  upgrade: { play: change('price_gold') },
  downgrade: { play: change('price_lite') },
  closing: {
    *play(sale) {
      const id = yield* subscribe(sale)
      yield () => sale.seller.cancelSubscription(id, { prorate: true, invoiceNow: true })
    },
  },
  'failed debit': {
    *play({ seller, metadata }) {
      const { id } = seller.createSession({ lines: ebook, metadata })
      yield () => seller.completeSession(id, { outcome: 'unpaid' })
      yield () => seller.asyncPaymentFailed(id)
    },
  },
}

/** Billing's own sales, each for 100 credits. */
export const billingKinds = {
  plan: ({ subject, ...sale }) =>
    session({ lines: [{ price: 'price_plan' }], clientReferenceId: subject })(sale),
  pack: ({ subject, ...sale }) =>
    session({
      lines: [{ price: 'price_pack' }],
      clientReferenceId: subject,
      invoiceCreation: true,
    })(sale),
}
