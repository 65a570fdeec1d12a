// @module-tag isolated
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { writeDevFile } from '../../src/cli/dev/dev-file.ts'
import { createHookledgerDatabase } from '../support/hookledger-database.ts'
import type { TestDatabase } from '../support/test-database.ts'
import { run } from './memory-world.ts'

const config = join(import.meta.dirname, 'poison.config.ts')
let database: TestDatabase
let directory: string

beforeAll(async () => {
  database = await createHookledgerDatabase()
  directory = mkdtempSync(join(tmpdir(), 'hookledger-console-'))
  writeDevFile(directory, {
    url: 'http://127.0.0.1:4000',
    databaseUrl: database.url,
    pid: process.pid,
    providerUrl: 'http://127.0.0.1:2',
    emailUrl: 'http://127.0.0.1:3/emails',
  })
})
afterAll(async () => {
  rmSync(directory, { recursive: true })
  await database.drop()
})

describe('hookledger console beside a running `dev`', () => {
  const address = async (...line: string[]) => {
    const variables = { HOOKLEDGER_DATA_DIR: directory }
    const { code, stdout, stderr } = await run(['console', ...line, '--config', config], {
      variables,
    })
    expect([code, stderr]).toEqual([0, ''])
    return stdout.trim()
  }

  it('leads to that, with the key that it may ask for', async () => {
    for (const line of [[], ['--url', 'http://127.0.0.1:4000/']])
      expect(await address(...line)).toContain('http://127.0.0.1:4000/console/auth/key?key=')
  })

  it('gives the key of another server on the same database', async () => {
    const told = await address('--url', 'http://127.0.0.1:4001')
    expect(told).toMatch(/^http:\/\/127\.0\.0\.1:4001\/console\/auth\/key\?key=\S{20,}$/)
  })
})
