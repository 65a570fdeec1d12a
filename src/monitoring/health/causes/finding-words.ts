/** What may be said about a finding anywhere, also in a notification. Its evidence chooses the words, but is not quoted. */
import { endpointFailures } from '../../../base/core/failure-codes.ts'
import { statusIn, endpointFailureIn } from '../../../base/core/codes-in-text.ts'
import { allKinds, labelOf, evidenceOf } from '../../registry/finding-kinds.ts'
import { heldReasonOf } from '../../../orders/rules/held-reasons.ts'
import { adviceOf, chosenBy, recordOf, type Evidence } from '../../../engine/workflow/kinds/kind.ts'
import { unlinkedCustomer } from '../../../engine/workflow/kinds/operation.ts'
import { capitalized, type Advice } from './cause.ts'

interface Words extends Advice {
  /** The name of the kind. */
  readonly label: string
  readonly title: string
}

/** The kinds whose `cause_detail` is an error, which can name a buyer. */
export const errorKinds: readonly string[] = ['key_refused', 'action_differs']

export function wordsFor(found: { readonly kind: string; readonly evidence: Evidence }): Words {
  const { kind } = found
  const evidence = {
    ...evidenceOf(found),
    ...(errorKinds.includes(kind) && { cause_detail: undefined }),
  }
  const record = recordOf(allKinds, kind)
  const special = byEvidence.get(kind)?.(evidence)
  const label = special?.label ?? capitalized(labelOf(kind))
  const cause = chosenBy(record?.cause ?? 'Your workflow flagged it.', evidence)
  return {
    label,
    title: label,
    // A sentence with a placeholder would quote the evidence.
    reason: cause.includes('{') ? (record?.plainCause ?? `${label}.`) : cause,
    action: adviceOf(record, evidence),
    ...special,
  }
}

const byEvidence = new Map<string, (evidence: Evidence) => Partial<Words>>(
  Object.entries({
    payment_held: ({ reason }: Evidence) => {
      const { title, summary } = heldReasonOf(reason)
      return { title, reason: summary }
    },
    // The kind's label says that commits were lost, which a promotion alone does not show.
    database_went_back: ({ commits }: Evidence) =>
      commits === 'lost' ? {} : { label: 'Failover or restore' },
    unexplained_money: () => ({
      reason: 'The provider has a payment, refund or dispute that the ledger does not explain.',
    }),
    // A price id names no buyer.
    unknown_price: ({ prices }: Evidence) =>
      typeof prices === 'string' && /^\S+(, \S+)*$/.test(prices)
        ? { title: `Unknown price ${prices}` }
        : {},
    wait_overdue: waitWords,
    request_failed: requestWords,
    endpoint_unfit: endpointWords,
  }),
)

function waitWords(evidence: Evidence): Partial<Words> {
  if (unlinkedCustomer(evidence) === undefined)
    return { reason: 'An event has waited too long for its order, or for another event.' }
  return {
    title: 'A paying customer is not linked to a user',
    reason: 'The purchase names no user, so nobody got its access.',
    action: 'Link the customer on their page in the console, and have your checkout name the user.',
  }
}

function requestWords({ request, reason }: Evidence): Partial<Words> {
  const title = `A ${request === 'cancel' ? 'cancellation' : request === 'capture' ? request : 'refund'} was not made`
  if (statusIn(String(reason)) !== 403)
    return { title, reason: 'It was refused, or it failed at the provider.' }
  return {
    title,
    reason: 'The API key lacks the write permission for it.',
    action:
      'Give the key the write permissions that hookledger doctor lists, and then repair this with retry.',
  }
}

/** A scheduled run reads Stripe's endpoints only once a day, so the advice ends with a run by hand. */
function endpointWords({
  problem,
  cause_code: stored,
  cause_detail: detail,
  option = 'endpoint',
}: Evidence): Partial<Words> {
  const own = endpointFailures.find((each) => each === stored)
  const { code, types } = own
    ? { code: own, types: String(detail) }
    : endpointFailureIn(String(problem))
  const [title, reason, step] = (
    {
      none: [
        'The provider has no webhook endpoint',
        'It sends no events.',
        'Add the endpoint at the provider',
      ],
      unmatched: [
        'The configured webhook endpoint was not found',
        `The source's option ${String(option)} matches none of the provider's endpoints.`,
        `Set the option ${String(option)} to your endpoint's id, or add the endpoint at the provider`,
      ],
      disabled: [
        'The webhook endpoint is disabled',
        'The provider sends no events.',
        'Enable it at the provider',
      ],
      types: [
        'The webhook endpoint lacks event types',
        `It does not send ${types}.`,
        'Enable those types at the provider',
      ],
      version: [
        'The webhook endpoint has another API version',
        'Your handlers may misread its events.',
        'Align it with apiVersion',
      ],
      unreadable: [
        'The webhook endpoint cannot be checked',
        'The API key may not read endpoints.',
        'Give the key that permission',
      ],
    } as const
  )[code]
  return { title, reason, action: `${step}, and run hookledger reconcile.` }
}
