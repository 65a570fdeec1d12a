import { consoleRoutes } from 'hookledger/next'
import { hookledger } from '../../../hookledger.config'

export const { GET, POST } = consoleRoutes(hookledger, {
  prefix: '/ops',
  // Return { actor: user.email, roles: ['operator'] } for your staff, and 'admin' for yourself. Null denies access.
  authorize: () => null,
})
