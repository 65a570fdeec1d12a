/**
 * Connects only to addresses that were judged: the name is resolved here, every address that it has is
 * checked, and the socket goes to a checked address and not to the name, so that a second answer of the
 * resolver changes nothing. Names and literal addresses take the same way; TLS still proves the name.
 */
import { lookup } from 'node:dns/promises'
import { connect, isIP, type Socket } from 'node:net'
import { connect as connectTls, rootCertificates } from 'node:tls'
import { refusedAddress } from './addresses.ts'
import { ExchangeFailure } from './failure-text.ts'
import { bareHost } from './url-rules.ts'

/** As many of a name's addresses are tried, of those that all were judged. */
const mostAddresses = 4

/** Every address of a name. */
export type Resolve = (hostname: string) => Promise<readonly string[]>

/** How to connect. */
export interface PinnedOptions {
  /** Whether a person listed the host: then its addresses are not judged. */
  readonly isListed: boolean
  /** For one address; there may be several. */
  readonly timeoutMs: number
  /** Certificates, in PEM, of authorities beside the usual ones. */
  readonly ca: readonly string[] | undefined
  readonly resolve?: Resolve | undefined
}

/** A connection that was not made since the address is a refused one. */
export class AddressRefused extends ExchangeFailure {
  readonly code = 'HKL_ADDRESS_REFUSED'

  constructor(hostname: string, address: string, why: string) {
    super(
      `${hostname} resolves to ${address} (${why}); if that is intended, list the host in allow`,
    )
    this.name = 'AddressRefused'
  }
}

/** Every address of the name, as the machine itself resolves it. */
export const resolveAll: Resolve = async (hostname) => {
  const found = await lookup(hostname, { all: true, verbatim: true })
  return found.map(({ address }) => address)
}

/**
 * The addresses of a host, all of them judged: one refused address refuses the host, since which of
 * them is used would be chance.
 *
 * @throws AddressRefused naming the address and why
 */
export async function judgedAddresses(
  hostname: string,
  { isListed, resolve = resolveAll }: Pick<PinnedOptions, 'isListed' | 'resolve'>,
): Promise<readonly string[]> {
  const addresses = isIP(hostname) === 0 ? await resolve(hostname) : [hostname]
  if (addresses.length === 0) throw new Error(`${hostname} has no address`)
  if (isListed) return addresses
  for (const address of addresses) {
    const why = refusedAddress(address)
    if (why !== undefined) throw new AddressRefused(hostname, address, why)
  }
  return addresses
}

/** Returns a function that opens a connection to the origin. `open` is replaced by tests. */
export function pinnedConnector(
  origin: URL,
  options: PinnedOptions,
  open: typeof openSocket = openSocket,
): () => Promise<Socket> {
  const resolve = oneAtATime(options.resolve ?? resolveAll)
  return async () => {
    const addresses = await judgedAddresses(bareHost(origin.hostname), { ...options, resolve })
    let failure: unknown
    for (const address of addresses.slice(0, mostAddresses)) {
      try {
        return await open(address, origin, options)
      } catch (error) {
        failure = error
      }
    }
    throw failure
  }
}

/**
 * Connections that are opened at once share one answer, which each of them judges. The system resolves
 * few names at a time: the calls of one destination whose name hangs would hold up all others.
 */
function oneAtATime(resolve: Resolve): Resolve {
  const asking = new Map<string, Promise<readonly string[]>>()
  return (hostname) => {
    const asked = asking.get(hostname)
    if (asked !== undefined) return asked
    const answer = resolve(hostname).finally(() => asking.delete(hostname))
    asking.set(hostname, answer)
    return answer
  }
}

/** Connects to the address. The certificate has to be for the origin's host. */
function openSocket(
  address: string,
  origin: URL,
  { ca, timeoutMs }: PinnedOptions,
): Promise<Socket> {
  const isSecure = origin.protocol === 'https:'
  const name = bareHost(origin.hostname)
  const target = { host: address, port: Number(origin.port || (isSecure ? 443 : 80)) }
  const socket = isSecure
    ? connectTls({
        ...target,
        ...(isIP(name) === 0 && { servername: name }),
        ALPNProtocols: ['http/1.1'],
        // Said here, so that no variable of the environment can switch it off.
        rejectUnauthorized: true,
        // Given authorities would replace the usual ones.
        ...(ca !== undefined && { ca: [...rootCertificates, ...ca] }),
      })
    : connect(target)
  socket.setNoDelay(true).setKeepAlive(true, 60_000)
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => {
      clearTimeout(timer)
      socket.destroy()
      reject(error)
    }
    const timer = setTimeout(() => fail(new ExchangeFailure('connecting timed out')), timeoutMs)
    socket.on('error', fail).once(isSecure ? 'secureConnect' : 'connect', () => {
      clearTimeout(timer)
      resolve(socket)
    })
  })
}
