import { desc, eq } from 'drizzle-orm'
import { hookledger } from '@/hookledger.config'
import { db } from '@/lib/db'
import { messages } from '@/lib/messages'
import { notices, summaries } from '@/lib/schema'
import { requireSubject } from '@/lib/session'
import { createSummary } from '../actions'
import { BillingBanner } from '../billing/billing'
import { RequestId } from '../fields'
import { Keywords } from './keywords'
import { Team } from './team'
import { Usage } from './usage'

export default async function Account({ searchParams }: PageProps<'/account'>) {
  const subject = await requireSubject()
  const query = await searchParams
  const [, message] = Object.entries(messages).find(([name]) => name === query.message) ?? []
  const { balances, entitlements } = await hookledger.billing.access(subject)
  const [results, inbox] = await Promise.all([
    db
      .select()
      .from(summaries)
      .where(eq(summaries.subject, subject))
      .orderBy(desc(summaries.createdAt))
      .limit(entitlements.archive ? 100 : 5),
    db
      .select()
      .from(notices)
      .where(eq(notices.subject, subject))
      .orderBy(desc(notices.id))
      .limit(5),
  ])
  return (
    <div className="account">
      <BillingBanner />
      <h1>Balance: {balances.credits.toLocaleString('en')} credits</h1>
      {message && <p role="status">{message}</p>}
      <section>
        <h2>Summaries</h2>
        <form action={createSummary}>
          <RequestId />
          <label>
            Text
            <textarea name="text" rows={4} required />
          </label>
          <button>Summarize</button>
        </form>
        {results.map(({ requestId, summary }) => (
          <blockquote key={requestId}>{summary}</blockquote>
        ))}
      </section>
      {entitlements.keywords > 0 && <Keywords subject={subject} />}
      <Team subject={subject} seats={entitlements.seats} />
      <Usage subject={subject} cursor={query.cursor} />
      {inbox.length > 0 && (
        <section aria-label="Notices">
          <h2>Notices</h2>
          <ul>
            {inbox.map(({ id, text }) => (
              <li key={id}>{text}</li>
            ))}
          </ul>
        </section>
      )}
    </div>
  )
}
