/**
 * Writes a request and reads a response in HTTP/1.1 (RFC 9112). A response whose length is ambiguous is
 * refused, because a part of it could be taken for the response to the next request.
 */
import type { Connection } from './connection.ts'
import type { ExchangeRequest } from './exchange.ts'
import { ExchangeFailure } from './failure-text.ts'

/** A response up to its body. */
export interface Head {
  readonly status: number
  /** The first value of each, by name in lower case. */
  readonly headers: Readonly<Record<string, string>>
  /** The body's length. `Infinity` means that it ends with the connection. */
  readonly length: number | 'chunked'
  /** How long the connection may wait for another request. It must be closed if this is not positive. */
  readonly keepMs: number
}

type Fields = ReadonlyMap<string, readonly string[]>

const headBytes = 16 * 1024
const framing = /^(?:host|connection|content-length|transfer-encoding|keep-alive|upgrade|expect)$/i
const token = /^[\w!#$%&'*+.^`|~-]+$/
const control = /[^\t\x20-\x7e\x80-\xff]/

const invalid = (): Error => new ExchangeFailure('the response is not valid HTTP')

/** @throws ExchangeFailure for a header that could change where the request ends */
export function requestMessage(request: ExchangeRequest, isLast: boolean): Buffer {
  const { method, url, headers, body } = request
  let head = `${method} ${url.pathname}${url.search} HTTP/1.1\r\nhost: ${url.host}\r\n`
  head += `connection: ${isLast ? 'close' : 'keep-alive'}\r\n`
  for (const [name, value] of Object.entries(headers)) {
    if (!token.test(name) || framing.test(name) || control.test(value))
      throw new ExchangeFailure('the request has an invalid header')
    head += `${name}: ${value}\r\n`
  }
  if (body.byteLength > 0 || (method !== 'GET' && method !== 'DELETE'))
    head += `content-length: ${body.byteLength}\r\n`
  return Buffer.concat([Buffer.from(`${head}\r\n`, 'latin1'), body])
}

/** Reads the final response's head, after any informational ones. */
export async function readHead(connection: Connection): Promise<Head> {
  for (;;) {
    const line = await readLine(connection, headBytes)
    if (line === '') continue
    const [, minor, code] = /^HTTP\/1\.([01]) ([1-9]\d\d)(?: |$)/.exec(line) ?? []
    if (code === undefined || code === '101') throw invalid()
    const [status, fields] = [Number(code), await readFields(connection)]
    if (status < 200) continue
    const headers = Object.fromEntries([...fields].map(([name, [first = '']]) => [name, first]))
    const length = status === 204 || status === 304 ? 0 : bodyLength(fields)
    // A server that announces a body where none is allowed may still send it.
    const isUnclear = length === 0 && ![0, Infinity].includes(bodyLength(fields) as number)
    return { status, headers, length, keepMs: minor === '0' || isUnclear ? 0 : keepMs(fields) }
  }
}

/** Yields the body's bytes as they arrive. */
export async function* readBody(
  connection: Connection,
  length: Head['length'],
): AsyncGenerator<Buffer> {
  if (length === 'chunked') return yield* readChunks(connection)
  for (let left = length; left > 0;) {
    const bytes = await connection.bytes(left)
    if (bytes === undefined) return
    left -= bytes.length
    yield bytes
  }
}

async function* readChunks(connection: Connection): AsyncGenerator<Buffer> {
  for (;;) {
    const [, digits] = /^([\da-f]+)[ \t]*(?:;|$)/i.exec(await readLine(connection, headBytes)) ?? []
    const size = Number.parseInt(digits ?? '', 16)
    if (!Number.isSafeInteger(size)) throw invalid()
    if (size === 0) return void (await readFields(connection))
    yield* readBody(connection, size)
    if ((await readLine(connection, headBytes)) !== '') throw invalid()
  }
}

async function readLine(connection: Connection, maxBytes: number): Promise<string> {
  const line = await connection.line(maxBytes)
  if (line === undefined) throw new ExchangeFailure('the response headers are too large')
  if (!line.endsWith('\r\n') || control.test(line.slice(0, -2))) throw invalid()
  return line.slice(0, -2)
}

async function readFields(connection: Connection): Promise<Fields> {
  const fields = new Map<string, string[]>()
  for (let room = headBytes; ;) {
    const line = await readLine(connection, room)
    if (line === '') return fields
    room -= line.length + 2
    const name = line.slice(0, Math.max(0, line.indexOf(':'))).toLowerCase()
    if (!token.test(name)) throw invalid()
    fields.set(name, [...(fields.get(name) ?? []), line.slice(name.length + 1).trim()])
  }
}

function bodyLength(fields: Fields): Head['length'] {
  const length = fields.get('content-length')?.join()
  const codings = fields.get('transfer-encoding')?.join()
  if (length === undefined)
    return /(?:^|,)[ \t]*chunked$/i.test(codings ?? '') ? 'chunked' : Infinity
  if (codings !== undefined || !/^\d{1,15}$/.test(length)) throw invalid()
  return Number(length)
}

/** It ends before the server's own limit, so that no request is written while the server closes. */
function keepMs(fields: Fields): number {
  if (/\bclose\b/i.test(fields.get('connection')?.join() ?? '')) return 0
  const [, seconds] = /timeout=(\d+)/i.exec(fields.get('keep-alive')?.join() ?? '') ?? []
  return seconds === undefined ? 4000 : Math.min(Number(seconds) - 2, 600) * 1000
}
