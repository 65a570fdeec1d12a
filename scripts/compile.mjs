/**
 * Compiles what changed in the checkout into .build/. Child processes of tests start from there in a
 * fraction of the time that the source takes. `hookledger` means the compiled source in that folder.
 */
import * as fs from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'rolldown'
import { transformWithOxc } from 'vite'
import { entryPoints } from './entry-points.mjs'

function sourcesIn(root, folder) {
  return fs.readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name)
    if (entry.isDirectory())
      return /^(\.|node_modules$|nestjs$|nextjs$|stacks$)/.test(entry.name)
        ? []
        : sourcesIn(root, path)
    return /(?<!\.(test|test-d|d))\.ts$/.test(path) ? [path] : []
  })
}

const builtPath = (root, path) => join(root, '.build', path.replace(/\.ts$/, '.js'))

const isNewer = (target, source) =>
  fs.statSync(target, { throwIfNoEntry: false })?.mtimeMs > fs.statSync(source).ctimeMs

/** Packages of many files that only the source imports, so that a second copy does no harm. */
const inlined =
  /^(zod|hono|@hono|pino|prom-client|citty|qs|csv-parse|dotenv|postgres-(array|date))(\/|$)/

/** These import optional packages, which other programs must not pay for. Releases have the shorter paths. */
const apart = /\/src\/(adapters\/|base\/orms\/|(engine\/)?outbox\/destinations\/nats)/

/** A file that only runs one module of the bundle and re-exports it. */
const facade =
  /^(#!.*\n)?import \{([^}]*)\} from (".*\/bundle\.js");\n((?:(?:await )?init_\S+\(\);\n)*)(export \{[^}]*\};\s*)$/

/** The pairs of a list such as `a as b, c`. */
const pairsIn = (list) =>
  (list.match(/[\w$]+( as [\w$]+)?/g) ?? []).map((each) => {
    const [name, alias = name] = each.split(' as ')
    return [name, alias]
  })

/**
 * Whenever V8 compiles a function of a module, it searches that module's exports one by one for each
 * global or exported name. With the bundle's thousands, that is a third of a process's start. So the
 * facades read one object of getters, and the bundle exports only what other chunks import.
 */
function shareExports(_options, files) {
  const { 'src/bundle.js': bundle, ...others } = files
  const imported = new Set()
  for (const chunk of Object.values(others)) {
    const [, shebang = '', list, from, inits, exports] = facade.exec(chunk.code) ?? []
    if (list === undefined) {
      for (const [, names] of chunk.code.matchAll(/\{([^{}]*)\} from ".*\/bundle\.js"/g))
        for (const [name] of pairsIn(names)) imported.add(name)
      continue
    }
    const read = (isInit) =>
      pairsIn(list)
        .filter(([, alias]) => alias.startsWith('init_') === isInit)
        .map(([name, alias]) => `const ${alias} = $shared.${name};\n`)
        .join('')
    chunk.code = `${shebang}import $shared from ${from};\n${read(true)}${inits}${read(false)}${exports}`
  }
  const at = bundle.code.lastIndexOf('\nexport {')
  const pairs = pairsIn(bundle.code.slice(at + '\nexport {'.length))
  const getters = pairs.map(([name, alias]) => `get ${alias}() { return ${name} }`)
  const kept = pairs.filter(([, alias]) => imported.has(alias)).map((pair) => pair.join(' as '))
  bundle.code = `${bundle.code.slice(0, at)}\nexport default { ${getters} };\nexport { ${kept} };\n`
}

/** Gives a test's child processes its deadlines (test/support/deadlines.ts). The package has no such line. */
const testDeadlines = {
  name: 'test-deadlines',
  transform: {
    filter: { id: /\/src\/(base\/)?core\/deadlines\.ts$/ },
    handler: (code) =>
      `${code}\nObject.assign(deadlines, JSON.parse(process.env.HOOKLEDGER_TEST_DEADLINES ?? '{}'))`,
  },
}

/**
 * Puts src/ into one file, which Node loads much faster than hundreds. Every module keeps a file that
 * re-exports it, and runs only when that file is imported.
 */
async function bundleSource(root) {
  const sources = sourcesIn(root, 'src')
  const target = builtPath(root, 'src/bundle.ts')
  if (sources.every((path) => isNewer(target, join(root, path)))) return
  const ownUrl = (id) => JSON.stringify(pathToFileURL(builtPath(root, relative(root, id))))
  const transform = {
    filter: { id: /\.ts$/, code: 'import.meta.url' },
    handler: (code, id) => code.replaceAll('import.meta.url', ownUrl(id)),
  }
  await build({
    input: Object.fromEntries(sources.map((path) => [path.slice(0, -3), join(root, path)])),
    platform: 'node',
    tsconfig: false,
    transform: { target: 'node26' },
    preserveEntrySignatures: 'allow-extension',
    external: (id, importer) =>
      importer.endsWith('.ts')
        ? !/^[./]/.test(id) && !inlined.test(id)
        : id === '@opentelemetry/api',
    plugins: [{ name: 'hookledger', transform, generateBundle: shareExports }, testDeadlines],
    checks: { ineffectiveDynamicImport: false, pluginTimings: false },
    output: {
      dir: join(root, '.build'),
      chunkFileNames: 'src/[name].js',
      comments: false,
      strictExecutionOrder: true,
      codeSplitting: {
        includeDependenciesRecursively: false,
        groups: [{ name: 'bundle', test: (id) => !apart.test(id) }],
      },
    },
  })
}

/** Drivers share helper files with the tests. They never call Vitest, so they need not load it. */
const withoutVitest = (code) => code.replace(/^import (\{[^}]*\}) from "vitest"/m, 'const $1 = {}')

/** Compiles src/ and these other folders of the checkout at `root` into its .build/. */
export async function compile(root, folders) {
  await bundleSource(root)
  for (const path of folders.flatMap((folder) => sourcesIn(root, folder))) {
    const [source, target] = [join(root, path), builtPath(root, path)]
    if (isNewer(target, source)) continue
    const { code } = await transformWithOxc(fs.readFileSync(source, 'utf8'), source, {
      target: 'node26',
      typescript: { rewriteImportExtensions: 'rewrite' },
    })
    fs.mkdirSync(dirname(target), { recursive: true })
    fs.writeFileSync(target, withoutVitest(code))
  }
  let manifest = fs.readFileSync(join(root, 'package.json'), 'utf8')
  for (const { built, source } of entryPoints(root))
    manifest = manifest.replaceAll(built, source.replace(/ts$/, 'js'))
  // Another process may be reading it, so it is replaced in one step.
  const draft = builtPath(root, `package.${process.pid}`)
  fs.writeFileSync(draft, manifest.replaceAll('./dist/', './src/'))
  fs.renameSync(draft, builtPath(root, 'package.json'))
  // The source reads these folders at run time.
  for (const name of ['console', 'migrations'])
    if (!fs.lstatSync(builtPath(root, name), { throwIfNoEntry: false }))
      fs.symlinkSync(`../${name}`, builtPath(root, name))
}

/** Brings .build/ up to date. Vitest calls it before any test. */
export const setup = () =>
  compile(join(import.meta.dirname, '..'), ['test', 'examples', 'demo', 'campaign', 'bench'])

if (import.meta.main) await setup()
