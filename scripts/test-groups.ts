/** Which group of `.ci/run` each test file belongs to. Run with a group's name, it prints the files. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'

/** The first matching pattern decides. A file that matches none is in `default`, so it always runs. */
export const groupPatterns: Readonly<Record<string, readonly RegExp[]>> = {
  default: [
    // These guard money and access.
    /^test\/(billing|providers)\/(?!seller\/conformance)/,
    /^test\/console\/(cross-site|who)\.e2e/,
    // One sample of each other group.
    /^test\/cli\/first-sale\.e2e/,
    /^test\/stacks\/serverless\.slow/,
    /^test\/infrastructure\/pooler\.infra/,
    /^test\/proofs\/(failpoints|commits)\.crash/,
  ],
  patroni: [/\.patroni\./],
  tools: [
    /^test\/(dev|examples)\/.*\.(crash|slow)\./,
    /^test\/cli\/dev\.crash/,
    /\/testing-projects\./,
    /^test\/dev\/(demo\/simulation\/run-simulation|testing\/(crash-at|stripe\/(advance|sdk-types))\.db)/,
    /\/seller\/conformance\.slow/,
    /^test\/(docs\/moving-in|cli\/start-\w+)\.crash/,
  ],
  console: [/\.(e2e|prom)\./],
  stacks: [/^test\/stacks\/.*\.(infra|slow)\./, /^test\/cases\/packed\./, /\/nats\.slow/],
  faults: [
    /\.(infra|long)\./,
    /^test\/campaign\/judge\.db/,
    /^test\/(proofs|outbox|postgres)\/.*\.crash/,
    /^test\/proofs\/(mirror|reconcile|dry-run)-.*\.db/,
    /^test\/(operator\/lists\/|reconciliation\/compare\/compare-)plans\.db/,
  ],
}

/** Every test file, relative to the checkout. */
export function testFiles(): string[] {
  return readdirSync(join(import.meta.dirname, '../test'), { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.test\.tsx?$/.test(file) && !file.startsWith('stacks/fixtures/'))
    .map((file) => `test/${file}`)
    .sort()
}

export function groupOf(file: string): string {
  const matches = (group: string): boolean => groupPatterns[group]!.some((each) => each.test(file))
  return Object.keys(groupPatterns).find(matches) ?? 'default'
}

if (process.argv[1] === import.meta.filename)
  for (const file of testFiles()) if (groupOf(file) === process.argv[2]) console.log(file)
