/** The variables that point a configuration at the simulated services. */
import { variableNamesOf } from '../commands/init/init-project.ts'
import type { Environment } from '../environment.ts'
import { developmentKey, developmentSecret } from './dev-file.ts'

/** A Stripe key under Hookledger's name, and under the project's own if its `.env` files have another. */
export function keyVariables(cwd: string, key: string): Record<string, string> {
  const { STRIPE_API_KEY: own = 'STRIPE_API_KEY' } = variableNamesOf(cwd)
  return { STRIPE_API_KEY: key, [own]: key }
}

/** The signing secret under Hookledger's name, and under the project's own, which its old webhook reads. */
export function secretVariables(cwd: string, secret: string): Record<string, string> {
  const { STRIPE_WEBHOOK_SECRET: own = 'STRIPE_WEBHOOK_SECRET' } = variableNamesOf(cwd)
  return { STRIPE_WEBHOOK_SECRET: secret, [own]: secret }
}

/** Points a configuration that is loaded from now on at the simulated services of `dev`. */
export function provideSimulated(
  { environment, cwd }: { readonly environment: Environment; readonly cwd: string },
  providerUrl: string,
  emailUrl: string,
): void {
  environment.provide({
    STRIPE_API_BASE: providerUrl,
    HOOKLEDGER_SIMULATED_API: providerUrl,
    ...keyVariables(cwd, developmentKey),
    STRIPE_WEBHOOK_SECRET: developmentSecret,
    HMAC_WEBHOOK_SECRET: developmentSecret,
    SHOP_EMAIL_URL: emailUrl,
  })
}
