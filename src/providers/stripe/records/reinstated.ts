/** A dispute that the Dashboard shows as "partially won" has the status `lost`. Only its balance transactions differ. */
import { amountOf, recordsIn, type Json } from './json-fields.ts'

/**
 * What came back to the seller of a lost dispute, if anything did. If the balance has another currency, the rates of
 * two days give no exact amount. The whole dispute then stands for it, so use the result only for findings.
 */
export function reinstatedOf(dispute: Json): bigint | undefined {
  const moves = recordsIn(dispute, 'balance_transactions')
  const credits = moves.filter(({ amount }) => Number(amount) > 0)
  // A second withdrawal has taken the money again.
  const withdrawals = moves.filter(({ amount }) => Number(amount) < 0)
  if (dispute['status'] !== 'lost' || credits.length === 0 || withdrawals.length > 1)
    return undefined
  if (credits.some(({ currency }) => currency !== dispute['currency']))
    return amountOf(dispute, 'amount')
  return credits.reduce((sum, each) => sum + amountOf(each, 'amount'), 0n)
}
