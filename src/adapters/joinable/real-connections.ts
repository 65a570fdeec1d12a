/** Watches the statements on the real connections of a joinable client, where they matter to a handler or hook. */
import { currentScope, setupKey } from '../../runtime/call-scope.ts'
import type { Pool, PoolClient } from '../../workflow/transaction-client.ts'

const watched = new WeakSet<object>()
/** A pool gives a connection a new `release` each time, so that function stands for one loan. */
const loans = new WeakSet<object>()
/** The connections whose `connect` listeners are running, and what those have sent. */
const setups = new WeakMap<object, unknown[]>()

function watch(client: PoolClient): void {
  if (watched.has(client)) return
  watched.add(client)
  const query = client.query.bind(client) as (...args: unknown[]) => unknown
  const watching = (...args: unknown[]): unknown => {
    const { text = args[0], values = args[1] } = Object(args[0]) as Record<string, unknown>
    setups.get(client)?.push(...[text, values].flat().filter((each) => typeof each === 'string'))
    const call = currentScope()?.call
    const isHeld = call?.isOpen && loans.has(Reflect.get(client, 'release'))
    const checked = isHeld ? call.checkHeld?.(String(text)) : undefined
    // The check may have to read the catalog. A cursor or stream cannot wait for that.
    if (!checked || 'submit' in Object(args[0])) return query(...args)
    const [result, callback] = [checked.then(() => query(...args)), args.at(-1)]
    return typeof callback === 'function' ? void result.catch(callback as () => void) : result
  }
  Object.assign(client, { query: watching })
}

/** Marks a connection that the app has taken outside a function, and may still use inside one. */
export function lend<Client extends PoolClient | undefined>(client: Client): Client {
  if (client?.release === undefined) return client
  watch(client)
  loans.add(Reflect.get(client, 'release') as object)
  return client
}

/** PostgreSQL lists no custom settings, so their names must be seen when a listener sets them. */
export function watchSetup(pool: Pool): void {
  if (setupKey in pool) return
  Reflect.set(pool, setupKey, [])
  pool.prependListener('connect', (client: PoolClient) => {
    watch(client)
    setups.set(client, [])
    // Any later statement may be a request's, whose tenant a function must not adopt.
    pool.once('acquire', () => {
      Reflect.set(pool, setupKey, setups.get(client))
      setups.delete(client)
    })
  })
}
