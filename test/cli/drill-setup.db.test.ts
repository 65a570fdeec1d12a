// @module-tag isolated
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { readSetup } from '../../src/cli/commands/testing/drill-setup.ts'
import { createDatabase } from '../../src/base/postgres/connection/pool.ts'
import { createTestDatabase } from '../support/test-database.ts'

const dump = (body) => `--
-- PostgreSQL database dump
--

\\restrict 8hXq0dV2
SELECT pg_catalog.set_config('search_path', '', false);
${body}
\\unrestrict 8hXq0dV2
`

it('runs the output of pg_dump, and names the place of an error', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'hookledger-setup-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const database = await createTestDatabase()
  onTestFinished(database.drop)
  const pool = database.pool()
  const run = (text) => {
    writeFileSync(join(folder, 'schema.sql'), text)
    return readSetup(folder, 'schema.sql')(createDatabase(pool, 'hookledger'))
  }
  await run(dump('CREATE TABLE public.carts (id integer);'))
  expect((await pool.query('table public.carts')).rows).toEqual([])
  const saved = `\uFEFF${dump('CREATE TABLE public.saved (); -- Zoë').replaceAll('\n', '\r\n')}`
  await run(saved)
  expect((await pool.query('table public.saved')).rows).toEqual([])
  await expect(async () => run(Buffer.from(saved, 'utf16le'))).rejects.toThrow('save it as UTF-8')
  await expect(run(`-- ${'🎫'.repeat(20)}\nselect 1;\ncreat table t ()`)).rejects.toMatchObject({
    code: 'HKL_CLI_USAGE',
    message: '--setup: schema.sql:3: syntax error at or near "creat"',
  })
  await expect(run(dump('\\connect shop'))).rejects.toThrow('schema.sql:7: syntax error')
  await expect(run(dump('ALTER TABLE public.carts OWNER TO vendure;'))).rejects.toThrow(
    /schema\.sql: role "vendure" does not exist; .*--no-owner/,
  )
})
