/** Examples for the API reference. Each method has the name of a call, and its body is printed. */
import { stripe } from 'hookledger'
import {
  adyen,
  clerk,
  defineSource,
  github,
  gocardless,
  hmac,
  hmacSigning,
  lemonSqueezy,
  matchSignature,
  mollie,
  paddle,
  paypal,
  paystack,
  perAccount,
  polar,
  razorpay,
  resend,
  revenueCat,
  sellerApi,
  shopify,
  square,
  type Listing,
  type SourceSettings,
} from 'hookledger/providers'

declare const secret: string
declare const apiKey: string
declare const settings: SourceSettings
declare const listings: Listing[]
declare const findMerchant: (id: string) => Promise<{ secret: string; apiKey: string } | null>
declare const listMerchantIds: () => Promise<string[]>

export const examples = {
  adyen() {
    adyen({ signingSecrets: [process.env.ADYEN_HMAC_KEY] })
  },
  clerk() {
    clerk({ signingSecrets: [process.env.CLERK_WEBHOOK_SECRET] })
  },
  github() {
    github({ signingSecrets: [process.env.GITHUB_WEBHOOK_SECRET] })
  },
  gocardless() {
    gocardless({ signingSecrets: [process.env.GOCARDLESS_WEBHOOK_SECRET] })
  },
  paystack() {
    paystack({ signingSecrets: [process.env.PAYSTACK_SECRET_KEY] })
  },
  razorpay() {
    razorpay({ signingSecrets: [process.env.RAZORPAY_WEBHOOK_SECRET] })
  },
  resend() {
    resend({ signingSecrets: [process.env.RESEND_WEBHOOK_SECRET] })
  },
  revenueCat() {
    revenueCat({ signingSecrets: [process.env.REVENUECAT_WEBHOOK_SECRET] })
  },
  shopify() {
    shopify({ signingSecrets: [process.env.SHOPIFY_WEBHOOK_SECRET] })
  },
  square() {
    square({ signingSecrets: [secret], url: 'https://example.com/webhooks/square' })
  },
  lemonSqueezy() {
    lemonSqueezy({ signingSecrets: [secret], apiKey, storeId: '1234' })
  },
  mollie() {
    mollie({ apiKey: process.env.MOLLIE_API_KEY })
  },
  paddle() {
    paddle({ signingSecrets: [secret], apiKey })
  },
  paypal() {
    const { PAYPAL_WEBHOOK_ID, PAYPAL_CLIENT_ID, PAYPAL_SECRET, PAYPAL_MERCHANT_ID } = process.env
    paypal({
      signingSecrets: [PAYPAL_WEBHOOK_ID],
      apiKey: `${PAYPAL_CLIENT_ID}:${PAYPAL_SECRET}`,
      merchantId: PAYPAL_MERCHANT_ID,
    })
  },
  polar() {
    polar({ signingSecrets: [secret], apiKey })
  },
  hmac() {
    hmac({
      signingSecrets: [secret],
      header: 'x-signature',
      prefix: 'sha256=',
      describe: ({ field }) => ({ id: field('id'), type: field('type') }),
    })
  },
  hmacSigning() {
    hmacSigning(settings, { header: 'acme-signature', encoding: 'base64' })
  },
  matchSignature() {
    defineSource('acme', { signingSecrets: [secret] }, ({ secrets }) => ({
      verify: ({ headers }) => matchSignature(headers('acme-token'), secrets),
      describe: ({ field }) => ({ id: field('id'), type: field('type') }),
    }))
  },
  defineSource() {
    defineSource('acme', { signingSecrets: [secret] }, (settings) => ({
      ...hmacSigning(settings, { header: 'acme-signature' }),
      describe: ({ field }) => ({ id: field('id'), type: field('type') }),
    }))
  },
  async perAccount() {
    perAccount(stripe, {
      async find(id) {
        const merchant = await findMerchant(id)
        return merchant && { signingSecrets: [merchant.secret], apiKey: merchant.apiKey }
      },
      list: listMerchantIds,
    })
  },
  sellerApi() {
    sellerApi('acme', settings, listings, (isLive) => ({
      base: isLive ? 'https://api.acme.example' : 'https://sandbox.acme.example',
      callsPerMinute: 100,
    }))
  },
}
