/** One call of the cron route, in a process that dies at a failpoint. */
import * as current from 'hookledger'
import pg from 'pg'
import { installFailpoints } from '../../../src/base/core/failpoints.ts'
import { shopOptions } from './config.ts'

const { url, kind, apiBase, step } = JSON.parse(process.argv[2] ?? '{}')
const die = () => process.kill(process.pid, 'SIGKILL')
installFailpoints((reached) => void (reached === step && die()))

const pool = new pg.Pool({ connectionString: url })
const app = current.createHookledger(shopOptions(current, { kind, pool, apiBase }))
await app.runOnce({ budgetMs: 60_000, checks: false })
await app.stop()
await pool.end()
