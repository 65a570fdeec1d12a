/** A Vitest reporter that tells the parent process each file's result as soon as the file ends. */
import { relative } from 'node:path'
import type { Reporter, Vitest } from 'vitest/node'
import { root } from '../test-files.ts'

export interface FileResult {
  readonly path: string
  /** Null if the file passed. */
  readonly failure: string | null
}

export function parentReporter(): Reporter {
  let vitest: Vitest
  let lastFile = ''
  const told = new Set<unknown>()
  const failed = new Set<string>()

  function tell(file: string, failure: string | null): void {
    if (failure !== null) failed.add(file)
    else if (failed.has(file)) return
    process.send?.({ path: relative(root, file), failure } satisfies FileResult)
  }

  /** An unhandled error fails the run, although Vitest counts its file as passed. */
  function tellUnhandled(): void {
    for (const error of vitest.state.getUnhandledErrors()) {
      if (told.has(error)) continue
      told.add(error)
      const { VITEST_TEST_PATH: file = lastFile, stack } = error as Record<string, string>
      tell(file, `Unhandled: ${stack}`)
    }
  }

  return {
    onInit: (instance) => void (vitest = instance),
    onTestModuleEnd(module) {
      lastFile = module.moduleId
      tellUnhandled()
      const errors = [
        ...[module, ...module.children.allSuites()].flatMap((suite) =>
          suite.errors().map(({ stack }) => stack),
        ),
        ...[...module.children.allTests('failed')].flatMap((test) => [
          test.fullName,
          ...(test.result().errors ?? []).map(({ stack, diff = '' }) => `${stack}\n${diff}`),
        ]),
      ]
      tell(lastFile, ['passed', 'skipped'].includes(module.state()) ? null : errors.join('\n'))
    },
    onTestRunEnd: tellUnhandled,
  }
}
