/** The sizes of an install, and of a minified webhook route with Stripe and a catalogue. */
import { lstatSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'

const route = `import { createHookledger, stripe } from 'hookledger'
const hookledger = createHookledger({
  sources: { stripe: stripe({ signingSecrets: [process.env.SECRET], apiKey: process.env.KEY }) },
  billing: { products: { pack: { ids: { stripe: 'pack' }, credits: { tokens: 500 } } } },
})
export const POST = (request, waitUntil) => hookledger.receive(request, { source: 'stripe', waitUntil })`

/** The most that it may take, in MB, with `pg` and `stripe`. */
export const bundleBudgetMb = 2.15

/** The most that an install with `pg` may take, in MB. Stripe's SDK comes on top. */
export const installBudgetMb = 26

/** The sum of its files' lengths, which does not depend on the file system. */
export function folderMb(folder: string): number {
  const entries = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  const files = entries.map((name) => lstatSync(join(folder, name))).filter((each) => each.isFile())
  return files.reduce((sum, { size }) => sum + size, 0) / 1e6
}

/** Bundles the route in a folder where `hookledger` is the built package. */
export async function bundleMb(resolveDir: string): Promise<number> {
  const { outputFiles } = await build({
    stdin: { contents: route, resolveDir },
    bundle: true,
    minify: true,
    platform: 'node',
    write: false,
    // The checkout's paths would select the source instead.
    tsconfigRaw: {},
  })
  return (outputFiles[0]?.contents.length ?? NaN) / 1e6
}
