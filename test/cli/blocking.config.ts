/** The demo shop, whose loading ends with a synchronous step that lasts until the pipe on descriptor 4 closes. */
import { readFileSync, writeSync } from 'node:fs'
import { stat } from 'node:fs/promises'

export { hookledger } from '../../examples/shop/hookledger.config.ts'

await stat('.')
writeSync(1, 'loading')
readFileSync(4)
