import { expect, it } from 'vitest'
import { problemWords } from '../../src/monitoring/health/causes/problem-words.ts'
import { partsOf } from '../../src/hookledger.ts'
import { summaryOf } from '../../src/operator/findings/summary.ts'
import { unusedPages } from '../../src/operator/status/unused-pages.ts'
import { findingKinds } from '../../src/monitoring/registry/finding-kinds.ts'
import { paid, useOwnShop } from '../orders/own-scene.ts'

const openShop = useOwnShop()

it('says what happened and what to do for every kind of finding', async () => {
  const db = partsOf((await openShop()).hookledger).database()
  for (const kind of findingKinds) {
    const { happened, concerns, action } = await summaryOf(db, {
      kind,
      evidence: {},
      order_id: null,
      advice: problemWords({ kind, evidence: {} }).action,
    })
    expect(happened, kind).not.toContain('Your workflow flagged')
    expect(action, kind).toMatch(/^[A-Z].+\.$/)
    expect(concerns).toBeNull()
  }
})

it('names the customer, the order and its money, and takes no advice from the evidence', async () => {
  const shop = await openShop()
  await shop.play(paid())
  const evidence = { subject: 'user:ada', fix: 'call the buyer' }
  const db = partsOf(shop.hookledger).database()
  const finding = { kind: 'constructor', evidence, order_id: '1' }
  expect(await summaryOf(db, { ...finding, advice: problemWords(finding).action })).toEqual({
    happened: 'Your workflow flagged this as "constructor".',
    concerns:
      'It concerns customer user:ada and order 1. The order’s payments add up to 49.00 EUR, before refunds.',
    action: 'Read the evidence, and then repair or dismiss this as settled.',
  })
})

it('offers the pages about access once a shop has granted some', async () => {
  const { hookledger, pool } = await openShop()
  expect(await unusedPages(partsOf(hookledger))).toEqual(['customers', 'grant', 'workflows'])
  const grant = { subject: 'user:ada', entitlements: ['pro'], reason: 'a gift', actor: 'grace' }
  const client = await pool.connect()
  await client.query('begin')
  await hookledger.grant(client, grant)
  await client.query('commit')
  client.release()
  expect(await unusedPages(partsOf(hookledger))).toEqual(['workflows'])
})
