/** `hookledger/nats`: an outbox destination that publishes to a NATS JetStream stream. */
import {
  jetstream,
  JetStreamApiError,
  jetstreamManager,
  type StreamConfig,
} from '@nats-io/jetstream'
import { connect, type NatsConnection, type NodeConnectionOptions } from '@nats-io/transport-node'
import { deadlines } from '../../../base/core/deadlines.ts'
import { PermanentError } from '../../../base/core/errors.ts'
import { warnUnknown } from '../../../base/core/unknown-options.ts'
import type { Destination } from '../destination.ts'
import { custom } from './custom.ts'
import type { DeclaredContract } from './declared-contract.ts'
import { NotDone } from './not-done.ts'

/** Options of `nats()`. */
export interface NatsOptions<Body = unknown> {
  /** Options of the official client, such as `{ servers: 'nats://localhost:4222' }`. */
  readonly connection: NodeConnectionOptions
  /** An existing stream that captures the subject. */
  readonly stream: string
  /** The subject to publish to, or a function that derives it from the body. */
  readonly subject: string | ((body: Body) => string)
  /** The stream's duplicate window. Nothing is published while the real one is shorter. Default: two minutes. */
  readonly duplicateWindowMs?: number | undefined
  /** Set `idempotency: 'none'` unless the stream has `limits` retention and file storage. */
  readonly contract?: Omit<DeclaredContract, 'retentionMs'> | undefined
}

/**
 * Publishes each operation as JSON, with its id as `Nats-Msg-Id`, so a retry within the window adds
 * nothing.
 *
 * A message that the server rejects, as when the stream is full, is retried. A publish that is
 * still unacknowledged when the window ends opens a problem, and is not retried.
 *
 * Install `@nats-io/transport-node` and `@nats-io/jetstream`, and set up the stream:
 *
 * - Create it with `limits` retention and file storage. Keep messages for the whole duplicate window,
 *   because a restarted broker remembers only the ids of those that it still holds.
 * - Choose a window that is longer than your outages, and set `duplicateWindowMs` to it.
 * - Let the NATS user publish to the subject and to `$JS.API.STREAM.INFO.<stream>`, and subscribe to
 *   its reply inbox.
 *
 * Consumers get each message at least once. So does a `workqueue`, `interest` or memory stream.
 * Declare that with `contract: { idempotency: 'none' }`. Otherwise the first publish prints a warning,
 * and the outbox wrongly labels its operations as sent once.
 */
export function nats<Body = unknown>(options: NatsOptions<Body>): Destination<Body> {
  warnUnknown('nats()', options, [
    'connection',
    'stream',
    'subject',
    'duplicateWindowMs',
    'contract',
  ])
  const { stream, subject, duplicateWindowMs: retentionMs = 120_000 } = options
  const isIdempotent = options.contract?.idempotency !== 'none'
  let hasWarned = false
  let opening: Promise<NatsConnection> | undefined
  const forget = (): void => void (opening = undefined)
  const connected = (): Promise<NatsConnection> => {
    if (opening) return opening
    // The outbox retries. A client that reconnects could send a buffered message after the window.
    opening = connect({
      timeout: deadlines.connectDestination,
      ...options.connection,
      reconnect: false,
    })
    opening.then((connection) => connection.closed()).then(forget, forget)
    return opening
  }
  /** The window is read before each publish, because it can be edited at any time. */
  const checked = async (): Promise<NatsConnection> => {
    const connection = await connected()
    if (!isIdempotent) return connection
    const manager = await jetstreamManager(connection, { checkAPI: false })
    const { config } = await manager.streams.info(stream)
    hasWarned ||= warnIfForgetful(config)
    const windowMs = config.duplicate_window / 1e6
    if (windowMs >= retentionMs) return connection
    throw new Error(
      `its duplicate window is ${windowMs} ms: raise it to ${retentionMs} ms or lower duplicateWindowMs`,
    )
  }
  const destination = custom<Body>({
    contract: {
      ...options.contract,
      ...(isIdempotent && { retentionMs }),
      idempotency: isIdempotent ? 'key' : 'none',
    },
    async call({ key, body, signal }) {
      const to = typeof subject === 'function' ? subject(body) : subject
      if (!to.split('.').every((token) => /^[^\s*>]+$/.test(token)))
        throw new PermanentError('the NATS subject has whitespace, a wildcard or an empty part')
      const connection = await checked().catch((error: Error) => {
        throw new NotDone(`NATS stream ${stream}: ${error.message}`)
      })
      signal.throwIfAborted()
      const data = Buffer.from(JSON.stringify(body))
      if (data.length > (connection.info?.max_payload ?? Infinity))
        throw new PermanentError("the message is larger than the NATS server's max_payload")
      const { seq, duplicate } = await jetstream(connection)
        .publish(to, data, {
          msgID: key,
          expect: { streamName: stream },
        })
        .catch((error: unknown) => {
          const reason = refusalOf(error)
          throw reason === undefined ? error : new NotDone(`NATS stream ${stream}: ${reason}`)
        })
      return { stream, sequence: seq, duplicate }
    },
  })
  const isComplete = options.connection && stream && subject
  return Object.freeze({
    ...destination,
    kind: 'nats',
    problem: isComplete
      ? destination.problem?.replace('custom()', 'nats()')
      : 'nats(): connection, stream and subject are required',
    close: async () => opening?.then((connection) => connection.close(), forget),
  })
}

/** A restarted server rebuilds its duplicate window from the messages that the stream still holds. */
function warnIfForgetful({ name, retention, storage }: StreamConfig): boolean {
  if (retention === 'limits' && storage === 'file') return false
  process.emitWarning(
    `NATS stream ${name} has ${retention} retention and ${storage} storage, so a retry after a broker restart can publish a message twice. Use limits retention with file storage, or set contract: { idempotency: 'none' }.`,
    { code: 'HOOKLEDGER_NATS_AT_LEAST_ONCE' },
  )
  return true
}

/** Why the server certainly stored nothing. Undefined for a timeout or a storage failure, where it may have. */
function refusalOf(error: unknown): string | undefined {
  // The client gives this name to a publish that no stream received.
  if (error instanceof Error && error.name === 'JetStreamNotEnabled')
    return "no stream accepted the subject: check the stream's subjects, and that JetStream is running"
  if (!(error instanceof JetStreamApiError)) return undefined
  const isFull = /^(maximum .* exceeded|insufficient resources|resource limits)/.test(error.message)
  return error.status < 500 || isFull ? error.message : undefined
}
