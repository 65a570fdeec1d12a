#!/usr/bin/env node
/**
 * The program `hookledger`. Ends with the command's exit code as soon as its output is written: what a
 * configuration keeps open (a pool of its own, say) must not hold it.
 */
import { enableCompileCache } from 'node:module'
import { installFaultPlanOf } from '../testing/kit/fault-plan.ts'
import { Environment } from './environment.ts'
import { tellFailure } from './failure.ts'
import { runCli } from './run-cli.ts'
import { loadEnvFiles } from './env-files.ts'

// A command's code loads when it runs, so every start but the first reuses its compiled form.
enableCompileCache()

/** How this command line is called in a checkout, where a script of it says so. */
const program = (globalThis as { hookledgerProgram?: string }).hookledgerProgram ?? 'npx hookledger'

for (const stream of [process.stdout, process.stderr]) {
  // a reader that has seen enough (`| head`) closes the pipe: that is no failure
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code === 'EPIPE') process.exit(0)
    throw error
  })
}

// Node advises "type": "module" when it loads the configuration, which would break a CommonJS app.
for (const print of process.listeners('warning'))
  process.off('warning', print).on('warning', (warning: NodeJS.ErrnoException) => {
    const isNodesAdvice =
      warning.code === 'MODULE_TYPELESS_PACKAGE_JSON' ||
      /^(?:To load an|Failed to load the) ES module.*set "type": "module"/.test(warning.message)
    if (!isNodesAdvice) print(warning)
  })

const exitCode =
  faultsAreWrong() ??
  (await runCli(process.argv.slice(2), {
    environment: new Environment(),
    cwd: process.cwd(),
    program,
    loadEnvFiles: (command) => loadEnvFiles(command, process.cwd(), process.env),
    stdout: process.stdout,
    stderr: process.stderr,
  }))
process.stdout.write('', () => process.exit(exitCode))

/** Installs the faults that a test has planned for this process; the exit code where the plan is wrong. */
function faultsAreWrong(): number | null {
  try {
    installFaultPlanOf(process.env)
    return null
  } catch (error) {
    const { line, exitCode: code } = tellFailure(error)
    process.stderr.write(`hookledger: ${line}\n`)
    return code
  }
}
