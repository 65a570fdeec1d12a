/** The part of going live that a program can see. `doctor` adds it for a live schema. It only reads. */
import { deadlines } from '../../../base/core/deadlines.ts'
import { hourMs } from '../../../base/core/durations.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { KeyRefused, RecordsError } from '../../../engine/workflow/provider-reads/records.ts'
import type { Records } from '../../../engine/workflow/provider-reads/records.ts'
import type { ResolvedConfig } from '../../../library/config/options.ts'
import type { ConfiguredSource } from '../../../providers/shared/source/configured-source.ts'
import { readEndpoints } from '../../../recovery/reconciliation/compare/endpoints.ts'
import { moment } from '../causes/cause.ts'
import type { Facts } from '../causes/facts.ts'
import { hostOf } from '../causes/host.ts'

export interface LiveCheck {
  /** Only `problem` changes the exit code. `waiting` needs a running app, and `unchecked` could not be read. */
  readonly status: 'ok' | 'problem' | 'waiting' | 'optional' | 'unchecked'
  readonly text: string
}

const ok = (text: string): LiveCheck => ({ status: 'ok', text })

function item(isDone: boolean, done: string, status: LiveCheck['status'], step: string): LiveCheck {
  return isDone ? ok(done) : { status, text: step }
}

/** @param hasApiBase - Whether `STRIPE_API_BASE` is set. */
export async function checkGoingLive(
  db: Database,
  facts: Facts,
  hasApiBase: boolean,
): Promise<LiveCheck[]> {
  const { config } = facts
  const sources = [...config.sources.values()]
  const checks: LiveCheck[] = []
  if (hasApiBase && sources.some(({ source }) => source.provider === 'stripe'))
    checks.push({
      status: 'problem',
      text: 'STRIPE_API_BASE is set, so requests may go to a simulator instead of Stripe: unset it',
    })
  for (const source of sources) checks.push(...(await providerChecks(db, config, source)))
  return [
    ...checks,
    ...runningChecks(facts),
    ...(await moveChecks(db)),
    ...(await rowChecks(db, config)),
    ...alarmChecks(config),
  ]
}

/** Each merchant of `perAccount` has a key and an endpoint of its own, which are left to reconciliation. */
async function providerChecks(
  db: Database,
  config: ResolvedConfig,
  configured: ConfiguredSource,
): Promise<LiveCheck[]> {
  const { name, source } = configured
  if (source.records === undefined || source.problem || source.forAccount) return []
  // An owner can dismiss the problem of a key or endpoint, as when they leave out an event type on purpose.
  // `doctor` then does not fail for it, because a deploy that runs `doctor` would otherwise stop every time.
  const dismissed = await db.query<{ kind: string }>({
    text: `select kind from ${db.schema}findings where kind in ('key_refused', 'endpoint_unfit')
      and state = 'dismissed' and dismissed_until > now() and evidence ->> 'source' = $1`,
    values: [name],
  })
  const about = (kind: string, { status, text }: LiveCheck): LiveCheck => ({
    status:
      status === 'problem' && dismissed.some((each) => each.kind === kind) ? 'optional' : status,
    text: `${name}: ${text}`,
  })
  const checks = [about('key_refused', await keyCheck(config, configured, source.records))]
  if (source.records.endpoints !== undefined)
    checks.push(about('endpoint_unfit', await endpointCheck(config, configured)))
  return checks
}

/** Reads one record of each kind that reconciliation needs. No request can show a write permission without writing. */
async function keyCheck(
  { registry, environment }: ResolvedConfig,
  { name, account }: ConfiguredSource,
  records: Records,
): Promise<LiveCheck> {
  const needed = records.needs?.([...(registry.types.get(name) ?? [])]).kinds
  const kinds = records.kinds.filter(({ kind }) => needed?.includes(kind) !== false)
  const period = { from: new Date(Date.now() - hourMs), to: new Date(), cursor: null, limit: 1 }
  const fixes = new Set<string>()
  try {
    const signal = AbortSignal.timeout(deadlines.read)
    await records.checkKey?.({ environment, mayRead: true, signal })
    for (const { kind } of kinds)
      await records.list({ ...period, kind, account, signal }).catch((error: unknown) => {
        if (!(error instanceof KeyRefused) || error.scope === 'key') throw error
        fixes.add(error.fix)
      })
  } catch (error) {
    if (!(error instanceof RecordsError)) throw error
    if (error.trouble === 'refused')
      fixes.add(error instanceof KeyRefused ? error.fix : error.message)
    else if (fixes.size === 0) return { status: 'unchecked', text: `the API key: ${error.message}` }
  }
  const done = 'the API key reads what reconciliation needs'
  return item(fixes.size === 0, done, 'problem', [...fixes].join('; '))
}

async function endpointCheck(config: ResolvedConfig, source: ConfiguredSource): Promise<LiveCheck> {
  // Events of another API version are still processed, so that is left to its problem.
  const signal = AbortSignal.timeout(deadlines.read)
  const problem = await readEndpoints(config.registry, source, false, signal)
  if (problem === null) return ok('the endpoint sends every event type that is needed')
  if (problem === undefined)
    return { status: 'unchecked', text: 'the endpoint: the provider did not respond' }
  if (problem.code === 'unreadable') return { status: 'unchecked', text: problem.text }
  return {
    status: 'problem',
    text: `correct the webhook endpoint at the provider (${problem.text})`,
  }
}

function runningChecks(facts: Facts): LiveCheck[] {
  const { now, webhooks, sources, config } = facts
  const { kind, seenAt, patienceMs } = hostOf(facts)
  return [
    item(
      seenAt !== null && now - seenAt <= patienceMs,
      kind === 'cron' ? 'the cron route is called' : 'a worker runs',
      'waiting',
      'start a worker, or have a scheduler call the cron route every minute',
    ),
    ...webhooks.flatMap(({ name, missed: { hasArrived } }): LiveCheck[] => {
      if (hasArrived) return [ok(`${name}: a signed webhook has arrived`)]
      const text = `${name}: no webhook has arrived; it needs the live endpoint's signing secret, and a route without body parsers or authentication`
      const unnamed = `${name}: set the source's account before its first event, or you cannot simply rename the source later`
      const hasAccount = config.sources.get(name)?.source.account !== undefined
      return [
        { status: 'waiting', text },
        ...(hasAccount ? [] : [{ status: 'optional', text: unnamed } as const]),
      ]
    }),
    // `neverRun` names the sources that lack a run.
    ...sources.flatMap(({ name, hasRecords, completedAt }) =>
      hasRecords && completedAt !== null
        ? ok(`${name}: reconciliation completed at ${moment(completedAt)}`)
        : [],
    ),
  ]
}

/** An import is finished only after the app has switched over, so it cannot hold up that deploy. */
async function moveChecks(db: Database): Promise<LiveCheck[]> {
  const [row] = await db.query<{ has_begun: boolean; has_ended: boolean }>({
    text: `select exists (select from ${db.schema}operator_acts where target = 'billing:catalogue' and act = 'billing import') as has_begun,
      exists (select from ${db.schema}operator_acts where starts_with(target, 'billing:move:')) as has_ended`,
  })
  if (row?.has_begun !== true) return []
  const step =
    'if you are moving balances in, end with "hookledger billing import --rows FILE --apply --finish"'
  return [item(row.has_ended, 'the move of existing customers is finished', 'waiting', step)]
}

async function rowChecks(db: Database, { orders }: ResolvedConfig): Promise<LiveCheck[]> {
  // The other checks of `doctor` report a query that fails.
  const shape = await orders?.rows.shape(db).catch(() => undefined)
  if (shape?.idType !== 'bigint') return []
  const step =
    'return created_at as a timestamptz in orders.rows, because a sequence can give an id out again after a restore'
  const done = 'orders.rows says when each row was made'
  return [item(shape.notBefore !== undefined, done, 'optional', step)]
}

function alarmChecks({ notifications: { channels, heartbeatUrl } }: ResolvedConfig): LiveCheck[] {
  return [
    item(
      Object.keys(channels).length > 0,
      'notifications have a channel',
      'optional',
      'set notifications.slack, webhook or call, so that you are told about problems',
    ),
    item(
      heartbeatUrl !== null,
      'an external check gets a heartbeat',
      'optional',
      'set notifications.heartbeatUrl, so that you are told when nothing runs at all',
    ),
  ]
}
