/** A loopback proxy that puts the database a few milliseconds away. */
import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'

/** A running proxy. */
export interface DelayProxy {
  readonly url: string
  /** Set it to 0 for a quick warm-up. */
  delayMs: number
  /** How often a client has sent something after an answer. It stays 0 if the proxy starts without a delay. */
  roundTrips: number
  close(): void
}

/** Delays everything that clients send by `delayMs`, which adds that much to a round trip. */
export async function startDelayProxy(target: string, delayMs: number): Promise<DelayProxy> {
  if (delayMs === 0) return { url: target, delayMs, roundTrips: 0, close: () => {} }
  const url = new URL(target)
  const address = { host: url.hostname, port: Number(url.port || 5432), noDelay: true }
  const server = createServer({ noDelay: true }, (client) => {
    const database = connect(address)
    client.on('data', (bytes) =>
      proxy.delayMs === 0
        ? database.write(bytes)
        : setTimeout(() => database.write(bytes), proxy.delayMs),
    )
    let isAnswered = false
    client.on('data', () => {
      if (isAnswered) proxy.roundTrips++
      isAnswered = false
    })
    database.on('data', () => (isAnswered = true)).pipe(client)
    client.on('error', () => {}).on('close', () => database.destroy())
    database.on('error', () => client.destroy())
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  url.host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  const proxy: DelayProxy = {
    url: url.href,
    delayMs,
    roundTrips: 0,
    close: () => void server.close(),
  }
  return proxy
}
