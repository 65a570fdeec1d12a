/**
 * Names what is wrong, the root cause first. A cause hides the symptoms that it explains: while the cron route is
 * not called, late reconciliation and waiting events are not worth a line. Pure.
 */
import { moneyFindingKinds } from '../../billing/checks/money/kinds.ts'
import { hookDestinationName } from '../../billing/rules/hooks.ts'
import { adviceFor, allKinds, causeOf, labelOf } from '../../features/finding-kinds.ts'
import { ordersWorkflowName } from '../../orders/rules/options/options.ts'
import { recordOf } from '../../workflow/kinds/kind.ts'
import { isBodyGone, originOf } from '../../workflow/kinds/operation.ts'
import {
  are,
  capitalized,
  cause,
  minuteMs,
  moment,
  plural,
  quoting,
  statusIn,
  type FoundCause,
} from './cause.ts'
import type { Facts, FindingFacts, SourceFacts } from '../snapshot.ts'
import { hostOf, notRunning, startCause } from './host.ts'
import { failedJob, lateWork, otherCauses } from './symptoms.ts'
import { webhookCause } from './webhooks.ts'

/** A provider or a destination that fails for less than this is only having a bad moment. */
const failingMs = 5 * minuteMs

export function causesOf(facts: Facts): FoundCause[] {
  const host = hostOf(facts)
  const stopped = startCause(facts)
  const silent = stopped ? undefined : notRunning(facts, host)
  const failing = [...providerCauses(facts), ...hookCauses(facts)]
  const destinations = facts.operations.map(destinationCause)
  const restore = facts.findings.find(({ kind }) => kind === 'database_went_back')
  // After a restore, every event since the backup is recovered, although no webhook was lost.
  const webhooks = (restore ? [] : facts.sources).flatMap(
    (each) => webhookCause(each, each.hasRecords && facts.reconcileMs !== null) ?? [],
  )
  const explained = [...failing, ...destinations, ...webhooks].flatMap(({ explains }) => explains)
  const findings = facts.findings.filter(
    (each) => needsPerson(each) && !explained.includes(`findings ${each.kind}`),
  )
  const ranked = (rank: Rank): FoundCause[] =>
    findings.filter((each) => rankOf(each) === rank).map(findingCause)
  const causes = [
    stopped,
    ...ranked('lost commits'),
    silent,
    ...failing,
    ...ranked('unexplained').map((each) => afterFixing(each, stopped ?? silent ?? failing[0])),
    ...destinations,
    ...webhooks.filter(({ code }) => code === 'webhooks_refused'),
    ...ranked('serious'),
    ...webhooks.filter(({ code }) => code === 'webhooks_missing'),
    disputeCause(facts),
    ...((stopped ?? silent) ? [] : lateWork(facts, host, [...failing, ...destinations])),
    ...ranked('other'),
    ...otherCauses(facts),
  ].filter((each) => each !== undefined)
  return causes.length > 0 ? causes : failedJob(facts, host)
}

/** A sale whose event is still retried is unexplained too. If the owner served it by hand, the retry would serve it again. */
function afterFixing(money: FoundCause, earlier: FoundCause | undefined): FoundCause {
  if (earlier === undefined) return money
  const action = `Serve or refund nobody by hand yet. Fix the cause ${earlier.code} first, which may be all that keeps this from being recorded.`
  return {
    ...money,
    action,
    brief: `Unexplained money: ${plural(money.count, 'finding')}. ${action}`,
  }
}

/** At most one for each source, and one for each of the first merchants. */
function providerCauses({ sources, fetches, findings, now }: Facts): FoundCause[] {
  const key = findings.find(({ kind }) => kind === 'key_refused')
  const failing = fetches.filter(
    ({ error, isTold, since }) =>
      originOf(error) === 'provider' && (isTold || now - since > failingMs),
  )
  const ofSources = sources.map((source) => {
    const { name, run } = source
    const fetch = failing.find((each) => each.source === name && each.merchant === null)
    if (key?.evidence['source'] === name) {
      const error = run?.error ?? fetch?.error ?? String(key.evidence['fix'])
      return {
        ...providerCause(name, error, key.since, true),
        action: adviceFor(key),
        kind: 'finding',
        id: key.id,
      } as const
    }
    if (fetch !== undefined) return providerCause(name, fetch.error, fetch.since)
    const rejected = source.webhooks.rejections.find(({ reason }) => reason === 'api_key_refused')
    if (rejected !== undefined)
      return providerCause(
        name,
        'its webhooks cannot be verified, and are not stored',
        rejected.since,
        true,
      )
    return failingRuns(source)
  })
  const ofMerchants = failing
    .filter(({ merchant }) => merchant !== null)
    .slice(0, 3)
    .map(({ source, merchant, error, since }) =>
      providerCause(source, `account ${merchant}: ${error}`, since),
    )
  return [...ofSources.filter((each) => each !== undefined), ...ofMerchants]
}

function failingRuns({ name, run }: SourceFacts): FoundCause | undefined {
  // Other errors of a run, such as a spent time budget, do not come from the provider.
  if (!run?.error || !/\bAPI\b|\bHTTP \d/.test(run.error) || run.error.includes('recovered events'))
    return undefined
  const since = run.since ?? run.startedAt
  return run.startedAt - since >= failingMs ? providerCause(name, run.error, since) : undefined
}

function providerCause(name: string, error: string, since: number, isKey = false): FoundCause {
  const status = statusIn(error) ?? ''
  const explains = [
    'findings fetch_overdue',
    `reconciliation_stalled ${name}`,
    `provider_circuit_breaker source:${name}`,
  ]
  if (isKey || status === '401' || status === '403')
    return quoting(`${capitalized(name)} refuses the API key`, error, {
      code: 'api_key_refused',
      name,
      since,
      action: 'Set a current key with the permissions that hookledger doctor lists.',
      explains: isKey ? [...explains, 'findings key_refused'] : explains,
    })
  const isOutage = /^(5|429|408)/.test(status) || /timed out|connection/.test(error)
  return quoting(
    isOutage ? `${capitalized(name)}’s API is failing` : `Requests to ${capitalized(name)} fail`,
    error,
    {
      code: 'provider_fails',
      name,
      since,
      action: isOutage ? 'Wait: it is retried.' : 'Correct what the error names. It is retried.',
      explains,
    },
  )
}

/** The engine knows the hooks of the features only as the functions of their effects. */
function hookName(hook: string | null, error: string): string {
  if (hook === null) return error.startsWith('orders.rows ') ? 'orders.rows' : ''
  if (hook === `the function for fulfillment of ${ordersWorkflowName}`) return 'fulfill'
  if (hook === `the function for change of ${ordersWorkflowName}`) return 'changed'
  return hook.startsWith('the function for hook of billing-') ? 'inTransaction' : hook
}

const mostErrors = 3

function hookCauses({ events, fetches, now }: Facts): FoundCause[] {
  const ofEvents = events
    .slice(0, mostErrors)
    .map(({ hook, count, dead, orders, error, since, newestAt, id }, at) => {
      const name = hookName(hook, error)
      const affected =
        orders > 0 ? plural(orders, name === 'fulfill' ? 'sale' : 'order') : plural(count, 'event')
      const others =
        at === mostErrors - 1
          ? events.slice(mostErrors).reduce((sum, each) => sum + each.count, 0)
          : 0
      const fix = `Fix the error and deploy. ${dead === 0 ? 'The events are retried.' : `Then replay the ${plural(dead, 'dead event')}.`}`
      const more = others === 0 ? '' : ` Other errors affect ${plural(others, 'more event')}.`
      const isGone = isBodyGone(error)
      return quoting(
        `${name.replace(/^the /, 'The ') || 'Processing'} fails for ${affected}`,
        error,
        {
          code: 'hook_fails',
          todoCode: dead > 0 ? 'dead_events' : 'hook_fails',
          name,
          count,
          since,
          newestAt,
          kind: 'event',
          id,
          action:
            (isGone ? adviceFor({ kind: 'dead_event', evidence: { reason: error } }) : fix) + more,
          ...(isGone && {
            safeAction: 'The events are gone, so follow their findings instead of replaying.',
          }),
          explains: ['dead_events'],
        },
      )
    })
  const ofFetches = fetches
    .filter(({ error, since }) => originOf(error) === 'app' && now - since > failingMs)
    .slice(0, mostErrors)
    .map(({ error, count, since }) => {
      const name = error.includes('orders.creates') ? 'creates' : 'fetch or gather'
      return quoting(`${name} fails`, error, {
        code: 'hook_fails',
        name,
        count,
        since,
        action: 'Fix the error and deploy. The events are retried.',
        explains: ['findings fetch_overdue'],
      })
    })
  return [...ofEvents, ...ofFetches]
}

function destinationCause({
  destination: name,
  dead,
  unknown,
  error,
  ...about
}: Facts['operations'][number]): FoundCause {
  const next = [
    unknown > 0 &&
      `check there what became of ${plural(unknown, 'uncertain operation')} and resolve it`,
    dead > 0 && `retry or discard ${plural(dead, 'dead operation')}`,
  ].filter(Boolean)
  const noun = name.includes(':') ? 'request' : 'message'
  return quoting(
    `${plural(about.count, noun)} to ${name} ${about.count === 1 ? 'is' : 'are'} failing`,
    error,
    {
      ...about,
      code: 'destination_fails',
      todoCode: dead + unknown > 0 ? 'operations_ask' : 'destination_fails',
      name,
      kind: 'operation',
      action: `${name === hookDestinationName ? 'Fix the afterCommit hook and deploy.' : 'Fix it at that service.'} ${next.length === 0 ? 'It is retried.' : `Then ${next.join(', and ')}.`}`,
      explains: [
        'findings operation_dead',
        'findings operation_uncertain',
        `circuit_breaker ${name}`,
      ],
      // A failed notification must not cause another one.
      ...(name.startsWith('notify-') && { brief: null }),
    },
  )
}

function disputeCause({ disputes }: Facts): FoundCause | undefined {
  if (disputes === null) return undefined
  const { dueAt, isPast, ...about } = disputes
  const due = dueAt === null ? '' : `, ${about.count > 1 ? 'the next ' : ''}due ${moment(dueAt)}`
  return cause({
    ...about,
    code: 'dispute_open',
    kind: 'order',
    text: `${are(about.count, 'dispute')} open${due}.`,
    action: isPast
      ? 'The time to respond is over. Wait for the verdict.'
      : 'Respond in the provider’s dashboard.',
  })
}

type Rank = 'lost commits' | 'unexplained' | 'serious' | 'other'

const isAboutMoney = (kind: string): boolean => moneyFindingKinds.some((each) => each === kind)

/** An abandoned checkout or a recovered event is no cause until its finding is overdue. */
function needsPerson({ kind, class: findingClass, severity, overdue }: FindingFacts): boolean {
  // Its event is either among the hooks' failures, or is being replayed.
  if (kind === 'dead_event') return false
  if (overdue > 0 || findingClass === 'contradiction' || severity === 'high') return true
  return severity !== 'low' && recordOf(allKinds, kind)?.resolvesItself !== true
}

function rankOf({ kind, severity, evidence }: FindingFacts): Rank {
  if (kind === 'database_went_back')
    return evidence['commits'] === 'lost' ? 'lost commits' : 'other'
  if (kind === 'unexplained_money') return 'unexplained'
  return severity === 'high' || isAboutMoney(kind) ? 'serious' : 'other'
}

function findingCause(found: FindingFacts): FoundCause {
  const { kind, count, overdue, since, newestAt, id, order, subject } = found
  // The kind's label says that commits were lost, which a promotion alone does not show.
  const isUnproven = kind === 'database_went_back' && rankOf(found) !== 'lost commits'
  const label = isUnproven ? 'failover or restore' : labelOf(kind)
  const head = `${capitalized(label)}: ${plural(count, 'finding')}${overdue > 0 ? `, ${overdue} overdue` : ''}.`
  const whose =
    order === null
      ? ''
      : ` ${count > 1 ? 'The first is' : 'It is'} about order ${order}${subject === null ? '' : ` (customer ${subject})`}.`
  // Some kinds begin their sentence with their label, which the head has just said.
  const why = (causeOf(found) ?? 'Your workflow flagged it.').replace(
    `${capitalized(label)}: `,
    'The reason: ',
  )
  const record = recordOf(allKinds, kind)
  const general =
    typeof record?.cause === 'string' && !record.cause.includes('{') ? ` ${record.cause}` : ''
  return cause({
    code: kind === 'database_went_back' || kind === 'unexplained_money' ? kind : 'finding_open',
    todoCode: todoCodeOf(found),
    name: kind,
    count,
    since,
    newestAt,
    kind: 'finding',
    id,
    text: `${head} ${why}${whose}`,
    action: adviceFor(found),
    // The evidence can name a customer.
    brief: `${head}${general} ${adviceFor({ kind, evidence: {} })}`,
    explains: [`findings ${kind}`],
  })
}

function todoCodeOf(found: FindingFacts): string {
  const { kind, overdue } = found
  if (rankOf(found) === 'lost commits') return kind
  if (isAboutMoney(kind)) return 'money_differs'
  if (recordOf(allKinds, kind)?.unserved !== undefined) return 'unserved'
  return overdue > 0 ? 'findings_overdue' : 'contradictions'
}
