import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { ImportWatch } from '../../../src/cli/dev/watch-imports.ts'

function watching(config, files = {}) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'hookledger-watch-')))
  const save = (path, text = '') => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  const all = { 'src/config.ts': config, 'node_modules/other/index.js': '', ...files }
  for (const [path, text] of Object.entries(all)) save(path, text)
  symlinkSync('../packages/own', join(root, 'node_modules/own'))
  const watch = new ImportWatch(join(root, 'src/config.ts'))
  onTestFinished(() => {
    watch.close()
    rmSync(root, { recursive: true })
  })
  return { watch, save }
}

const aliases = '{ "compilerOptions": { "paths": { "@/*": ["./lib/*"] } } }'
const aliased = {
  'tsconfig.json': '{ "extends": "./base.json" }',
  'base.json': aliases,
  'lib/a.ts': '',
}
const workspace = {
  'packages/own/package.json': '{ "exports": { "import": "./a.mjs", "require": "./a.cjs" } }',
  'packages/own/a.mjs': '',
  'packages/own/a.cjs': '',
}

it.each([
  ['CommonJS', `require('./a.cjs')`, 'src/b.js', { 'src/a.cjs': `require('./b')`, 'src/b.js': '' }],
  ['JSON', `import a from './a.json' with { type: 'json' }`, 'src/a.json', { 'src/a.json': '1' }],
  ['a file that is created later', `import './a.js'`, 'src/a.ts', {}],
  ['an import after the word from', `set('from', require('./a'))`, 'src/a.js', { 'src/a.js': '' }],
  ['the target of an alias', `import '@/a'`, 'lib/a.ts', aliased],
  ['tsconfig.json', `import '@/a'`, 'tsconfig.json', aliased],
  ['the base of tsconfig.json', `import '@/a'`, 'base.json', aliased],
  ['a broken tsconfig.json', '', 'tsconfig.json', { 'tsconfig.json': '{ "extends": "./no" }' }],
  ['an imported workspace', `import 'own'`, 'packages/own/a.mjs', workspace],
  ['a required workspace', `require('own')`, 'packages/own/a.cjs', workspace],
])('follows %s', (_, config, edited, files) => {
  const { watch, save } = watching(config, files)
  save('src/unrelated.ts')
  expect(watch.check()).toBe(false)
  save(edited, '{ }')
  expect(watch.check()).toBe(true)
})

it.each([
  ['import(`./${name}.js`)', 1],
  [`require('./' + name)`, 1],
  [`await import(new URL('./a.js', import.meta.url))`, 1],
  [`import(\n  './a.json', { with: { type: 'json' } })`, 0],
  [`require("other"); roles.require(user) // Not a dynamic import().`, 0],
])('knows whether %s is computed', (config, count) => {
  expect(watching(config).watch.computing).toHaveLength(count)
})
