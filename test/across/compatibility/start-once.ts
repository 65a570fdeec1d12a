/** Starts the app in the version that runs it, and stops it again. */
import pg from 'pg'
import { createApp } from './app.ts'

const pool = new pg.Pool({ connectionString: process.argv[2] })
const { hookledger } = createApp(pool, process.argv[3], async () => {})
await hookledger.start()
await hookledger.stop()
await pool.end()
