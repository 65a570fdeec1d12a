/**
 * Copies the example's billing page into the source, so that `hookledger add billing-page` writes the
 * file that the example's tests run. With --check it only compares.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const root = join(import.meta.dirname, '..')
const page = 'examples/nextjs/app/billing/billing.tsx'
const target = 'src/cli/commands/billing-page.generated.ts'
const text = `/* Generated from ${page} by scripts/embed-page.ts: do not edit. */

export const billingPage: string = ${JSON.stringify(readFileSync(join(root, page), 'utf8'))}
`
if (!process.argv.includes('--check')) writeFileSync(join(root, target), text)
else if (readFileSync(join(root, target), 'utf8') !== text) {
  console.error(`${target} is stale: run npm run generate`)
  process.exit(1)
}
