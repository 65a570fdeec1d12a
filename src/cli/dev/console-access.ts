/**
 * Who may open the console of `dev`. A TCP tunnel makes a stranger look local, so it needs the key of `start`
 * wherever it can show or move something real.
 */
import { saysWhoMayEnter } from '../../library/config/console-options.ts'
import type { Source } from '../../providers/shared/source/provider.ts'
import type { StripeSource } from '../../providers/stripe/stripe.ts'
import { signStripe } from '../../testing/simulators/sign.ts'
import type { LocalAccess } from '../../web/hosts/console/console.ts'
import { consoleSecret, keyPath, localKey } from '../../web/hosts/console/local-key.ts'
import type { Parts } from '../project.ts'
import { developmentSecret } from './dev-file.ts'
import type { SessionPlan } from './session-messages.ts'

export function localAccess({ config }: Parts, plan: SessionPlan): LocalAccess {
  const sources = [...config.sources.values()]
  const areSimulated = sources.every(({ source }) => isSimulated(source, plan.providerUrl))
  return plan.hasOwnDatabase && areSimulated ? 'open' : 'key'
}

/** The URL to print, with the key if the console needs it. */
export async function consoleUrlOf(parts: Parts, plan: SessionPlan): Promise<string> {
  const page = `${plan.url}/console`
  if (saysWhoMayEnter(parts.config.console) || localAccess(parts, plan) === 'open') return page
  return `${page}/${keyPath}?key=${localKey(await consoleSecret(parts.database()))}`
}

/** A source with a secret of its own gets real webhooks, and one with another API can make real refunds. */
function isSimulated(source: Source, providerUrl: string): boolean {
  const { api } = source as Partial<StripeSource>
  const rawBody = Buffer.from('{}')
  const headers = new Headers(signStripe(rawBody, developmentSecret))
  const delivery = { headers: (name: string) => headers.get(name) ?? undefined, rawBody }
  return (
    source.provider === 'stripe' &&
    (api?.base ?? providerUrl) === providerUrl &&
    source.verify(delivery, Date.now()).ok
  )
}
