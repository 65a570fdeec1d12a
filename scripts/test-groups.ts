/** Which group of `.ci/run` each test file belongs to. Run with a group's name, it prints the files. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'

/**
 * The first matching pattern decides. A file that matches none is in `default`, so it always runs.
 * So do the files of `npm test`, whatever they match.
 */
export const groupPatterns: Readonly<Record<string, readonly RegExp[]>> = {
  billing: [
    /^test\/(billing|providers)\/.*(\.long\.|\/lives\.)/,
    /^test\/billing\/(losses|checks\/(billing\.slow|planted-faults)|top-up\/(interrupted|rules)|usage\/kills)\./,
    /^test\/billing\/(any-order|commands|import|restore|runbook)\./,
    /^test\/billing\/(checks\/changes\.|import\/|repairs\/)/,
    /^test\/buyer\/(disclosure|statement)\.slow/,
    /^test\/cases\/(polar-lives|variations)\./,
    /^test\/lives\/lives\./,
  ],
  orders: [
    /^test\/orders\/(operating|races|requests\/(interrupted|lives)|sales\/kills)\./,
    /^test\/merchants\/(per-account|reconcile|rivals)\./,
  ],
  releases: [
    /^test\/compatibility\/(files|reads|created-orders|harmed-customers|(actions|billing|debts|orders|requests|sales|takings|usage|years)-upgrade)\./,
  ],
  default: [
    // These guard money and access.
    /^test\/(billing|providers)\/(?!seller\/conformance)/,
    /^test\/(api\/handler\.slow|console\/cross-site\.e2e)/,
    // Samples of the other groups.
    /^test\/cli\/first-(order|sale)\./,
    /^test\/dev\/rehearsal\/sample\./,
    /^test\/stacks\/(differential|serverless)\.slow/,
    /^test\/proofs\/failpoints\.crash/,
  ],
  patroni: [/\.patroni\./],
  tools: [
    /^test\/(cli|dev|examples|simulators)\/(?!.*\.(e2e|infra|long)\.)/,
    /\/seller\/conformance\.slow/,
    /^test\/docs\/moving-in\.crash/,
  ],
  console: [
    /^test\/diagnosis\//,
    /\.(e2e|prom)\./,
    /^test\/(api|operator)\/(?!.*(\.(crash|infra)|plans\.slow)\.)/,
  ],
  stacks: [/^test\/stacks\/.*\.(infra|slow)\b/, /^test\/cases\/packed\./, /\/nats\.slow/],
  faults: [
    /\.(infra|long)\./,
    /^test\/campaign\/judge\.slow/,
    /^test\/(import|maintenance|outbox|postgres|proofs|reconciliation|repair)\//,
    /^test\/app\//,
    /^test\/engine\/(claim\/suspects\.crash|kept-plans|many-workers\.crash)\./,
    /^test\/(inbox|operator|runtime)\/.*\.crash\./,
    /^test\/(roles-killed|workflow\/confluence\.property)\./,
    /^test\/operator\/lists\/plans\.slow/,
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
