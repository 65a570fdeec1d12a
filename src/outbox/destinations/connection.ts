/** A socket whose bytes are read on demand. Reads reject once the socket has failed. */
import type { Socket } from 'node:net'
import { ExchangeFailure } from './failure-text.ts'

export class Connection {
  readonly #socket: Socket
  #unread: Buffer = Buffer.alloc(0)
  #hasEnded = false
  #failure: Error | undefined
  #onChange: () => void = () => undefined

  constructor(socket: Socket) {
    this.#socket = socket
    socket.on('data', (chunk: Buffer) => {
      this.#unread = this.#unread.length === 0 ? chunk : Buffer.concat([this.#unread, chunk])
      this.#onChange()
    })
    socket.on('end', () => {
      this.#hasEnded = true
      this.#onChange()
    })
    socket.on('error', (error) => this.destroy(error))
    socket.on('close', () => this.destroy())
  }

  /** Whether another request may be sent. Leftover bytes would be taken for its response. */
  get isClean(): boolean {
    const isOpen = !this.#hasEnded && this.#failure === undefined
    return isOpen && this.#unread.length === 0 && this.#socket.writableLength === 0
  }

  write(bytes: Uint8Array): void {
    this.#onChange = () => undefined
    this.#socket.ref().write(bytes)
  }

  /** Lets the process exit, and calls `discard` if the server sends anything or closes. */
  rest(discard: () => void): void {
    this.#socket.unref()
    this.#onChange = discard
  }

  destroy(cause?: Error): void {
    if (this.#failure !== undefined) return
    this.#failure = cause ?? new ExchangeFailure('the connection broke')
    this.#socket.destroy()
    this.#onChange()
  }

  /** The next line with its line end, or undefined if it is longer than `maxBytes`. */
  async line(maxBytes: number): Promise<string | undefined> {
    for (;;) {
      const length = this.#unread.indexOf('\n') + 1
      if ((length || this.#unread.length) > maxBytes) return undefined
      if (length > 0) return this.#take(length).toString('latin1')
      await this.#receive()
    }
  }

  /** Up to `maxBytes` bytes. With `Infinity`, it returns undefined at the server's orderly close. */
  async bytes(maxBytes: number): Promise<Buffer | undefined> {
    while (this.#unread.length === 0) {
      if (this.#hasEnded && maxBytes === Infinity) return undefined
      await this.#receive()
    }
    return this.#take(maxBytes)
  }

  #take(length: number): Buffer {
    const taken = this.#unread.subarray(0, length)
    this.#unread = this.#unread.subarray(taken.length)
    return taken
  }

  #receive(): Promise<void> {
    if (this.#hasEnded) this.destroy()
    if (this.#failure !== undefined) throw this.#failure
    return new Promise((resolve) => (this.#onChange = resolve))
  }
}
