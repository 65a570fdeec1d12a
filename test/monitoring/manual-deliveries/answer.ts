/** Gives one answer. The patterns of `fatal` match its statements in turn, and it is killed before it sends the last. */
import { createHookledger } from 'hookledger'
import { partsOf } from '../../../src/hookledger.ts'
import { markDelivered } from '../../../src/monitoring/manual-deliveries/delivered.ts'
import { shopConfig, withoutCreates } from '../../orders/sales/shop.ts'
import { killAt } from './kill-at.ts'

const { url, access, id, fatal } = JSON.parse(process.argv[2])
killAt(fatal)
const hookledger = createHookledger({ ...shopConfig(access, withoutCreates), database: url })
console.log('ready 0')
await markDelivered(partsOf(hookledger), [id], { reason: 'served', actor: 'ada' }, true)
await hookledger.stop()
