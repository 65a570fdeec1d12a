/** Calls the app's `creates`, and checks its result. */
import { coded } from '../../../base/core/failure-codes.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { money } from '../../../base/core/money.ts'
import { phrases } from '../../../base/core/stored-phrases.ts'
import type { Sale, SaleConditions } from '../options/sale.ts'
import type { OrdersSetup } from '../options/setup.ts'

/** Null if it declines. Neither its result nor its error's message is quoted, because both may name the buyer. */
export async function askCreates(
  { options }: OrdersSetup,
  sale: Sale,
): Promise<SaleConditions | null> {
  const failed = (problem: string, cause?: unknown): HookledgerError =>
    coded(
      'creates',
      new HookledgerError('HKL_ORDER_CREATES_FAILED', `orders.creates ${problem}`, { cause }),
    )
  let result: unknown
  try {
    // A copy keeps the function from changing what is stored.
    result = await options.creates?.(structuredClone(sale))
  } catch (error) {
    const { name, code } = Object(error) as Record<string, unknown>
    if (name === 'RetryAfter') throw error
    const words = [name, code].filter((each) => typeof each === 'string' && /^\w{1,60}$/.test(each))
    throw failed(
      `threw ${words.join(' ') || 'an error'} ${phrases.forSale} ${sale.id}: correct it, and the sale is retried`,
      error,
    )
  }
  if (typeof result === 'boolean') return result ? {} : null
  const conditions = checkedConditions(result)
  if (conditions !== undefined) return conditions
  throw failed(
    `has an invalid result ${phrases.forSale} ${sale.id}: return true, false or { account, minimum }, where account is a string or null, and minimum is money(minorUnits, currency)`,
  )
}

/** An array or a row that was returned by mistake must not accept the sale. */
function checkedConditions(result: unknown): SaleConditions | undefined {
  if (typeof result !== 'object' || result === null) return undefined
  const keys = Object.keys(result)
  if (keys.length === 0 || keys.some((key) => key !== 'account' && key !== 'minimum'))
    return undefined
  const { account, minimum } = result as SaleConditions
  if (account != null && (typeof account !== 'string' || account === '')) return undefined
  try {
    return {
      account,
      minimum: minimum === undefined ? minimum : money(minimum.amount, minimum.currency),
    }
  } catch {
    return undefined
  }
}
