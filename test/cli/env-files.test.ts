import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { writeDevFile } from '../../src/cli/dev/dev-file.ts'
import { loadEnvFiles } from '../../src/cli/env-files.ts'

let cwd: string
beforeEach(() => void (cwd = mkdtempSync(join(tmpdir(), 'hookledger-env-'))))
afterEach(() => rmSync(cwd, { recursive: true }))

function load(command, files, variables = {}) {
  for (const [name, content] of Object.entries(files)) writeFileSync(join(cwd, name), content)
  return { line: loadEnvFiles(command, cwd, variables), variables }
}

const production = {
  '.env': 'DATABASE_URL=postgres://db\nDIRECT=postgresql://db\nPGHOST=db\nKEY=rk_live_1\nSHOP=tea',
}

it('prefers set variables, then .env.local, then .env', () => {
  const files = { '.env': 'A=1\nB=1\nC=1\nPORT=3000', '.env.local': 'B=2\nC=2' }
  expect(load('status', files, { C: '' })).toEqual({
    line: 'loaded .env, loaded .env.local; ignored: PORT',
    variables: { A: '1', B: '2', C: '' },
  })
})

it('reads a byte order mark, CRLF, quotes and quoted JSON', () => {
  const file = '\ufeffA="é#$1" # note\r\nexport B = 2\r\nC="{"a":"b"}"\r\n'
  expect(load('status', { '.env': file }).variables).toEqual({ A: 'é#$1', B: '2', C: '{"a":"b"}' })
})

it.each([
  ['\ufeffA=1', 'utf16le'],
  ['A=1', 'utf16le'],
  ['A=é', 'latin1'],
])('refuses %j in %s, and does not fall back on the other file', (text, encoding) => {
  const variables = {}
  const files = { '.env': 'A=0', '.env.local': Buffer.from(text, encoding) }
  expect(() => load('status', files, variables)).toThrow(/^\.env\.local cannot .* save it as UTF-8/)
  expect(variables).toEqual({})
})

it.each(['dev', 'drill'])('gives %s no database and no live key', (command) => {
  expect(load(command, production)).toEqual({
    line: `loaded .env; ignored in development: DATABASE_URL, DIRECT, PGHOST, KEY${
      command === 'dev'
        ? '. To use the database in DATABASE_URL, if it is for development, set DATABASE_URL to it in this shell'
        : ''
    }`,
    variables: { SHOP: 'tea' },
  })
  expect(load('internal-drill', production).variables).toEqual({})
})

it('keeps other commands on the development database while dev runs', () => {
  expect(load('migrate', production).variables).toMatchObject({ DATABASE_URL: 'postgres://db' })
  mkdirSync(join(cwd, '.hookledger'))
  const urls = { url: 'a', databaseUrl: 'b', providerUrl: 'c', emailUrl: 'd' }
  writeDevFile(join(cwd, '.hookledger'), { ...urls, pid: process.pid })
  expect(load('migrate', production).variables).toEqual({ SHOP: 'tea' })
})

it.each([
  [{ DATABASE_URL: 'postgresql://other@localhost/shop?sslmode=disable' }, undefined],
  [{ DATABASE_URL: 'postgres://app@127.0.0.1:5433/shop' }, 'rk_live_1'],
  [{ DATABASE_URL: 'postgres://app@127.0.0.1/live' }, 'rk_live_1'],
  [{ DATABASE_URL: 'postgres://app@127.0.0.1/shop', HOOKLEDGER_SCHEMA: 'live' }, 'rk_live_1'],
])("ignores live keys only if %j names dev's database and schema", (variables, key) => {
  mkdirSync(join(cwd, '.hookledger'))
  const databaseUrl = 'postgres://app@127.0.0.1:5432/shop'
  const urls = { url: 'a', databaseUrl, providerUrl: 'c', emailUrl: 'd' }
  writeDevFile(join(cwd, '.hookledger'), { ...urls, pid: process.pid })
  expect(load('reconcile', production, variables).variables.KEY).toBe(key)
})

it('expands references to variables that exist, and keeps any other dollar sign', () => {
  const files = {
    '.env': 'A=${B}/${SET}\nB=$C\nC=1\nD=pa$C${NONE}\nLOOP=${LOOP}',
    '.env.local': 'C=2',
  }
  expect(load('status', files, { SET: 'x' }).variables).toEqual({
    A: '2/x',
    B: '2',
    C: '2',
    D: 'pa$C${NONE}',
    LOOP: '${LOOP}',
    SET: 'x',
  })
})

it('gives dev only provider keys that are marked as test keys, also through a reference', () => {
  const lines = [
    'POLAR_ACCESS_TOKEN=polar_oat_1',
    'LEMONSQUEEZY_API_KEY=eyJ0',
    'PADDLE_API_KEY=pdl_sdbx_apikey_1',
    'POLAR_WEBHOOK_SECRET=secret',
    'LIVE=sk_live_1',
    'ALIAS=${LIVE}',
  ]
  expect(load('dev', { '.env': lines.join('\n') }).variables).toEqual({
    PADDLE_API_KEY: 'pdl_sdbx_apikey_1',
    POLAR_WEBHOOK_SECRET: 'secret',
  })
})

it('skips a folder named .env', () => {
  mkdirSync(join(cwd, '.env'))
  expect(load('status', {}).line).toBeNull()
})
