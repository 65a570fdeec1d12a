/** How long a new process takes to import the built package, next to pg-boss. Both include pg. */
import { execFileSync } from 'node:child_process'
import { median, rounded } from './figures.ts'
import { installPeers, peersFolder } from './peers.ts'
import type { BenchContext, Report } from './report.ts'

function importMs(name: string, cwd = '.'): number {
  const script = `const start = performance.now(); await import('${name}'); console.log(String(performance.now() - start))`
  return Number(execFileSync(process.execPath, ['--input-type=module', '-e', script], { cwd }))
}

/** Builds the package, then imports the two in turns. */
export async function benchColdImport({ options }: BenchContext): Promise<Report> {
  const peers = installPeers()
  execFileSync(process.execPath, ['scripts/build.mjs'])
  const pairs = Array.from({ length: options.rounds * 5 }, () => ({
    ours: importMs('hookledger'),
    theirs: importMs('pg-boss', peersFolder),
  }))
  const ours = median(pairs.map((pair) => pair.ours))
  const theirs = median(pairs.map((pair) => pair.theirs))
  return {
    bench: 'cold-import',
    unit: 'milliseconds, median',
    conditions: { ...peers, imports: String(pairs.length) },
    results: [{ hookledger: rounded(ours), 'pg-boss': rounded(theirs) }],
    ratios: { 'pg-boss / hookledger': rounded(theirs / ours) },
    floors: { 'pg-boss / hookledger': 0.5 },
  }
}
