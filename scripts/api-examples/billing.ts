/** Examples for the API reference. Each method has the name of a call, and its body is printed. */
import type { AppTransaction, Billing } from 'hookledger'

declare const billing: Billing
declare const tx: AppTransaction
declare const form: FormData
declare const subject: string
declare const order: string
declare const jobId: string
declare const requestId: string

export const examples = {
  async 'billing.checkout'() {
    const successUrl = 'https://example.com/thanks?id={CHECKOUT_SESSION_ID}'
    const { url } = await billing.checkout({ subject, product: 'team', quantity: 5, successUrl })
    return Response.redirect(url, 303)
  },
  async 'billing.confirm'() {
    const { outcome } = await billing.confirm({ id: 'cs_1', subject })
    return outcome // 'decided', 'pending' or 'unknown'
  },
  'billing.tag'() {
    const metadata = billing.tag(subject)
    return { mode: 'subscription', metadata, subscription_data: { metadata } }
  },
  async 'billing.portal'() {
    const { url } = await billing.portal({ subject, returnUrl: 'https://example.com/account' })
    return Response.redirect(url, 303)
  },
  async 'billing.prices'() {
    for (const { product, amount, currency } of await billing.prices({ currency: 'eur' }))
      console.log(product, amount, currency)
  },
  'billing.isProduct'() {
    if (!billing.isProduct(form.get('product'))) throw new Error('Unknown product')
  },
  async 'billing.overview'() {
    const { plan, balances } = await billing.overview(subject)
    console.log(plan?.product, plan?.state, balances)
  },
  async 'billing.has'() {
    if (!(await billing.has(subject, 'pro'))) throw new Error('This needs the Pro plan.')
  },
  async 'billing.limit'() {
    await billing.limit(subject, 'projects', { tx })
  },
  async 'billing.access'() {
    const { entitlements, balances } = await billing.access(subject)
    console.log(entitlements['seats'], balances['tokens'])
  },
  async 'billing.history'() {
    const { cursor } = await billing.history({ subject, credit: 'tokens' })
    if (cursor) await billing.history({ subject, credit: 'tokens', cursor })
  },
  async 'billing.balance'() {
    await billing.balance(subject, 'tokens')
  },
  async 'billing.spend'() {
    const { ok } = await billing.spend({ subject, credit: 'tokens', amount: 25, key: jobId })
    if (!ok) throw new Error('This costs 25 tokens.')
  },
  async 'billing.reserve'() {
    const { ok } = await billing.reserve({ subject, credit: 'tokens', amount: 200, key: jobId })
    if (!ok) throw new Error('This needs 200 tokens.')
  },
  async 'billing.settle'() {
    await billing.settle({ subject, credit: 'tokens', amount: 140, key: jobId })
  },
  async 'billing.unspend'() {
    await billing.unspend({ subject, credit: 'tokens', key: jobId })
  },
  async 'billing.grantCredits'() {
    await billing.grantCredits({
      subject,
      credit: 'tokens',
      amount: 100,
      key: 'welcome',
      reason: 'Sign-up bonus',
      actor: 'app',
    })
  },
  async 'billing.report'() {
    await billing.report({ subject, meter: 'events', amount: 1, key: requestId })
  },
  async 'billing.usage'() {
    const { used, periodEnd } = await billing.usage(subject, 'events')
    console.log(`${used} events in the period that ends at ${periodEnd}`)
  },
  async 'billing.change'() {
    const action = await billing.change({ subject, key: requestId, product: 'team', quantity: 5 })
    if (action.status === 'needs_payment') console.log('Pay at', action.url)
  },
  async 'billing.cancel'() {
    await billing.cancel({ subject, key: requestId, when: 'period_end' })
  },
  async 'billing.resume'() {
    await billing.resume({ subject, key: requestId })
  },
  async 'billing.refund'() {
    // Refunds 5.00 USD of a sale in dollars. Repeating the key refunds nothing more.
    await billing.refund({ order, amount: 500, key: 'ticket-81', reason: 'Outage', actor: 'ada' })
  },
  async 'billing.account'() {
    const { status, accessUntil } = await billing.account(subject)
    if (status === 'past_due') console.log('Please pay before', accessUntil)
  },
  async 'billing.statement'() {
    const { next, currency } = await billing.statement({ subject })
    console.log(next?.at, next?.amount, currency)
  },
  async 'billing.invoices'() {
    await billing.invoices({ subject })
  },
  async 'billing.quote'() {
    const { dueNow, refusal } = await billing.quote({ subject, product: 'team' })
    console.log(refusal ?? dueNow)
  },
  async 'billing.buy'() {
    const action = await billing.buy({ subject, product: 'pack', key: requestId })
    if (action.status === 'needs_payment') console.log('Pay at', action.url)
  },
  async 'billing.setTopUp'() {
    await billing.setTopUp({
      subject,
      credit: 'tokens',
      product: 'pack',
      below: 200,
      maxPerMonth: 5,
      actor: 'buyer',
    })
  },
  async 'billing.removeTopUp'() {
    await billing.removeTopUp({ subject, credit: 'tokens', actor: 'buyer' })
  },
  async 'billing.takeBackCredits'() {
    await billing.takeBackCredits({
      subject,
      credit: 'tokens',
      amount: 900,
      key: 'ticket-82',
      reason: 'Granted by mistake',
      actor: 'support',
    })
  },
  async 'billing.previewTakeBack'() {
    await billing.previewTakeBack({ subject, credit: 'tokens', amount: 900 })
  },
  async 'billing.moveSubscription'() {
    await billing.moveSubscription({
      subscription: 'sub_1',
      to: 'org:7',
      reason: 'Bought for the team',
      actor: 'support',
    })
  },
  async 'billing.previewMove'() {
    await billing.previewMove({ subscription: 'sub_1', to: 'org:7' })
  },
}
