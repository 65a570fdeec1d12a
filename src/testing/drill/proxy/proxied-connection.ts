/**
 * One client's connection through the commit proxy. Client messages go to the server one unit at a
 * time: the next waits for the answer to the last. A client that pipelines sees the same results, and
 * the proxy knows the transaction status in which each commit is made.
 */
import { connect } from 'node:net'
import type { Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { CommitDetector } from './commit-detector.ts'
import type { CommitPoint } from './commit-detector.ts'
import { FrameReader } from './wire-frames.ts'
import type { Frame } from './wire-frames.ts'

/**
 * `drop-before`: the connection is cut and the server never gets the commit.
 * `drop-after`: the server commits, and the connection is cut before its answer.
 * `black-hole`: the server commits, its answer and all that follows is swallowed, the connection stays.
 */
export type CommitFaultMode = 'drop-before' | 'drop-after' | 'black-hole'

/** What happened to one commit. */
export interface CommitRecord {
  readonly kind: CommitPoint['kind']
  /** The server's word: true or false; null while it has not answered (or died before it did). */
  committed: boolean | null
}

/** A fault that waits for its commit. */
export interface Striker {
  readonly mode: CommitFaultMode
  /** It strikes when so many more commits have counted. */
  left: number
  counts(point: CommitPoint): boolean
  struck(record: CommitRecord): void
}

/** What a connection shares with its proxy. */
export interface ProxyContext {
  readonly target: URL
  readonly strikers: ReadonlySet<Striker>
  latencyMs: number
}

const encryptionRequests = new Set([80_877_103, 80_877_104])

interface Strike {
  readonly striker: Striker
  readonly record: CommitRecord
  readonly held: Buffer[]
}

/** A pair of sockets and what passes between them. */
export class ProxiedConnection {
  readonly #client: Socket
  readonly #server: Socket
  readonly #context: ProxyContext
  readonly #fromClient: FrameReader = new FrameReader('client')
  readonly #fromServer: FrameReader = new FrameReader('server')
  readonly #detector: CommitDetector = new CommitDetector()
  #delivery: Promise<void> = Promise.resolve()
  #queue: Frame[] = []
  /** The server has not yet said that it is ready (for the first time, or after a whole unit). */
  #busy = true
  /** Commits that are with the server. */
  #pending: CommitRecord[] = []
  /** Whether the server has reported an error in this unit. */
  #hasFailed = false
  /** Set from the moment the struck commit is sent on until its outcome is known: answers are held. */
  #strike: Strike | null = null
  #isHole = false

  constructor(client: Socket, context: ProxyContext) {
    this.#client = client
    this.#context = context
    this.#server = connect(Number(context.target.port || 5432), context.target.hostname)
    for (const socket of [client, this.#server]) {
      socket.setNoDelay(true)
      socket.on('error', () => {})
    }
    client.on('data', (bytes: Buffer) => this.#arrive(bytes))
    this.#server.on('data', (bytes: Buffer) => this.#answer(bytes))
    client.on('close', () => this.#server.destroy())
    this.#server.on('close', () => {
      client.destroy()
      // The server died with the commit in its hands: struck, outcome unknown.
      if (this.#strike) this.#strike.striker.struck(this.#strike.record)
      this.#strike = null
    })
  }

  /** Cuts both sides without a farewell. */
  cut(): void {
    this.#client.resetAndDestroy()
    this.#server.resetAndDestroy()
  }

  #arrive(bytes: Buffer): void {
    const due = performance.now() + this.#context.latencyMs
    this.#delivery = this.#delivery.then(async () => {
      const wait = due - performance.now()
      if (wait > 0) await sleep(wait)
      for (const frame of this.#fromClient.read(bytes)) {
        if (frame.type === '') this.#open(frame)
        else this.#queue.push(frame)
      }
      this.#drain()
    })
  }

  /** The untyped messages that open a connection: startup, a request to encrypt, a request to cancel. */
  #open(frame: Frame): void {
    const code = frame.body.readUInt32BE(0)
    if (encryptionRequests.has(code)) {
      // Encrypted, nothing could be understood: refused, and clients that may go on in plain do.
      this.#client.write('N')
      this.#fromClient.expectUntyped()
      return
    }
    this.#server.write(frame.bytes)
  }

  #drain(): void {
    together(this.#server, () => this.#forwardAll())
  }

  #forwardAll(): void {
    for (let frame = this.#queue[0]; frame; frame = this.#queue[0]) {
      if (this.#isHole || this.#client.destroyed) return
      // COPY data and passwords belong to what the server is busy with.
      if (this.#busy && !'dcfp'.includes(frame.type)) return
      this.#queue.shift()
      if (!this.#forward(frame)) return
      if (frame.type === 'Q' || frame.type === 'S' || frame.type === 'F') this.#busy = true
    }
  }

  /** Sends a message on, unless it is a commit that must not arrive. */
  #forward(frame: Frame): boolean {
    const point = this.#detector.clientSends(frame)
    const strike = point ? this.#note(point) : null
    if (strike?.striker.mode === 'drop-before') {
      this.cut()
      strike.record.committed = false
      strike.striker.struck(strike.record)
      return false
    }
    this.#strike ??= strike
    this.#server.write(frame.bytes)
    return true
  }

  #note(point: CommitPoint): Strike | null {
    const record: CommitRecord = { kind: point.kind, committed: null }
    this.#pending.push(record)
    // One strike at a time: what else this unit commits goes with it.
    if (this.#strike) return null
    for (const striker of this.#context.strikers)
      if (striker.counts(point) && --striker.left === 0) return { striker, record, held: [] }
    return null
  }

  #answer(bytes: Buffer): void {
    if (this.#isHole) return
    together(this.#client, () => this.#passBack(bytes))
    this.#drain()
  }

  #passBack(bytes: Buffer): void {
    for (const frame of this.#fromServer.read(bytes)) {
      if (this.#isHole || this.#client.destroyed) return
      this.#follow(frame)
      if (this.#strike) this.#strike.held.push(frame.bytes)
      else this.#client.write(frame.bytes)
      if (frame.type === 'Z') this.#ready(frame.body.toString('latin1', 0, 1))
    }
  }

  #follow(frame: Frame): void {
    if (frame.type === 'E') this.#hasFailed = true
    if (frame.type !== 'C') return
    const tag = frame.body.toString('utf8').replace(/\0.*/s, '')
    if (tag !== 'COMMIT' && tag !== 'ROLLBACK') return
    // One message may roll a transaction back before the one that it commits.
    const record = this.#pending.find(
      (entry) => entry.kind === 'explicit' && entry.committed !== true,
    )
    if (!record) return
    // A COMMIT of a failed block is answered ROLLBACK.
    record.committed = tag === 'COMMIT'
  }

  #ready(status: string): void {
    for (const record of this.#pending.filter((entry) => entry.committed === null)) {
      record.committed = !this.#hasFailed
    }
    this.#pending = []
    this.#hasFailed = false
    this.#busy = false
    this.#detector.serverReady(status)
    if (this.#strike) this.#finish(this.#strike)
  }

  #finish(strike: Strike): void {
    this.#strike = null
    if (!strike.record.committed) {
      // The server did not commit, so the next commit is struck instead.
      strike.striker.left = 1
      for (const bytes of strike.held) this.#client.write(bytes)
      return
    }
    if (strike.striker.mode === 'black-hole') this.#isHole = true
    else this.cut()
    strike.striker.struck(strike.record)
  }
}

/** Whatever is written meanwhile goes out at once: a row of an answer is a message of its own. */
function together(socket: Socket, write: () => void): void {
  socket.cork()
  try {
    write()
  } finally {
    socket.uncork()
  }
}
