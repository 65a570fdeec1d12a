/** Gives one answer for billing. The patterns of `fatal` match its statements in turn, and it is killed before it sends the last. */
import { createHookledger, stripe } from 'hookledger'
import { partsOf } from '../../../src/hookledger.ts'
import { answerSales } from '../../../src/monitoring/manual-deliveries/answers.ts'
import { killAt } from './kill-at.ts'

const { url, source, products, id, choices, fatal } = JSON.parse(process.argv[2])
killAt(fatal)
const paid = ({ db }) => db.query('insert into public.hook_runs default values')
const hookledger = createHookledger({
  database: url,
  sources: { stripe: stripe(source) },
  billing: { products, inTransaction: { paid } },
})
console.log('ready 0')
await answerSales(partsOf(hookledger), [id], choices, { reason: 'served', actor: 'ada' })
await hookledger.stop()
