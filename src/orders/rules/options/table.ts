/** Declares each option of `orders` once. The known names, the checks of types and the version follow from it. */
import { fingerprint } from '../../../base/core/fingerprint.ts'
import type { OrdersOptions } from './options.ts'

type TypeName<Value> = [Value] extends [boolean]
  ? 'boolean'
  : [Value] extends [(...input: never) => unknown]
    ? 'function'
    : 'other'

interface Declaration<Value> {
  /** An option of the type `other` needs its own check in `checkOptions`. */
  readonly type: TypeName<NonNullable<Value>>
  /** What the option adds to the version. A falsy result adds nothing, so an unset option leaves it as it was. */
  readonly version?: (options: OrdersOptions) => unknown
}

/** The order of the entries is part of the version, so add a new one at the end. */
export const ordersOptions: {
  readonly [Name in keyof Required<OrdersOptions>]: Declaration<OrdersOptions[Name]>
} = {
  app: { type: 'other' },
  rows: { type: 'other' },
  fulfill: { type: 'function' },
  changed: { type: 'function' },
  resend: { type: 'function' },
  idOf: { type: 'function' },
  keepBuyers: { type: 'boolean' },
  aliases: { type: 'other', version: ({ aliases }) => aliases },
  columns: { type: 'other', version: ({ columns }) => columns },
  autoCapture: { type: 'boolean', version: ({ autoCapture }) => autoCapture },
  accounts: { type: 'boolean', version: ({ accounts }) => accounts && 'accounts' },
  creates: { type: 'function' },
  createsFrom: {
    type: 'other',
    version: ({ creates, createsFrom }) => creates && createsFrom?.toISOString(),
  },
  fetchSale: { type: 'boolean', version: ({ fetchSale }) => fetchSale && 'fetchSale' },
  acceptPaidRows: {
    type: 'boolean',
    version: ({ acceptPaidRows }) => acceptPaidRows && 'acceptPaidRows',
  },
}

/** Every version begins with the app, its rows and the sources' event types. */
export function ordersVersion(options: OrdersOptions, sources: unknown): string {
  const parts = Object.values(ordersOptions).map(({ version }) => version?.(options))
  return fingerprint([options.app, options.rows, sources, ...parts.filter(Boolean)])
}
