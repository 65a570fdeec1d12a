/** The outbox destination of purchases. The SQL of top-up also queues a stopped rule's hook there. */
import { deadlines } from '../../../base/core/deadlines.ts'
import { hookDestinationName } from '../../rules/hooks.ts'
import type { TopUpStopped } from '../../rules/top-ups.ts'
import { isPseudonym } from '../../../base/core/recorded-text.ts'
import { operationAdder } from '../../../engine/outbox/record/add.ts'
import { defaultContract } from '../../../engine/outbox/destination.ts'
import type {
  CallOutcome,
  Destination,
  DestinationContract,
} from '../../../engine/outbox/destination.ts'
import { presentSubject } from '../../../base/postgres/present-subject.ts'
import { failureOf, type AttemptParts } from '../action-attempt.ts'
import { attemptPurchase } from './purchase-attempt.ts'
import { billingOf } from '../sellers.ts'

type Stopped = Pick<TopUpStopped, 'credit' | 'reason'> & { readonly account: string }

/** An attempt is always safe to repeat. The attempts outlast a bank debit of three weeks. */
const contract: DestinationContract = {
  ...defaultContract,
  retentionMs: 60 * 86_400_000,
  callMs: deadlines.billingCall,
  concurrency: 5,
  maxAttempts: 6000,
  firstRetryMs: 500,
  maxRetryMs: 600_000,
  // Debits that are being processed must not delay the other customers.
  breakerFailures: Number.MAX_SAFE_INTEGER,
}

/** The destinations of the sources that can charge a saved card. */
export function purchaseDestinations(parts: AttemptParts): [string, Destination][] {
  const { billing, sources } = parts.config
  return [...sources.values()].flatMap(({ name, account, source }): [string, Destination][] => {
    const { provider, calls, billing: { actions, purchases: adapter } = {} } = source
    if (!billing?.catalogue.byId.has(name) || !calls || !actions || !adapter) return []
    const call: Destination['call'] = async ({ operationId: operation, request }, signal) => {
      try {
        // Releases up to 0.12.0 stored a request with add-ons behind this prefix.
        const body = Buffer.from(request).toString().replace(/^v2 /, '')
        const { stopped } = JSON.parse(body) as { stopped?: Stopped }
        if (stopped !== undefined) return await queueHook(parts, operation, stopped)
        return await attemptPurchase({
          ...{ parts, provider, adapter, actions, calls, operation },
          db: parts.database(),
          catalogue: billing.catalogue,
          api: calls.client(account, signal),
        })
      } catch (cause) {
        return { kind: 'retry', ...failureOf(calls, cause) }
      }
    }
    const encode: Destination['encode'] = ({ body }) => Buffer.from(JSON.stringify(body))
    return [
      [`billing:${name}:purchases`, { kind: 'billing', contract, isOnDemand: true, encode, call }],
    ]
  })
}

/** SQL knows neither the hook's destination nor its encoding, so this passes the message on. */
async function queueHook(parts: AttemptParts, key: string, stopped: Stopped): Promise<CallOutcome> {
  const { account, credit, reason } = stopped
  const db = parts.database()
  const s = db.schema
  const target = billingOf(parts.config).catalogue.afterCommit?.topUpStopped
  const [{ subject = '' } = {}] = await db.query<{ subject?: string }>({
    text: `select ${presentSubject(s, 'a.subject')} as subject from ${s}credit_accounts a where a.account_id = $1::bigint`,
    values: [account],
  })
  if (target !== undefined && !isPseudonym(subject)) {
    const add = operationAdder(s, (await parts.installation()).id, parts.config.destinations)
    const to = typeof target === 'string' ? target : hookDestinationName
    const body = { hook: 'topUpStopped', key, subject, credit, reason }
    // After a crash and a merge, the first message stands although its subject differs.
    await db
      .transaction((tx) => add(tx, { to, key: `topUpStopped ${key}`, body }))
      .catch((error: { code?: unknown }) => {
        if (error.code !== 'HKL_OUTBOX_CHANGED') throw error
      })
  }
  return { kind: 'sent', receipt: { credit, reason } }
}
