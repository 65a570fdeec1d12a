/**
 * What a check depends on. It decides which tests a change selects, and when a recorded result still
 * counts. Imports alone would miss child processes, the packed package, SQL, the console and the
 * manual, so every rule here errs toward more.
 */
import { hash } from 'node:crypto'
import { basename } from 'node:path'
import { isIn, isQuick, type TestFile } from '../test-files.ts'
import type { Checkout } from './checkout.ts'

export interface Inputs {
  readonly has: (path: string) => boolean
  /** Whether a change of nothing but the package's version repeats the check. */
  readonly seesVersion: boolean
}

export const everything: Inputs = { has: () => true, seesVersion: true }

const isManual = (path: string): boolean =>
  /\.md$|^(docs|site)\/|^(llms\.txt|campaign\/results\.jsonl)$/.test(path)

/** The folder of test code that the file is in, such as `test/billing/` or `bench/`. */
const areaOf = (path: string): string | undefined =>
  /^(test\/(?:(?:across|base|engine|library|monitoring|recovery|web)\/)?[^/]+|bench|campaign)\//.exec(
    path,
  )?.[0]

const isTestFile = (path: string): boolean => /\.test(-d)?\.ts$/.test(path)

/** Adds the entries to `reached`, with all that they name, directly or not. */
function reach(checkout: Checkout, entries: string[], reached = new Set<string>()): Set<string> {
  const waiting = [...entries]
  for (const path of waiting) {
    if (reached.has(path)) continue
    reached.add(path)
    waiting.push(...checkout.namedIn(path))
  }
  return reached
}

/** The sets of files that the rules below use. */
function survey(checkout: Checkout) {
  const paths = [...checkout.files.keys()]
  const having = (pattern: RegExp, except: string): string[] =>
    paths.filter(
      (path) =>
        !path.startsWith('src/') && path !== except && pattern.test(checkout.files.get(path)!.code),
    )
  return {
    // Test code that nothing imports: programs, configurations and fixtures, whose names are often computed.
    programs: paths.filter(
      (path) =>
        areaOf(path) && !checkout.imported.has(path) && !isManual(path) && !isTestFile(path),
    ),
    // Code that starts a process, lists a folder or runs the compiler can use files that it does not name.
    // The exception only manages PostgreSQL's folders.
    opaque: having(
      /'node:(child_process|worker_threads)'|readdir|from 'typescript/,
      'test/support/data-dirs.ts',
    ),
    readersOfAllPages: having(/\bpages\(\)|'docs'|\}\.md/, 'test/docs/pages.ts'),
    // The set-up only links the console's folder. A test that needs the page builds it.
    setUp: [...reach(checkout, ['vitest.config.ts'])].filter(
      (path) => !/^(console|\.ci)\//.test(path),
    ),
  }
}

const surveys = new WeakMap<Checkout, ReturnType<typeof survey>>()

/** The inputs of a check that runs these files. With `isOpaque`, it can use any part of the source. */
export function inputsOf(checkout: Checkout, entries: string[], isOpaque = true): Inputs {
  if (!surveys.has(checkout)) surveys.set(checkout, survey(checkout))
  const { programs, opaque, readersOfAllPages, setUp } = surveys.get(checkout)!
  const named = reach(checkout, entries)
  const isTest = entries.some(isTestFile)
  const usesAllSource = isOpaque || opaque.some((path) => named.has(path))
  const readsAllPages = readersOfAllPages.some((path) => named.has(path))
  const areas = new Set([...named].map(areaOf))
  // Every test uses test/support, but only one that starts processes can run its programs.
  if (!(isTest && usesAllSource)) areas.delete('test/support/')
  const beside = programs.filter((path) => areas.has(areaOf(path)))
  const reached = new Set([...reach(checkout, beside, named), ...(isTest ? setUp : [])])
  const mentions = (name: string): boolean =>
    [...reached].some(
      (path) => !path.startsWith('src/') && checkout.files.get(path)?.code.includes(name),
    )
  return {
    seesVersion: false,
    has(path) {
      if (reached.has(path)) return true
      const isDeleted = !checkout.files.has(path)
      if (isManual(path)) return readsAllPages || (isDeleted && mentions(basename(path)))
      // Nothing shows any longer who used a deleted file.
      if (isDeleted) return !isTestFile(path)
      if (/^(src|examples|demo)\//.test(path)) return usesAllSource
      // Any other file, such as SQL or the lock file, can affect every check.
      return !/^(test|bench|campaign|console|scripts|\.ci|\.github)\//.test(path)
    },
  }
}

export function inputsOfTest(checkout: Checkout, file: TestFile): Inputs {
  // These compare the manual, the source, the tests and the scripts with each other.
  if ((isIn(file, 'docs') && isQuick(file)) || file.path.includes('suite/selection.'))
    return everything
  const { has } = inputsOf(checkout, [file.path], ['system', 'shared'].includes(file.needs))
  return {
    // The compatibility tests run beside a release, which may have the same version.
    seesVersion: isQuick(file) || isIn(file, 'across/compatibility'),
    has: (path) =>
      has(path) ||
      (isIn(file, 'docs') && isManual(path)) ||
      // Some quick tests read the product as text, and all of them together take minutes.
      (isQuick(file) && /^(src|examples|console)\//.test(path)),
  }
}

/** The paths of the inputs, and a hash of their contents, the check's name, Node and the tests' settings. */
export function fingerprint(
  checkout: Checkout,
  name: string,
  inputs: Inputs,
): { key: string; paths: string[] } {
  const paths = [...checkout.files.keys()].filter(inputs.has)
  const contents = paths.map((path) => {
    const file = checkout.files.get(path)!
    return `${path} ${inputs.seesVersion ? file.hash : file.hashWithoutVersion}`
  })
  const settings = Object.entries(process.env)
    .filter(([variable]) => /^HOOKLEDGER_(?!RESULTS$|TOOLS$)/.test(variable))
    .map((setting) => setting.join('='))
    .sort()
  const lines = [name, process.version, process.platform, ...settings, ...contents]
  return { key: hash('sha1', lines.join('\n')), paths }
}
