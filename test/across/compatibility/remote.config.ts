/** An app whose options come from the test that starts it. See `remote-app.ts`. */
import { createHookledger, stripe } from 'hookledger'
import pg from 'pg'
import { pricedOptions } from './priced-shop.ts'
import { shopOptions } from './shop.ts'

// JSON has no functions, so the value 'hang()' stands for a hook that never returns.
const { source, hasShop, checkout, prices, handler, ...options } = JSON.parse(
  process.env['APP_OPTIONS'],
  (_, value) => (value === 'hang()' ? () => new Promise(() => {}) : value),
)

export const pool = new pg.Pool({
  connectionString: process.env['DATABASE_URL'],
  allowExitOnIdle: true,
})

export const hookledger = createHookledger({
  environment: 'test',
  sources: { stripe: stripe(source) },
  gather: { callsPerSecond: 1000, callsPerSecondPerAccount: 1000 },
  ...(hasShop && shopOptions(pool)),
  ...(prices && pricedOptions(prices)),
  // Earlier releases lack their imports, so these are loaded only on request.
  ...(handler && (await import('./handler-shop.ts')).handlerOptions(handler)),
  ...(checkout && (await import('./checkout-shop.ts')).checkoutOptions(pool, checkout)),
  ...options,
})
