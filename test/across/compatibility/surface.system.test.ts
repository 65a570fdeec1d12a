// @module-tag core
/** Programs written against the previous release find every name that they use, except the intended removals. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { beforeAll, expect, it } from 'vitest'
import { entryPoints } from '../../../scripts/entry-points.mjs'
import { createTestDatabase } from '../../support/test-database.ts'
import { changedSurface, changedTypes } from './intended-changes.ts'
import { checkOutRelease, current, previous, runCliIn, runIn } from './released.ts'

const surface = async (directory) =>
  (await runIn(directory, ['test/across/compatibility/print-surface.js'], env)).trim().split('\n')

let env
let now
beforeAll(async () => {
  const database = await createTestDatabase()
  env = { DATABASE_URL: database.url }
  await runCliIn(current, ['migrate', '--config', 'examples/shop/hookledger.config.js'], env)
  now = new Set(await surface(current))
  return database.drop
})

it('has no export, method, flag, route or OpenAPI field that is missing or changed', async () => {
  const before = await surface((await checkOutRelease(previous)).released)
  expect(new Set(before.map((line) => line.split(' ')[0]))).toEqual(
    new Set(['export', 'method', 'limit', 'flag', 'route', 'field']),
  )
  const lost = before.filter((line) => !now.has(line))
  expect(lost.filter((line) => !changedSurface.some((pattern) => pattern.test(line)))).toEqual([])
})

/** A file that exports from `hookledger` every name, also of a type, that the release's entry has. */
function writeExportLists(source, target) {
  return entryPoints(source).map((entry, index) => {
    const text = readFileSync(join(source, entry.source), 'utf8')
    const lists = text.match(/(?<=^export (?:type )?){[^}]+}/gm) ?? []
    const declared = text.match(/(?<=^export (?:interface|type|class|const|function) )\w+/gm) ?? []
    const from = join(
      process.cwd(),
      entryPoints('.').find(({ name }) => name === entry.name).source,
    )
    const file = join(target, `exports-${index}.ts`)
    const names = [
      ...lists.map((list) => list.replace(/\btype |\w+ as /g, '')),
      `{ ${[...new Set(declared)]} }`,
    ]
    writeFileSync(file, names.map((list) => `export type ${list} from '${from}'\n`).join(''))
    return file
  })
}

it("compiles the release's examples, type tests and exported types against the current source", async () => {
  const { source } = await checkOutRelease(previous)
  mkdirSync(join(source, 'exports'), { recursive: true })
  const files = writeExportLists(source, join(source, 'exports'))
  const examples = ['shop', 'saas', 'catalogue', 'provider'].map((name) => `examples/${name}`)
  for (const folder of ['test/types', ...examples])
    files.push(...readdirSync(join(source, folder)).map((name) => join(source, folder, name)))
  const config = JSON.parse(readFileSync('tsconfig.json', 'utf8'))
  const { options } = ts.parseJsonConfigFileContent(config, ts.sys, process.cwd())
  const program = ts.createProgram(files, options)
  const errors = files
    .flatMap((file) => program.getSemanticDiagnostics(program.getSourceFile(file)))
    .map((error) => ts.formatDiagnostic(error, ts.createCompilerHost(options)))
  expect(errors.filter((line) => !changedTypes.some((pattern) => pattern.test(line)))).toEqual([])
  const releasedSource = program.getSourceFiles().filter((f) => f.fileName.includes('/source/src/'))
  expect(releasedSource.map(({ fileName }) => fileName)).toEqual([])
})
