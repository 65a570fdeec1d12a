// @module-tag isolated
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { stripe } from 'hookledger'
import { developmentKey } from '../../../src/cli/dev/dev-file.ts'
import { provideSimulated } from '../../../src/cli/dev/simulated-variables.ts'
import { Environment } from '../../../src/cli/environment.ts'
import { resolveOptions } from '../../../src/library/config/resolve-options.ts'

const simulator = 'http://127.0.0.1:2'
const source = (apiBase?: string) =>
  stripe({ signingSecrets: ['whsec_0123456789abcdef'], apiKey: developmentKey, apiBase })
const lagOf = (apiBase?: string, reconcile?: object) =>
  resolveOptions({ sources: { stripe: source(apiBase) }, reconcile }).reconcileByHand.lagMs

it("supplies the project's name for the key, and lists only its own simulator without a lag", () => {
  const before = process.env
  process.env = {}
  onTestFinished(() => void (process.env = before))
  const folder = mkdtempDisposableSync(join(tmpdir(), 'hookledger-simulated-'))
  onTestFinished(() => folder.remove())
  writeFileSync(join(folder.path, '.env.example'), 'STRIPE_SECRET_KEY=\n')
  expect(lagOf(simulator)).toBe(120_000)

  provideSimulated({ environment: new Environment(), cwd: folder.path }, simulator, simulator)
  expect(process.env).toMatchObject({
    STRIPE_API_KEY: developmentKey,
    STRIPE_SECRET_KEY: developmentKey,
  })
  expect([lagOf(simulator), lagOf(), lagOf(simulator, { lagMs: 5 })]).toEqual([0, 120_000, 5])
})
