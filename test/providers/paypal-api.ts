/** A mock of PayPal's certificate and event API, and its signatures. Needs `openssl`. */
import { execFileSync } from 'node:child_process'
import { sign } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { crc32 } from 'node:zlib'

const request =
  'req -x509 -days 7300 -newkey rsa:2048 -nodes -keyout - -subj /CN=messageverificationcerts.sandbox.paypal.com'
const pem = execFileSync('openssl', request.split(' '), { encoding: 'utf8', stdio: 'pipe' })
export const certificate = pem.slice(pem.indexOf('-----BEGIN CERT'))

/** Serves these events to the key `id:secret`. */
export async function servePayPal(events) {
  const api = createServer(({ url, headers: { authorization } }, response) => {
    const event = events.find(({ id }) => url === `/v1/notifications/webhooks-events/${id}`)
    if (url === '/v1/notifications/certs/CERT-1') response.end(certificate)
    else if (url === '/v1/oauth2/token' && authorization === `Basic ${btoa('id:secret')}`)
      response.end('{"access_token":"T","expires_in":3600}')
    else if (event && authorization === 'Bearer T') response.end(JSON.stringify(event))
    else response.writeHead(url === '/v1/oauth2/token' ? 401 : 404).end()
  })
  await once(api.listen(0, '127.0.0.1'), 'listening')
  return api
}

export function fromPayPal(
  event,
  { host = 'api.sandbox.paypal.com', cert = 'CERT-1', webhook = 'abcd' } = {},
) {
  const body = JSON.stringify(event)
  const headers = {
    'paypal-cert-url': `https://${host}/v1/notifications/certs/${cert}`,
    'paypal-transmission-id': 'I',
    'paypal-transmission-time': 'T',
    'paypal-transmission-sig': sign(
      'sha256',
      Buffer.from(`I|T|${webhook}|${crc32(body)}`),
      pem,
    ).toString('base64'),
  }
  return { body, headers }
}
