/**
 * The transport on Cloudflare Workers, where undici cannot compile its parser. `fetch` reveals neither
 * the address that it connects to nor whether a failed request was written. So only a host that the
 * configuration fixes is called, and every failure after the call has begun counts as uncertain.
 */
import { isIP } from 'node:net'
import { invalid } from '../../../base/core/config-problem.ts'
import { withDeadline } from './ended.ts'
import type { Answered, ExchangeRequest, ExchangeResult, Transport } from './exchange.ts'
import type { ClientsOptions } from './kept-clients.ts'
import { bareHost } from './url-rules.ts'

/** @throws HookledgerError HKL_CONFIG_INVALID for options that `fetch` cannot enforce */
export function createFetchTransport({ origin, isListed, ca }: ClientsOptions): Transport {
  const { host, hostname } = new URL(origin)
  // A literal address was checked with the URL.
  if (!isListed && isIP(bareHost(hostname)) === 0) {
    throw invalid(
      `Cloudflare Workers cannot check which address ${hostname} resolves to, so the host must be fixed in the configuration: add allow: ['${host}']`,
    )
  }
  if (ca !== undefined) {
    throw invalid(
      'Cloudflare Workers cannot trust another certificate authority for one request: remove ca',
    )
  }
  return Object.freeze({
    exchange: (request: ExchangeRequest, signal: AbortSignal) =>
      withDeadline(signal, request.deadlineMs, (until) => exchange(origin, request, until)),
    close: () => Promise.resolve(),
  })
}

async function exchange(
  origin: string,
  { url, method, headers, body, maxAnswerBytes }: ExchangeRequest,
  signal: AbortSignal,
): Promise<ExchangeResult> {
  if (signal.aborted)
    return { kind: 'unanswered', isWritten: false, error: 'not sent in time', errorCode: 'unknown' }
  try {
    const response = await fetch(`${origin}${url.pathname}${url.search}`, {
      method,
      headers,
      body: body.byteLength === 0 ? null : body,
      redirect: 'manual',
      signal,
    })
    return {
      kind: 'answered',
      status: response.status,
      headers: Object.fromEntries(response.headers),
      ...(await readBody(response, maxAnswerBytes)),
    }
  } catch {
    const error = signal.aborted ? 'timed out' : 'fetch got no response'
    return { kind: 'unanswered', isWritten: true, error, errorCode: 'no_response' }
  }
}

async function readBody(
  response: Response,
  maxBytes: number,
): Promise<Pick<Answered, 'body' | 'end'>> {
  const chunks: Uint8Array[] = []
  let size = 0
  try {
    for await (const chunk of (response.body ?? []) as AsyncIterable<Uint8Array>) {
      chunks.push(chunk)
      size += chunk.byteLength
      if (size > maxBytes) return { body: Buffer.concat(chunks, maxBytes), end: 'cut' }
    }
    return { body: Buffer.concat(chunks), end: 'complete' }
  } catch {
    return { body: Buffer.concat(chunks), end: 'broken' }
  }
}
