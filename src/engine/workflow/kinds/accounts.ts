/** The kind of finding about a source that now reads another account. */
import { contradiction, type Evidence, type KindTable } from './kind.ts'

const confirm = 'dismiss this, which confirms the change'

/** Such as `the 3 subscriptions`. */
export function countedSubscriptions(count: unknown): string {
  if (typeof count !== 'number') return 'the subscriptions'
  return count === 1 ? 'the 1 subscription' : `the ${count} subscriptions`
}

/** What a move means for billing. Empty if the earlier account had no subscription that renews. */
export function leftBehindAdvice({ subscriptions }: Evidence): string {
  if (subscriptions === undefined) return ''
  return ` A move leaves ${countedSubscriptions(subscriptions)} of the earlier account behind. Cancel what still renews there first, because nothing here can do that afterwards. The problem source_removed then ends the access.`
}

export const accountKinds: KindTable<'account_changed'> = {
  account_changed: {
    ...contradiction('high'),
    label: 'a source’s account changed',
    meaning:
      "A source's [`account` has changed](../guides/changing-providers.md), or its new API key is of another account. Webhooks are processed, and recovery waits for your answer.",
    cause: ({ changed }) =>
      changed === 'key'
        ? 'The new API key of {source} finds none of its earlier records, so it is of another account. Lost webhooks are not recovered meanwhile.'
        : 'The account of {source} was {from}, and is now {to}. Lost webhooks are not recovered meanwhile.',
    plainCause: 'Its option account or its API key names another account than before.',
    advice(evidence) {
      const { changed, source, from = 'ACCOUNT' } = evidence
      if (changed === 'key')
        return `If that is a mistake, deploy a key of the earlier account, and run hookledger reconcile. If you have moved to this account, ${confirm}. Refund earlier payments in the earlier account’s dashboard.${leftBehindAdvice(evidence)}`
      const restore =
        from === source ? 'without the option account' : `with account: '${String(from)}'`
      return `If it is still the same account at the provider, deploy the source ${restore} again. If you have moved to another account, ${confirm}. No stored event runs again in either case.${leftBehindAdvice(evidence)}`
    },
  },
}
