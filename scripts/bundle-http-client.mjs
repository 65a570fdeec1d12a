/**
 * Bundles the two parts of undici that the outbox uses. Its entry point would add another 330 KB to every
 * bundled route. These paths are private, so package.json pins undici's version.
 */
import { createRequire } from 'node:module'
import { gzipSync } from 'node:zlib'
import { build } from 'rolldown'

const entry = `export { default as Client } from 'undici/lib/dispatcher/client.js'
export { default as buildConnector } from 'undici/lib/core/connect.js'`

/** The parser's WebAssembly takes 70 KB as plain base64. It is unpacked once, for the first connection. */
function packedParser(id) {
  const packed = gzipSync(createRequire(import.meta.url)(id)).toString('base64')
  return `module.exports = require('node:zlib').gunzipSync(Buffer.from('${packed}', 'base64'))`
}

/** The client reads two of the parser's tables, and the others would take 10 KB. */
function parserConstants(id) {
  const { ERROR, TYPE } = createRequire(import.meta.url)(id)
  return `module.exports = ${JSON.stringify({ ERROR, TYPE })}`
}

/** Writes one file and returns its chunks. It is CommonJS, because undici requires Node's modules lazily. */
export async function bundleHttpClient(file) {
  const replacements = {
    name: 'http-client',
    resolveId: (id) => (id === 'http-client' ? id : null),
    load(id) {
      if (id === 'http-client') return entry
      if (id.endsWith('llhttp-wasm.js')) return packedParser(id)
      // The outbox sends only bytes, over HTTP/1.1. The code for forms and HTTP/2 would take 50 KB.
      if (/undici\/lib\/(?:web\/fetch\/body|dispatcher\/client-h2)\.js$/.test(id))
        return 'module.exports = {}'
      if (id.endsWith('llhttp/constants.js')) return parserConstants(id)
      // The parser has two builds, and this one needs no SIMD instructions.
      if (id.endsWith('llhttp_simd-wasm.js')) return `module.exports = require('./llhttp-wasm.js')`
    },
  }
  const { output } = await build({
    input: 'http-client',
    platform: 'node',
    plugins: [replacements],
    experimental: { attachDebugInfo: 'none' },
    output: { format: 'cjs', file, strict: true, comments: { jsdoc: false } },
  })
  return output
}
