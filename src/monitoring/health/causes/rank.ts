/**
 * Names what is wrong, the root cause first. A cause hides the symptoms that it explains: while the cron route is
 * not called, late reconciliation and waiting events are not worth a line. Pure.
 */
import { withChangedAccount } from './accounts.ts'
import type { FoundCause } from './cause.ts'
import { databaseCause } from './database.ts'
import { destinationCause } from './destinations.ts'
import { disputeCause } from './disputes.ts'
import type { Facts } from './facts.ts'
import { findingCauses, needsPerson, rankOf, type Rank } from './findings.ts'
import { hookCauses } from './hooks.ts'
import { hostOf, notRunning, startCause } from './host.ts'
import { providerCauses } from './providers.ts'
import { skippedCauses } from './skipped.ts'
import { failedJob, lateWork, otherCauses, rollbackCause } from './symptoms.ts'
import { connectCause, recoversWebhooks, webhookCause } from './webhooks.ts'
import { forgottenCause } from './unserved.ts'

export function causesOf(facts: Facts): FoundCause[] {
  const host = hostOf(facts)
  const idle = notRunning(facts, host)
  const stopped = databaseCause(facts.server, idle !== undefined) ?? startCause(facts)
  const silent = stopped ? undefined : idle
  const failing = [...providerCauses(facts), ...hookCauses(facts)]
  const destinations = facts.failingOperations.map((each) => destinationCause(each, facts))
  const restore = facts.findings.find(({ kind }) => kind === 'database_went_back')
  // After a restore, every event since the backup is recovered, although no webhook was lost.
  const webhooks = (restore ? [] : facts.webhooks).flatMap(
    (each) =>
      webhookCause(
        each,
        recoversWebhooks(facts, each),
        facts.config.sources.get(each.name)?.source.provider,
      ) ?? [],
  )
  const explained = [...failing, ...destinations, ...webhooks].flatMap(({ explains }) => explains)
  const findings = facts.findings.filter(
    (each) => needsPerson(each) && !explained.includes(`findings ${each.kind}`),
  )
  const ranked = (rank: Rank): FoundCause[] =>
    findingCauses(findings.filter((each) => rankOf(each) === rank))
  const causes = [
    stopped,
    ...ranked('lost commits'),
    silent ?? rollbackCause(facts),
    ...failing,
    ...ranked('unexplained').map((each) => afterFixing(each, stopped ?? silent ?? failing[0])),
    ...destinations,
    ...webhooks.filter(({ code }) => code === 'webhooks_refused'),
    ...ranked('serious'),
    (stopped ?? silent) ? undefined : forgottenCause(facts),
    ...skippedCauses(facts),
    connectCause(facts),
    ...webhooks.filter(({ code }) => code === 'webhooks_missing'),
    disputeCause(facts),
    ...((stopped ?? silent) ? [] : lateWork(facts, host, [...failing, ...destinations])),
    ...ranked('other'),
    ...otherCauses(facts),
  ].filter((each) => each !== undefined)
  return causes.length > 0 ? [...withChangedAccount(facts, causes)] : failedJob(facts, host)
}

/** A sale whose event is still retried is unexplained too. If the owner served it by hand, the retry would serve it again. */
function afterFixing(money: FoundCause, earlier: FoundCause | undefined): FoundCause {
  if (earlier === undefined) return money
  const action = `Serve or refund nobody by hand yet. First solve “${earlier.title}”, which may be all that keeps this from being recorded.`
  // It is announced if it outlasts the earlier cause.
  return { ...money, action, brief: null }
}
