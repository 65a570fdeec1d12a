import { expect, it } from 'vitest'
import { adviceFor, allKinds, causeOf } from '../../../src/monitoring/registry/finding-kinds.ts'
import { choicesOf } from '../../../src/recovery/repair/findings/choices.ts'

const advice = (kind: string, evidence: object) => adviceFor({ kind, evidence })

it('asks for no action exactly for the kinds that close by themselves', () => {
  for (const [kind, { resolvesItself = false }] of Object.entries(allKinds))
    expect(advice(kind, {}).startsWith('Nothing'), kind).toBe(resolvesItself)
})

it('advises a repair only for a kind that has one', () => {
  for (const [kind, { repairs }] of Object.entries(allKinds))
    if (repairs === null) expect(advice(kind, {}), kind).not.toMatch(/repair/i)
})

it('says which dismissal it means, also in the advice that a check has stored', () => {
  for (const [kind, { isCondition }] of Object.entries(allKinds))
    for (const evidence of [{}, { fix: 'correct it, and dismiss this finding' }]) {
      const meant = isCondition
        ? /^dismiss (this with a date|with --until)/i
        : /^dismiss (.*settled|PROBLEM --done)/i
      for (const [said] of advice(kind, evidence).matchAll(/\bdismiss\b[^.]*/gi))
        expect(said, kind).toMatch(meant)
    }
})

it('has a held sale checked before it is kept, accepted or refunded', () => {
  const sale = { order: 'cs_1', reason: 'unknown product', kept: '49.00 USD' }
  expect(advice('payment_held', sale)).toMatch(/check first.+delivered.+accept.+Refund it only if/)
  expect(advice('payment_held', sale)).not.toContain('reset')
  // Billing has the payment, so orders would refuse a refund.
  const evidence = { ...sale, kept: '' }
  expect(advice('payment_held', evidence)).not.toMatch(/refund/i)
  expect(causeOf({ kind: 'payment_held', evidence })).toBe('Sale held: unknown product.')
  expect(advice('payment_held', { ...sale, order: '7' })).toMatch(/^Plan a repair to refund/)
})

it('advises no replay for an event that is gone', () => {
  const reason =
    'the provider no longer has event evt_1: if its sale was not delivered, call orders.confirm for it'
  const text =
    'no replay can succeed. Instead, if its sale was not delivered, call orders.confirm for it. Then dismiss this as settled.'
  expect(advice('dead_event', { reason })).toContain(text)
  expect(() => choicesOf(allKinds, { kind: 'dead_event', evidence: { reason } })).toThrow(text)
  expect(advice('dead_event', { reason: 'payload expired' })).toContain('no replay can succeed')
  expect(advice('dead_event', { reason: 'other words', cause_code: 'gone_sale' })).toContain(text)
  expect(advice('dead_event', { reason: 'TypeError' })).toContain('then replay')
})

it('blames the app, and not the provider, for a fetch in which creates throws', () => {
  const evidence = { error: 'orders.creates threw TypeError for sale cs_1' }
  expect(causeOf({ kind: 'fetch_overdue', evidence })).toContain(evidence.error)
  expect(advice('fetch_overdue', evidence)).not.toContain('API key')
  expect(advice('fetch_overdue', { error: 'Stripe answered 503' })).toContain('API key')
})

it('recognizes one sale that billing and orders both recorded', () => {
  const same = { order: 'stripe:sale:cs_1', other_order: 'cs_1' }
  expect(advice('fulfilled_twice', same)).toContain('the same sale, so do not refund it')
  expect(advice('fulfilled_twice', { order: '1', other_order: '2' })).toContain('which order')
})
