import { createHookledger, stripe } from 'hookledger'

export default createHookledger({ sources: { stripe: stripe({ signingSecrets: [undefined] }) } })
