import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { phrases } from '../../../src/base/core/stored-phrases.ts'
import { callFailureOf, runFailureOf } from '../../../src/monitoring/health/stored-errors.ts'
import { failureText } from '../../../src/engine/outbox/destinations/failure-text.ts'

const root = join(import.meta.dirname, '../../..')
const read = (path) => readFileSync(join(root, path), 'utf8')

it('leaves no search for our own wording in the code', () => {
  const search = /(?:includes\(|sWith\(|\blike |starts_with\([\w.]+, )'([^'$]*[a-z] [a-z][^']*)'/g
  const found = ['src', 'console/src', 'sql']
    .flatMap((top) => readdirSync(join(root, top), { recursive: true }).map((at) => `${top}/${at}`))
    .filter((path) => /\.(?:tsx?|sql)$/.test(path) && !/generated|^src\/testing/.test(path))
    .flatMap((path) => [...read(path).matchAll(search)].map(([, words]) => words))
  // These come from pg_dump, Polar, Prisma and server-only, which give no code.
  expect(found.sort()).toEqual([
    ' credited units',
    '-- PostgreSQL database dump',
    'Remaining time on ',
    'Remaining time on %',
    'could not serialize access',
    'from a Client Component',
  ])
})

it('agrees with the writers that do not import it', () => {
  expect(read('sql/search.sql')).toContain(phrases.buyerRead)
})

it.each(['ECONNREFUSED', 'ECONNRESET', 'EPIPE', 'EAI_AGAIN', 'ETIMEDOUT', 'ENETUNREACH', 'OTHER'])(
  'reads what earlier releases stored for %s as no response',
  (code) =>
    expect(callFailureOf({ error: failureText({ code }), errorCode: null })).toBe('no_response'),
)

it.each([
  ['event: Stripe, events: no complete response within 30000 ms', 'provider'],
  ['order: GET /v1/orders returned 503', 'provider'],
  ['order: GET /v1/orders got no response', 'provider'],
  ['recovered events are waiting for a retry: HTTP 500', 'unknown'],
  ['the limit of 500 calls was reached', 'unknown'],
])('finds whose fault a run is: %s', (error, code) =>
  expect(runFailureOf({ error, errorCode: null })).toBe(code),
)
