/** Results, each in its own file under the hash of its check's inputs, so that a kill loses none. */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { root } from '../test-files.ts'
import type { Checkout } from './checkout.ts'
import { fingerprint, type Inputs } from './inputs.ts'

export const resultsFolder: string = resolve(
  root,
  process.env['HOOKLEDGER_RESULTS'] || '.hookledger/results',
)

export class Result {
  readonly name: string
  /** The start of the name of each file that belongs to this result. */
  readonly stem: string
  readonly #isOutdated: () => boolean

  constructor(checkout: Checkout, name: string, inputs: Inputs) {
    const { key, paths } = fingerprint(checkout, name, inputs)
    this.name = name
    this.stem = join(resultsFolder, key)
    this.#isOutdated = () => checkout.hasChanged(paths)
    mkdirSync(resultsFolder, { recursive: true })
  }

  get state(): 'passed' | 'failed' | 'missing' {
    if (existsSync(`${this.stem}.passed`)) return 'passed'
    return existsSync(`${this.stem}.failed`) ? 'failed' : 'missing'
  }

  /** Whether it has both failed and passed on the same inputs. */
  get isFlaky(): boolean {
    return this.state === 'passed' && existsSync(`${this.stem}.failed`)
  }

  /** `failure` says what failed, and is null after a pass. */
  record(failure: string | null): void {
    if (failure !== null) {
      rmSync(`${this.stem}.passed`, { force: true })
      writeFileSync(`${this.stem}.failed`, `${this.name}\n${failure}\n`)
    } else if (this.#isOutdated()) console.log(`Not recorded, because a file changed: ${this.name}`)
    else writeFileSync(`${this.stem}.passed`, `${this.name}\n`)
  }
}

/** Prints what is not in order, and returns whether all have passed. */
export function report(results: readonly Result[]): boolean {
  const having = (state: string): Result[] => results.filter((each) => each.state === state)
  const [passed, failed, missing] = [having('passed'), having('failed'), having('missing')]
  for (const { name } of missing.slice(0, 10)) console.log(`MISSING ${name}`)
  for (const { name, stem } of failed) console.log(`FAILED ${name}: see ${stem}.failed`)
  for (const { name, stem } of results.filter(({ isFlaky }) => isFlaky))
    console.log(`FLAKY ${name} passed after it had failed on the same files: see ${stem}.failed`)
  console.log(`${passed.length} passed, ${failed.length} failed, ${missing.length} missing`)
  return passed.length === results.length
}
