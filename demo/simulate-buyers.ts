/** Spends the tokens of the demo's buyers, and compares what they have with what they must have. */
import type { Database } from '../src/base/postgres/executor.ts'
import { lifeOf } from './simulation/buyer-lives.ts'

/** The results of catalogue sales. The keys are what `--json` prints. */
export interface BuyersReport {
  readonly buyers: number
  readonly sales: number
  readonly with_access: number
  readonly jobs: number
  readonly tokens_spent: number
  readonly tokens_left: number
  readonly differences: readonly string[]
}

const tokensPerJob = 300

/** Requests four jobs at once, each twice. That is more than a token pack covers. Returns the confirmed keys. */
export async function spendConcurrently(
  url: string,
  subject: string,
  round = 0,
): Promise<string[]> {
  const request = async (job: number): Promise<string[]> => {
    const key = `${subject}/${round}/${job}`
    const response = await fetch(`${url}/jobs`, {
      method: 'POST',
      body: JSON.stringify({ subject, key, amount: tokensPerJob }),
      signal: AbortSignal.timeout(10_000),
    })
    await response.arrayBuffer()
    return response.ok ? [key] : []
  }
  // Without a response the job may or may not exist. The balance must match the jobs either way.
  return (
    await Promise.all([1, 1, 2, 2, 3, 3, 4, 4].map((job) => request(job).catch(() => [])))
  ).flat()
}

interface BuyerRow {
  subject: string
  access: string
  balance: number
  /** Granted manually, not by a sale. */
  opening: number
  sales: number
  /** A retry has found the sale's refund or dispute, and so has not delivered it then. */
  wasWithheld: boolean
  jobs: string[]
}

/** Checks access, balances, jobs and receipts. `confirmed` are keys from {@link spendConcurrently}. */
export async function reportBuyers(
  db: Database,
  buyers: readonly string[],
  confirmed: readonly string[],
): Promise<BuyersReport> {
  const rows = await db.query<BuyerRow>({
    text: `select b.subject,
        (select coalesce(string_agg(entitlement, ','), '') from ${db.schema}current_entitlements where subject = b.subject) as access,
        (select coalesce(sum(balance), 0)::int from ${db.schema}credit_balances where subject = b.subject) as balance,
        (select coalesce(sum(amount), 0)::int from ${db.schema}credit_history where subject = b.subject and reason = 'opening balance' and amount > 0) as opening,
        (select count(*)::int from studio.receipts where subject = b.subject) as sales,
        exists (select from ${db.schema}orders o join ${db.schema}fulfillment_effects e using (order_id)
          where o.subject = b.subject and (e.effect_type, e.effect_reference) = ('sync', 'returned')) as "wasWithheld",
        array(select key from studio.jobs where subject = b.subject) as jobs
      from unnest($1::text[]) b (subject)`,
    values: [buyers],
  })
  const gaps = await db.query({
    text: `select from studio.receipts having count(distinct number) <> count(*) or count(*) <> (select last from studio.receipt_counter)`,
  })
  const jobs = new Set(rows.flatMap((row) => row.jobs))
  return {
    buyers: buyers.length,
    sales: rows.reduce((sum, row) => sum + row.sales, 0),
    with_access: rows.filter((row) => row.access !== '').length,
    jobs: jobs.size,
    tokens_spent: jobs.size * tokensPerJob,
    tokens_left: rows.reduce((sum, row) => sum + row.balance, 0),
    differences: [
      ...rows.flatMap(differencesOf),
      ...confirmed.filter((key) => !jobs.has(key)).map((key) => `confirmed job ${key} is missing`),
      ...gaps.map(() => 'the receipt numbers have a gap or a duplicate'),
    ],
  }
}

function differencesOf(row: BuyerRow): string[] {
  const { subject, access, balance, opening, sales, wasWithheld, jobs } = row
  const life = lifeOf(subject)
  const canOwe = life.actions.some((action) => /refund|dispute/.test(action))
  // A withheld sale gets its receipt only if the refund fails or the dispute is won.
  const staysReturned = ['refund', 'loseDispute'].includes(life.actions.at(-1) ?? '')
  return [
    ['access', access, life.access],
    ['balance', balance, opening + life.tokens - jobs.length * tokensPerJob],
    ['overdraft', canOwe ? 0 : Math.min(balance, 0), 0],
    ['receipts', sales, wasWithheld && staysReturned ? 0 : (life.sales ?? 1)],
    ['jobs', jobs.length, new Set(jobs).size],
  ].flatMap(([what, found, expected]) =>
    found === expected ? [] : `${subject} has ${what} "${found}", expected "${expected}"`,
  )
}
