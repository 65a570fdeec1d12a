/** The items of docs/operations/going-live.md, which only a person can confirm. A test compares the two. */
import { baseProvider } from '../../../base/core/provider-traits.ts'
import type { ResolvedConfig } from '../../../library/config/options.ts'

type Heading =
  | 'Every app'
  | 'Billing'
  | 'Billing on Stripe'
  | 'Checkout'
  | 'Your own orders'
  | 'Handlers'
  | 'Custom workflows'
  | 'Polar, Paddle and Lemon Squeezy'
  | 'Inline handlers'

export const confirmations: Readonly<Record<Heading, readonly string[]>> = {
  'Every app': [
    'Production has its own database, with backups.',
    'No staging site or other copy has the live key.',
    'Each deployment runs `npx hookledger migrate` and `npx hookledger doctor`.',
    '`npx hookledger drill` passes.',
    '`npx hookledger notify test` reaches your team.',
    'Your team can sign in to the console, and `/metrics` is private.',
    'You have made and refunded one real purchase, and checked it with `explain`.',
  ],
  Billing: [
    'If you sell subscriptions, you have read what you must decide.',
    'Existing customers have moved in.',
  ],
  'Billing on Stripe': ['`npx hookledger rehearse` shows what you expect your customers to get.'],
  Checkout: [
    '`products` has the price ids of live mode, and each product has a tax code.',
    '`creates` takes every sale, unless another app or billing shares the account.',
    '`createsFrom` is before your first live sale, and no other webhook fulfills sales from then on.',
    'If you use `DOWNLOAD_SECRET`, it is random, and is kept with your backups.',
  ],
  'Your own orders': [
    'Every payment has its tag, and `total` is what the buyer pays, in minor units.',
    'Your own cancellation cannot overwrite a paid row.',
    'The old webhook no longer fulfills.',
    'Support knows how to resolve a held payment, and only those who may refund have the role `operator`.',
  ],
  Handlers: [
    'Each handler writes only through `db` or a joinable client, and calls other services through the outbox.',
    'No handler depends on the order in which events arrive, or on a payment having only one event.',
    "Your own migrations create the handlers' tables, because `setup` never runs in production.",
    'The ids that an old webhook has processed are imported, and that webhook is off.',
  ],
  'Custom workflows': ['The existing orders are imported.'],
  'Polar, Paddle and Lemon Squeezy': [
    "You have a reminder to replace the API key. By default, Polar's lasts 30 days, Paddle's 90 days and Lemon Squeezy's a year.",
  ],
  'Inline handlers': [
    'The table has the ids that an old webhook has processed.',
    'If you use Drizzle or Prisma, your schema declares the table.',
    'The provider shows the response 200 for a real event.',
    'Each handler writes only through `db` or a joinable client, and does not depend on the order in which events arrive.',
    'The services that a handler calls pass the porting checklist, and send email only in `onCommit`.',
    'On Stripe, the event destination has the snapshot payload style, and no sale is recorded while its `payment_status` is `unpaid`.',
    'You are alerted when the route responds with 400, 413 or 503, because an event is lost once its sender gives up.',
  ],
}

/** Those for the features in use. */
export function confirmationsFor(config: ResolvedConfig): string[] {
  const { billing, orders, handlers, workflows } = config
  const sources = [...config.sources.values()]
  const sourcesAt = (...providers: string[]): typeof sources =>
    sources.filter(({ source }) => providers.includes(baseProvider(source.provider)))
  const applies: Record<Heading, boolean> = {
    'Every app': true,
    Billing: billing !== null,
    'Billing on Stripe': sourcesAt('stripe').some(({ name }) => billing?.catalogue.byId.has(name)),
    Checkout: orders?.options.creates !== undefined,
    'Your own orders': orders?.rows.hasTable === true,
    Handlers: handlers.length > 0,
    'Custom workflows': workflows.some(({ builtIn }) => builtIn === undefined),
    'Polar, Paddle and Lemon Squeezy': sourcesAt('polar', 'paddle', 'lemonsqueezy').length > 0,
    'Inline handlers': false,
  }
  return Object.entries(confirmations).flatMap(([heading, items]) =>
    applies[heading as Heading] ? items : [],
  )
}
