/** Vitest's default reporter, which stays short for a run of many quick files, and counts the warnings. */
import { DefaultReporter, type TestModule, type TestSpecification } from 'vitest/node'
import { quickProjects } from '../../scripts/test-files.ts'

export class SummaryReporter extends DefaultReporter {
  #isShort = false

  override onTestRunStart(files: readonly TestSpecification[]): void {
    this.#isShort =
      files.length > 15 && files.every(({ project }) => quickProjects.includes(project.name))
    // A failed test still shows what it printed.
    this.silent = this.#isShort ? 'passed-only' : this.ctx.config.silent
    super.onTestRunStart(files)
  }

  protected override printTestModule(module: TestModule): void {
    if (!this.#isShort || module.state() === 'failed') super.printTestModule(module)
  }

  override onTestRunEnd(...run: Parameters<DefaultReporter['onTestRunEnd']>): void {
    const filesOf = new Map<string, string[]>()
    for (const module of run[0])
      for (const warning of (module.meta() as { warnings?: string[] }).warnings ?? [])
        filesOf.set(warning, [...(filesOf.get(warning) ?? []), this.relative(module.moduleId)])
    for (const [warning, files] of filesOf)
      this.log(`${files.length} × ${warning} (${[...new Set(files)].join(', ')})`)
    super.onTestRunEnd(...run)
  }
}
