/**
 * Compiles the checkout into .build/, file by file and only what changed. Child processes of tests start
 * from there in a third of the time that tsx takes. `hookledger` means the compiled source in that folder.
 */
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { transformWithOxc } from 'vite'

function sourcesIn(root, folder) {
  return fs.readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name)
    if (entry.isDirectory())
      return /^(\.|node_modules$|nextjs$|stacks$)/.test(entry.name) ? [] : sourcesIn(root, path)
    return /(?<!\.(test|test-d|d))\.ts$/.test(path) ? [path] : []
  })
}

/** Compiles these folders of the checkout at `root` into its .build/. */
export async function compile(root, folders) {
  const build = join(root, '.build')
  for (const path of folders.flatMap((folder) => sourcesIn(root, folder))) {
    const source = join(root, path)
    const target = join(build, path.replace(/\.ts$/, '.js'))
    if (fs.statSync(target, { throwIfNoEntry: false })?.mtimeMs > fs.statSync(source).ctimeMs)
      continue
    const { code } = await transformWithOxc(fs.readFileSync(source, 'utf8'), source, {
      target: 'node20',
      typescript: { rewriteImportExtensions: 'rewrite' },
    })
    fs.mkdirSync(dirname(target), { recursive: true })
    fs.writeFileSync(target, code)
  }
  const manifest = fs.readFileSync(join(root, 'package.json'), 'utf8')
  fs.writeFileSync(join(build, 'package.json'), manifest.replaceAll('./dist/', './src/'))
  if (!fs.existsSync(join(build, 'console'))) fs.symlinkSync('../console', join(build, 'console'))
}

/** Brings .build/ up to date. Vitest calls it before any test. */
export const setup = () =>
  compile(join(import.meta.dirname, '..'), ['src', 'test', 'examples', 'campaign', 'bench'])

if (process.argv[1] === import.meta.filename) await setup()
