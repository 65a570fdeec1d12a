import { stripe } from 'hookledger'
import { onTestFinished } from 'vitest'
import { serveStripeDouble } from '../../../src/dev/testing/stripe/double/serve.ts'
import { createStripeDouble } from '../../../src/dev/testing/stripe/double/stripe-double.ts'
import { ago, signed, tag } from './account.ts'

export const price = { amount: 4900, currency: 'eur' }

export async function stripeAccount() {
  const signingSecret = 'whsec_of_the_shop_0123456789'
  const double = createStripeDouble({ signingSecret, clock: () => Date.parse(ago()) })
  const served = await serveStripeDouble(double)
  onTestFinished(async () => {
    await served.close()
    double.close()
  })
  const source = stripe({
    signingSecrets: [signingSecret],
    apiKey: 'sk_test_shop',
    apiBase: served.url,
  })
  const webhooks = []
  double.onEvent((event) => webhooks.push(signed(source, event)))
  return {
    ...{ double, source, webhooks },
    pay: (outcome: 'paid' | 'processing' | 'failed' = 'paid', fields = {}) =>
      double.payPaymentIntent(
        double.createPaymentIntent({ ...price, metadata: tag, ...fields }).id,
        outcome === 'paid' ? {} : { outcome },
      ).id,
    settle: (id: string) => double.settlePaymentIntent(id, 'succeeded'),
    refund: (paymentIntent: string, amount: number) => double.refund({ paymentIntent, amount }).id,
    failRefund: double.failRefund,
    dispute: (paymentIntent: string, verdict: 'won' | 'lost') =>
      double.closeDispute(double.openDispute({ paymentIntent }).id, verdict),
    refunded: () => double.all('refund').map(({ amount }) => amount),
  }
}
