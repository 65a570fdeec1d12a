/** The first set-up file, because some modules copy a deadline when they load. */
import { subscribe } from 'node:diagnostics_channel'
import { lengthenDeadlines } from './deadlines.ts'

lengthenDeadlines()

// Node closes a connection after five idle seconds. If this process stalls, a mock server's timer fires
// before it has read the request that is waiting, and the product gets no response.
subscribe('http.server.request.start', ({ server }) => {
  if (server.keepAliveTimeout === 5000) server.keepAliveTimeout = 0
})
