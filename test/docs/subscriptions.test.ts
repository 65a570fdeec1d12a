import { expect, it } from 'vitest'
import { subscriptionStates } from '../../src/providers/stripe/subscription/states.ts'
import { page, section } from './pages.ts'

it('says in the reference what access each status of Stripe gives', () => {
  const text = section(page('docs/reference/api-advanced.md').text, 'stripeSubscription')
  const list = text.match(/^- .*/gm).join('\n')
  for (const status of Object.keys(subscriptionStates.states).filter((each) => each !== 'unseen'))
    expect(list).toContain(`\`${status}\``)
})
