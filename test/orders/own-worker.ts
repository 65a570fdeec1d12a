/** The shop's worker, in a process that its fault plan kills. */
import { createHookledger } from 'hookledger'
import { installFaultPlanOf } from '../../src/dev/testing/fault-plan.ts'
import { partsOf } from '../../src/hookledger.ts'
import { Provider, shopConfig } from './own-shop.ts'

const { url } = JSON.parse(process.argv[2] ?? '{}') as { url: string }
installFaultPlanOf(process.env, {})
const limits = { partitionsAheadDays: 3, pollMs: 20, workBatch: 8 }
const hookledger = createHookledger({ ...shopConfig(new Provider()), database: url, limits })
await (await partsOf(hookledger).worker({ loops: 2 })).start()
console.log('ready 0')
