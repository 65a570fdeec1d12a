/** Reads selected signals in one statement. Every report about health is a view of this, so no two can disagree. */
import { baseProvider, traitsOf } from '../../base/core/provider-traits.ts'
import type { ResolvedConfig } from '../../library/config/options.ts'
import type { Database } from '../../base/postgres/executor.ts'
import { setConfig } from '../../base/postgres/keyed-plans.ts'
import { disputeSignals, type DisputeSignals } from './signals/disputes.ts'
import { fetchSignals, type FetchSignals } from './signals/fetches.ts'
import { findingSignals, type FindingSignals } from './signals/findings.ts'
import { hostSignals, type HostSignals } from './signals/hosts.ts'
import { inboxSignals, type InboxSignals } from './signals/inbox.ts'
import { outboxSignals, type OutboxSignals } from './signals/outbox.ts'
import { reconciliationSignals, type ReconciliationSignals } from './signals/reconciliation.ts'
import { ms, type SignalSql } from './signals/signal.ts'
import { skippedSignals, type SkippedSignals } from './signals/skipped.ts'
import { unservedSignals, type UnservedSignals } from './signals/unserved.ts'
import { upkeepSignals, type UpkeepSignals } from './signals/upkeep.ts'
import { webhookSignals, type WebhookSignals } from './signals/webhooks.ts'

type Signals = DisputeSignals &
  FetchSignals &
  FindingSignals &
  HostSignals &
  InboxSignals &
  OutboxSignals &
  ReconciliationSignals &
  SkippedSignals &
  UnservedSignals &
  UpkeepSignals &
  WebhookSignals

const signals: SignalSql<Signals> = {
  ...disputeSignals,
  ...fetchSignals,
  ...findingSignals,
  ...hostSignals,
  ...inboxSignals,
  ...outboxSignals,
  ...reconciliationSignals,
  ...skippedSignals,
  ...unservedSignals,
  ...upkeepSignals,
  ...webhookSignals,
}

export type SignalName = keyof Signals

export type Snapshot<Name extends SignalName> = Pick<Signals, Name> & { readonly now: number }

/** Without `config`, the signals about configured sources are empty. */
export async function readSnapshot<Name extends SignalName>(
  db: Pick<Database, 'schema' | 'query'>,
  names: readonly Name[],
  config?: Pick<ResolvedConfig, 'sources' | 'registry'>,
): Promise<Snapshot<Name>> {
  const all = [...(config?.sources.values() ?? [])]
  const sources = all.map(
    ({ name, source: { provider, records, billing, payments }, account }) => ({
      name,
      provider,
      // A source also receives for connected accounts, so the account counts only between two sources of one provider.
      account: all.filter(({ source }) => source.provider === provider).length > 1 ? account : null,
      own: account,
      hasRecords: records !== undefined,
      takesMoney:
        (records ?? billing ?? payments) !== undefined ||
        traitsOf(baseProvider(provider))?.takesMoney !== false ||
        [...(config?.registry.types.get(name) ?? [])].some(
          (type) => config?.registry.candidates(name, type)?.workflows.length,
        ),
    }),
  )
  const columns = [...new Set(names)].map((name) => `${signals[name](db.schema)} as "${name}"`)
  // Without the limit, the planner expects 100 sources, and may spend longer on compiling than on reading.
  const [row] = await db.query<{ snapshot: string }>({
    text: `with configured as (
        select * from json_to_recordset($1::json) as c(name text, provider text, account text, own text, "hasRecords" boolean, "takesMoney" boolean) limit ${all.length})
      select to_json(signals)::text as snapshot from (select ${ms('clock_timestamp()')} as now, ${columns.join(',\n')}) signals`,
    values: [JSON.stringify(sources)],
    // An app's own pool may have JIT on, and the unserved sales look costly enough for it.
    before: [setConfig({ jit: 'off' })],
  })
  return JSON.parse(String(row?.snapshot)) as Snapshot<Name>
}
