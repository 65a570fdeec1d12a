/**
 * Builds the package into dist/, here or in the folder given as argument. Each entry point is bundled,
 * because importing hundreds of files dominates a cold start, and reads no file at run time, so an
 * application can bundle it again. Types are checked by `npm run check:types`, not here.
 */
import * as fs from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, isAbsolute, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { gzipSync } from 'node:zlib'
import { build } from 'rolldown'
import { isolatedDeclarationSync } from 'rolldown/experimental'
import { buildConsoleIfOlder } from './build-console.mjs'
import { billOfMaterials, isBundled, licenseNotices } from './bundled-packages.mjs'
import { entryPoints } from './entry-points.mjs'

const root = join(import.meta.dirname, '..')
const source = (name) => join(root, 'src', `${name}.ts`)
const dist = join(resolve(process.argv[2] ?? root), 'dist')
/** Each entry point has the same path in src/ and in dist/. */
const entries = entryPoints(root).map((entry) => entry.source.replace(/^src\/|\.ts$/g, ''))

// Bundlers include a literal require(), and tolerate a missing package inside a try block.
const optionalPackages = `exports.requireOptional = (name) => {
  try {
    if (name === 'stripe') return require('stripe')
    if (name === '@opentelemetry/api') return require('@opentelemetry/api')
  } catch (cause) {
    throw new Error('cannot load ' + name, { cause })
  }
}
// Bundlers do not follow this. In a bundle it fails, and the caller loads the SDK instead.
exports.stripePackageVersion = () => {
  try {
    const { createRequire } = module.constructor
    return createRequire(createRequire(module.filename).resolve('stripe'))('../package.json').version
  } catch {
    return undefined
  }
}
`

function write(path, text) {
  fs.mkdirSync(dirname(join(dist, path)), { recursive: true })
  fs.writeFileSync(join(dist, path), text)
}

/** The console's files, which both module formats share. Compression keeps an application's bundle small. */
async function packedConsole() {
  const folder = await buildConsoleIfOlder()
  const assets = fs.readdirSync(join(folder, 'assets')).map((name) => `assets/${name}`)
  const pack = (name) => [name, gzipSync(fs.readFileSync(join(folder, name))).toString('base64')]
  return `exports.packed = ${JSON.stringify(['index.html', ...assets].map(pack))}\n`
}

const embeddedConsole = () => `import { gunzipSync } from 'node:zlib'
import { packed } from '#page-files'
export const pageFiles = () => new Map(packed.map(([name, text]) => [name, gunzipSync(Buffer.from(text, 'base64'))]))`

const migrations = source('base/postgres/schema/migrations')

/** They are compressed, because they restate many functions. `hookledger migrate --print` shows their text. */
async function embeddedMigrations() {
  const all = (await import(pathToFileURL(migrations).href)).migrations
  const packed = gzipSync(JSON.stringify(all)).toString('base64')
  return `import { gunzipSync } from 'node:zlib'
export const migrations = JSON.parse(gunzipSync(Buffer.from('${packed}', 'base64')))`
}

function bundle(format, dir, inputs) {
  const replacements = {
    [source('web/hosts/console/page-files')]: embeddedConsole,
    [migrations]: embeddedMigrations,
    [source('base/runtime/optional-packages')]: () =>
      `export { requireOptional, stripePackageVersion } from '#optional'`,
    // Its require('util') would need import.meta.url, which an application's CommonJS bundle lacks.
    // The package omits this file in browsers too.
    [createRequire(import.meta.resolve('qs')).resolve('object-inspect/util.inspect.js')]: () =>
      'module.exports = {}',
  }
  // What `import 'hookledger'` needs at once goes into three files. `hookledger/inline` loads two of
  // them, and an application's bundler keeps only the first for a route without Stripe.
  const roots = {
    base: ['library/inline/inline', 'library/config/handle', 'providers/hmac', 'web/webhooks/node'],
    sources: ['library/inline/index'],
    core: ['index'],
  }
  const eager = new Map()
  function findEager() {
    const reached = (names) => {
      const ids = new Set(names.map(source))
      for (const id of ids)
        for (const next of this.getModuleInfo(id)?.importedIds ?? []) ids.add(next)
      return ids
    }
    const all = reached(roots.core)
    for (const [group, names] of Object.entries(roots))
      for (const id of reached(names)) if (all.has(id) && !eager.has(id)) eager.set(id, group)
    eager.delete(source('index'))
  }
  return build({
    input: Object.fromEntries(inputs.map((name) => [name, source(name)])),
    platform: 'node',
    // Apps' bundlers must parse the result, and so must Bun, Deno and workerd.
    transform: { target: 'es2025' },
    external: (id, importer) => !id.startsWith('.') && !isAbsolute(id) && !isBundled(id, importer),
    plugins: [
      {
        name: 'replacements',
        resolveId: (id) =>
          id === './http-client.ts' ? { id: '#http-client', external: true } : null,
        load: (id) => replacements[id]?.(),
        buildEnd: findEager,
      },
    ],
    treeshake: { moduleSideEffects: 'no-external' },
    checks: { ineffectiveDynamicImport: false, pluginTimings: false },
    output: {
      format,
      dir,
      paths: {
        '#optional': '../optional-packages.cjs',
        '#http-client': `${format === 'cjs' ? '../' : ''}../http-client.cjs`,
        '#page-files': `${format === 'cjs' ? '../' : ''}../page-files.cjs`,
      },
      codeSplitting: {
        groups: Object.keys(roots).map((name) => ({ name, test: (id) => eager.get(id) === name })),
      },
      chunkFileNames: 'chunks/[name]-[hash].js',
      comments: { jsdoc: false },
      dynamicImportInCjs: false,
      strict: format === 'cjs',
    },
  })
}

const needsStripe =
  /^(?!\s*\/?\*).*(?: from "stripe";|Stripe\.Invoice(?:Payment|\.Parent)|StripeEvents\[["']).*$/gm

/**
 * Writes the declarations that the entry points refer to. Each format needs its own copy, because
 * the types that stripe gives to `import` and to `require` do not accept each other.
 */
function declare() {
  const names = new Set(entries)
  for (const name of names) {
    const text = fs.readFileSync(source(name), 'utf8')
    const { code, errors } = isolatedDeclarationSync(source(name), text)
    if (errors.length > 0) throw new Error(errors.map((error) => error.codeframe).join('\n'))
    const linked = code.replace(/(?<=from "|import\(")(\.[^"]+)\.ts(?=")/g, (_, path) => {
      names.add(join(dirname(name), path))
      return `${path}.js`
    })
    // Without the optional package, its types become `any`. So do those that stripe 17 lacks.
    const lenient = linked.replace(needsStripe, '// @ts-ignore\n$&')
    for (const folder of ['.', 'cjs']) write(`${folder}/${name}.d.ts`, lenient)
  }
}

fs.rmSync(dist, { recursive: true, force: true })
const { output } = await bundle('esm', dist, [...entries, 'cli/main'])
// For loaders that cannot require() an ES module, such as Jest. Node itself uses the files above.
await bundle('cjs', join(dist, 'cjs'), entries)
write('cjs/package.json', '{ "type": "commonjs" }\n')
for (const folder of ['.', 'cjs']) write(`${folder}/optional-packages.cjs`, optionalPackages)
write('page-files.cjs', await packedConsole())
// Both formats share this file. It is CommonJS, because undici requires Node's modules lazily.
const { output: httpClient } = await build({
  input: source('engine/outbox/destinations/http-client'),
  platform: 'node',
  output: { format: 'cjs', file: join(dist, 'http-client.cjs'), strict: true },
})
const consoleNotices = fs.readFileSync(join(await buildConsoleIfOlder(), 'licenses.md'), 'utf8')
const notices = `${consoleNotices}\n${licenseNotices([...output, ...httpClient])}`
write('THIRD-PARTY-LICENSES.md', notices)
write('bundled.cdx.json', billOfMaterials(notices))
declare()
fs.chmodSync(join(dist, 'cli/main.js'), 0o755)
