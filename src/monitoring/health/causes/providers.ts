/** A provider that does not respond, or that refuses the API key. */
import { wordsFor } from './finding-words.ts'
import { manualAdvice } from '../../../engine/workflow/kinds/causes.ts'
import type { CallFailure, StoredError, FailureCode } from '../../../base/core/failure-codes.ts'
import { evidenceOf } from '../../registry/finding-kinds.ts'
import { originOf } from '../../../engine/workflow/kinds/operation.ts'
import type { SourceRuns } from '../signals/reconciliation.ts'
import { callFailureOf, runFailureOf, fetchCodeOf } from '../stored-errors.ts'
import { capitalized, failingMs, quoting, type Advice, type FoundCause } from './cause.ts'
import type { Facts } from './facts.ts'

/** At most one for each source, and one for each of the first merchants. */
export function providerCauses({
  sources,
  webhooks,
  failingFetches,
  findings,
  now,
}: Facts): FoundCause[] {
  const key = findings.find(({ kind }) => kind === 'key_refused')
  const failing = failingFetches.filter(
    (each) =>
      originOf(fetchCodeOf(each)) === 'provider' && (each.isTold || now - each.since > failingMs),
  )
  const ofSources = sources.map((source) => {
    const { name, run } = source
    const fetch = failing.find((each) => each.source === name && each.merchant === null)
    if (key?.evidence['source'] === name) return keyCause(key, [errorOf(run), fetch])
    if (fetch !== undefined) return providerCause(name, fetch, fetch.since)
    const rejected = webhooks
      .find((each) => each.name === name)
      ?.missed.rejections.find(({ reason }) => reason === 'api_key_refused')
    if (rejected === undefined) return failingRuns(source)
    return providerCause(
      name,
      { error: 'its webhooks cannot be verified, and are not stored', errorCode: 'unauthorized' },
      rejected.since,
      true,
    )
  })
  const ofMerchants = failing
    .filter(({ merchant }) => merchant !== null)
    .slice(0, 3)
    .map(({ source, merchant, error, errorCode, since }) =>
      providerCause(source, { error: `account ${merchant}: ${error}`, errorCode }, since),
    )
  return [...ofSources.filter((each) => each !== undefined), ...ofMerchants]
}

/** The error of a run or a fetch names the request too, so it is quoted if it is the same failure. */
function keyCause(
  key: Facts['findings'][number],
  others: readonly (StoredError | undefined)[],
): FoundCause {
  const { source, step, cause_code: code, cause_detail: detail } = evidenceOf(key)
  const own = { error: String(detail), errorCode: (code as FailureCode | undefined) ?? null }
  const stored = others.find((each) => each && callFailureOf(each) === callFailureOf(own)) ?? own
  const found = providerCause(String(source), stored, key.since, true)
  const byHand = manualAdvice(step, undefined) && wordsFor(key).action
  return {
    ...found,
    ...(byHand && { action: `${found.action} ${byHand}` }),
    kind: 'finding',
    id: key.id,
  }
}

function errorOf(run: SourceRuns['run']): StoredError | undefined {
  return run?.error ? { error: run.error, errorCode: run.errorCode } : undefined
}

function failingRuns({ name, run }: SourceRuns): FoundCause | undefined {
  const stored = errorOf(run)
  if (!run || !stored || runFailureOf(stored) !== 'provider') return undefined
  // A silent provider only leaves a run incomplete. A failed one has lost another connection, such as the database's.
  if (run.state === 'failed' && callFailureOf(stored) === 'no_response') return undefined
  const since = run.since ?? run.startedAt
  return run.startedAt - since >= failingMs ? providerCause(name, stored, since) : undefined
}

const invalidKey: Advice = {
  reason: 'The key is wrong, expired or revoked.',
  action: 'Deploy a current key, and run hookledger reconcile.',
}

const keyAdvice: Partial<Record<CallFailure, Advice>> = {
  unauthorized: invalidKey,
  forbidden: {
    reason: 'The key lacks a permission.',
    action: 'Give it the permissions that hookledger doctor lists, and run hookledger reconcile.',
  },
  other_account: {
    reason: 'The key seems to belong to another account than the one that sends the webhooks.',
    action: 'Deploy a key of the account that sends the webhooks, and run hookledger reconcile.',
  },
  other_mode: {
    reason: 'The key and the webhooks are of different modes, test and live.',
    action: 'Deploy a key of the right mode, and run hookledger reconcile.',
  },
}

const retried = 'It is retried, at once if you then run hookledger reconcile.'

const outageAdvice: Partial<Record<CallFailure, Advice>> = {
  outage: {
    reason: 'The provider has an outage.',
    action: `Wait until it is back. ${retried}`,
  },
  rate_limit: {
    reason: 'The account has reached its rate limit.',
    action: `Wait, or slow down whatever else uses the account. ${retried}`,
  },
  no_response: {
    reason: 'It does not respond, or cannot be reached from this host.',
    action: `Wait if the provider reports an outage, and otherwise check your network. ${retried}`,
  },
  wrong_server: {
    reason: 'Something other than the provider responds.',
    action: `Correct apiBase, or the proxy in between. ${retried}`,
  },
}

function providerCause(
  name: string,
  stored: StoredError,
  since: number,
  isKey = false,
): FoundCause {
  const failure = callFailureOf(stored)
  const provider = capitalized(name)
  const explains = [
    'findings fetch_overdue',
    `reconciliation_stalled ${name}`,
    `provider_circuit_breaker source:${name}`,
    ...(isKey ? ['findings key_refused'] : []),
  ]
  const about = { name, since, explains }
  const ofKey = keyAdvice[failure] ?? (isKey ? invalidKey : undefined)
  if (ofKey)
    return quoting(stored.error, {
      ...about,
      ...ofKey,
      code: 'api_key_refused',
      title: `${provider} refuses the API key`,
    })
  return quoting(stored.error, {
    ...about,
    code: 'provider_fails',
    title:
      failure in outageAdvice ? `${provider}’s API is failing` : `Requests to ${provider} fail`,
    reason: 'It rejects a request, or its response cannot be read.',
    action: `Correct the error that hookledger status quotes. ${retried}`,
    ...outageAdvice[failure],
  })
}
