/** The releases and the current source read copies of one database at one instant, and must agree. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { createBillingFixture } from './billing-fixture.ts'
import { checkOutRelease, current } from './released.ts'
import { changedReads, readCopy, reworded } from './stopped-reads.ts'

/** Results that were wrong in release 0.3.0, and perhaps before. Each correction belongs in the changelog. */
const corrected: RegExp[] = [
  ...reworded,
  // A repair could force one of billing's orders into a state that its facts contradict.
  /^(GET \/api\/findings\/\S+\/plan|repair plan \S+) \S+\.choices\[[12]\]/,
]

/** Results that were wrong only in release 0.2.0. */
const correctedEarlier = [
  // The list of operations never showed what blocks one.
  /^GET \/api\/operations\S* \S+\.blocked_by: null became /,
  /^GET \/api\/export\/operations\.csv\S* \S+ blocked_by: "" became /,
  // The release ignored the fixture's one unpaid checkout, so it missed a late capture. It now opens an order.
  /^replay --dry-run --since 1d \S+(status: 0 became 3|orders: 25 became 26|differences: 0 became 2)$/,
]

/** What has changed since release 0.8.0. */
const correctedLast = [
  /^(GET \/api\/overview|status|doctor) \S+\.(causes\[\d+\]|todo\[\d+\]|first)\.(text|action): /,
  /\.headline: "In the part that was read, Stripe took no payments\." became /,
  // A destination's failures were all counted under the error of one of them.
  /\.causes\[\d+\]\.count: 3 became 1$/,
]

/** The advice for an unknown price keeps its text, and now also says what to do after a delivery by hand. */
const extendedAdvice =
  /advice: "(Add the price to billing\.products, .*)" became "\1 If you have given /

/** Release 0.8.0 rounded the times of causes to the nearest millisecond, and all other times down. */
function isRounding(line) {
  const [, before, after] = /\.(?:since|host\.seen_at): "(\S+)" became "(\S+)"$/.exec(line) ?? []
  return Date.parse(before) - Date.parse(after) === 1
}

/** Since release 0.10.0, the fixture's one credit debt is a note on its customer, and is not counted as a problem. */
function withoutDebt(results) {
  const isOther = ({ kind, name, text = '' }) =>
    kind !== 'credit_debt' && name !== 'credit_debt' && !/^credit debt/i.test(text)
  const overview = results['GET /api/overview'].output
  overview.findings.open--
  overview.findings.contradiction--
  overview.stages[4].unfinished--
  const summaries = [overview, results.status.output[0], results.doctor.output[0]]
  for (const { summary } of summaries)
    if (summary?.text) summary.text = summary.text.replace('7 problems', '6 problems')
  for (const each of [...summaries, overview.findings])
    for (const list of ['causes', 'todo', 'findings', 'by_kind'])
      if (Array.isArray(each[list])) each[list] = each[list].filter(isOther)
  for (const [name, { output }] of Object.entries(results))
    if (name.startsWith('GET /api/orders/') && output?.open)
      output.open = output.open.filter(isOther)
  return results
}

it('returns the JSON and CSV of releases 0.2.0 to 0.12.0 from every read command and GET route', async () => {
  const fixture = await createBillingFixture()
  onTestFinished(fixture.close)
  // The shadow comparison skips orders that changed in the last minute.
  const source = { ...fixture, configName: 'billing.config.js', now: Date.now() + 120_000 }
  const read = async (directory, name) => {
    const results = await readCopy(directory, source)
    // Kept for reading the context of a difference.
    writeFileSync(join(current, `releases/reads-${name}.json`), JSON.stringify(results))
    return ['current', '0.10.0', '0.11.0', '0.12.0'].includes(name) ? results : withoutDebt(results)
  }
  const second = await read(fixture.released, '0.2.0')
  const third = await read((await checkOutRelease('0.3.0')).released, '0.3.0')
  const fourth = await read((await checkOutRelease('0.4.0')).released, '0.4.0')
  const fifth = await read((await checkOutRelease('0.5.0')).released, '0.5.0')
  const sixth = await read((await checkOutRelease('0.6.0')).released, '0.6.0')
  const seventh = await read((await checkOutRelease('0.7.0')).released, '0.7.0')
  const eighth = await read((await checkOutRelease('0.8.0')).released, '0.8.0')
  const ninth = await read((await checkOutRelease('0.9.0')).released, '0.9.0')
  const tenth = await read((await checkOutRelease('0.10.0')).released, '0.10.0')
  const eleventh = await read((await checkOutRelease('0.11.0')).released, '0.11.0')
  const twelfth = await read((await checkOutRelease('0.12.0')).released, '0.12.0')
  const now = await read(current, 'current')
  const plans = Object.entries(second).filter(([name]) => name.startsWith('repair plan '))
  expect(plans.filter(([, { error }]) => error === undefined)).not.toEqual([])
  expect.soft(changedReads(second, now, [...corrected, ...correctedEarlier])).toEqual([])
  expect.soft(changedReads(third, now, corrected)).toEqual([])
  expect.soft(changedReads(fourth, now, reworded)).toEqual([])
  expect.soft(changedReads(fifth, now, reworded)).toEqual([])
  expect.soft(changedReads(sixth, now, reworded)).toEqual([])
  expect.soft(changedReads(seventh, now, reworded)).toEqual([])
  expect.soft(changedReads(ninth, now, [])).toEqual([])
  expect.soft(changedReads(tenth, now, [])).toEqual([])
  expect.soft(changedReads(eleventh, now, [extendedAdvice])).toEqual([])
  expect.soft(changedReads(twelfth, now, [])).toEqual([])
  expect(changedReads(eighth, now, correctedLast).filter((line) => !isRounding(line))).toEqual([])
}, 600_000)
