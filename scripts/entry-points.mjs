/** The package's entry points, as package.json exports them. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/**
 * Each entry point of the checkout at `root`, such as `hookledger/node`, with its built file and its
 * source. The checkout can be an earlier release, in which the two paths differ.
 */
export function entryPoints(root) {
  const read = (file) => JSON.parse(readFileSync(join(root, file), 'utf8'))
  const { paths = {} } = read('tsconfig.json').compilerOptions
  return Object.entries(read('package.json').exports).flatMap(([subpath, { default: built }]) => {
    if (built === undefined) return []
    const name = `hookledger${subpath.slice(1)}`
    const source = paths[name]?.[0] ?? built.replace('dist', 'src').replace(/js$/, 'ts')
    return { name, built: join(built), source: join(source) }
  })
}
