// @module-tag slow
import { dirname, join } from 'node:path'
import ts from 'typescript'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { configFile } from '../../src/cli/commands/init/init-files.ts'
import { writeExamples, type ExampleProject } from './example-project.ts'
import { blocks, pages, root } from './pages.ts'

// The API reference prints parts of scripts/api-examples, which `npm run check:types` compiles.
const documents = pages().filter(({ path }) => !path.startsWith('docs/reference/api'))
const examples = documents
  .flatMap(blocks)
  .filter((block) => block.language === 'ts')
  .map((block) => ({ ...block, file: block.file ?? `line-${block.line}.ts` }))
const withRunnable = documents.filter((document) => blocks(document).some((block) => block.run))

/** Compiles the TypeScript of every document with the repository's options, in memory. */
function compile(): Map<string, string[]> {
  const { config } = ts.readConfigFile(
    join(root, 'tsconfig.json'),
    ts.sys.readFile.bind(ts.sys),
  ) as {
    config: { compilerOptions: { paths: Record<string, string[]> } }
  }
  const { options } = ts.parseJsonConfigFileContent(
    { ...config, include: [], files: [] },
    ts.sys,
    root,
  )
  const { paths } = config.compilerOptions
  const files = new Map(
    examples.map((block) => [
      join(root, '.docs', block.page.replaceAll('/', '_'), block.file),
      block,
    ]),
  )
  const host = ts.createCompilerHost(options)
  const { readFile, fileExists } = host
  host.readFile = (name) => files.get(name)?.text ?? readFile.call(host, name)
  host.fileExists = (name) => files.has(name) || fileExists.call(host, name)
  const directories = new Set([...files.keys()].map((name) => dirname(name)))
  host.directoryExists = (name) => directories.has(name) || ts.sys.directoryExists(name)
  host.getSourceFile = (name, target) => {
    const text = host.readFile(name)
    return text === undefined ? undefined : ts.createSourceFile(name, text, target)
  }
  // A new Next.js app has this target, which has no bigint literals.
  const target = ts.ScriptTarget.ES2017
  const program = ts.createProgram(
    [...files.keys()],
    { ...options, paths, target, noEmit: true },
    host,
  )
  const problems = new Map<string, string[]>()
  for (const [name, block] of files) {
    const found = ts.getPreEmitDiagnostics(program, program.getSourceFile(name)).map((each) => {
      const line =
        each.start === undefined
          ? 0
          : (each.file?.getLineAndCharacterOfPosition(each.start).line ?? 0)
      return `line ${line + 1}: ${ts.flattenDiagnosticMessageText(each.messageText, ' ')}`
    })
    problems.set(`${block.page} ${block.file}`, found)
  }
  return problems
}

describe('the code that documents show', () => {
  let problems: Map<string, string[]>
  beforeAll(() => {
    problems = compile()
  })

  it.each(examples)('compiles: $page $file', ({ page, file }) => {
    expect(problems.get(`${page} ${file}`)).toEqual([])
  })
})

describe.each(withRunnable)('the examples of $path that say they run', (document) => {
  let project: ExampleProject
  beforeAll(() => {
    project = writeExamples(document)
  })
  afterAll(() => project.remove())

  it.each(blocks(document).filter((block) => block.run))('$file runs', async ({ file }) => {
    await expect(project.load(file ?? '')).resolves.toBeDefined()
  })
})

it('never guesses the environment, because the first migration fixes it', () => {
  // Without a key, such a guess makes production a test schema. By default, migrate asks.
  const guessing = examples.filter(({ text }) => /environment: .*\? 'live' : 'test'/.test(text))
  expect(guessing.map(({ page }) => page)).toEqual([])
})

it('prints the same changed hook for rows as init writes', () => {
  const hookIn = (text) =>
    /^( +)async changed\(.*restoring.*\n(?=(?:.*\n){1,2}.*update public.orders set)[^]*?(?=^\1\})/m
      .exec(text)?.[0]
      .replace(/^ +/gm, '') ?? []
  const printed = new Set(examples.flatMap(({ text }) => hookIn(text)))
  expect([...printed]).toEqual([hookIn(configFile({}, false, 'orders'))])
})
