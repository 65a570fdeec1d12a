/** Test files share their modules, so each starts without what the previous one installed. */
import { afterAll, vi } from 'vitest'
import { installFailpoints } from '../../src/base/core/failpoints.ts'
import * as fc from 'fast-check'

// Every property test is seeded. HOOKLEDGER_SEED tries other inputs.
fc.configureGlobal({ seed: Number(process.env['HOOKLEDGER_SEED'] || 1) })

const env = { ...process.env }

afterAll(() => {
  installFailpoints(null)
  vi.useRealTimers().restoreAllMocks().unstubAllEnvs().unstubAllGlobals()
  for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name]
  Object.assign(process.env, env)
})
