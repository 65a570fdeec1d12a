import { describe, expect, it } from 'vitest'
import { subscriptionStates } from '../../src/providers/stripe/subscription/states.ts'
import { page, section, tableRows } from './pages.ts'

const guide = page('docs/guides/workflows.md')

describe('docs/guides/workflows.md', () => {
  it('says of every status of Stripe what becomes of access', () => {
    const told = tableRows(section(guide.text, 'Access by status'))
      .flatMap(([status = '']) => status.split(', '))
      .filter((status) => /^[a-z_]+$/.test(status))
    const statuses = Object.keys(subscriptionStates.states)
    for (const status of statuses.filter((each) => each !== 'unseen' && each !== 'gone'))
      expect(told).toContain(status)
  })
})
