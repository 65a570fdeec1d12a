import { afterEach, expect, it, vi } from 'vitest'
import { stripe } from 'hookledger'
import { statedEnvironment } from '../../../src/library/config/schema-environment.ts'
import { paddle, polar } from '../../../src/providers/index.ts'

afterEach(() => vi.unstubAllEnvs())

function stated(environment, variable, apiKey, make = stripe) {
  vi.stubEnv('HOOKLEDGER_ENVIRONMENT', variable)
  const pay = make({ signingSecrets: ['whsec_0123456789abcdef'], apiKey })
  return statedEnvironment({ environment, sources: { pay } })
}

it.each([
  ['auto', '', undefined, stripe, undefined],
  ['auto', 'live', undefined, stripe, 'live'],
  ['auto', '', 'rk_live_0123456789', stripe, 'live'],
  ['auto', 'test', 'sk_test_live_0123456789', stripe, 'test'],
  ['auto', '', 'pdl_sdbx_apikey_01', paddle, 'test'],
  ['auto', '', 'polar_oat_01', polar, undefined],
  [undefined, 'live', undefined, stripe, 'live'],
  [undefined, '', 'sk_live_0123456789', stripe, 'live'],
  ['test', 'live', undefined, stripe, 'test'],
])('takes %s with the variable "%s" and the key %s', (option, variable, key, make, expected) => {
  expect(stated(option, variable, key, make)).toBe(expected)
})

it('refuses a variable that is unknown or contradicts a key', () => {
  expect(() => stated('auto', 'production')).toThrow("HOOKLEDGER_ENVIRONMENT must be 'live' or")
  expect(() => stated('auto', 'live', 'sk_test_0123456789')).toThrow(
    'HOOKLEDGER_ENVIRONMENT is live and the API key of source "pay" is test',
  )
})
