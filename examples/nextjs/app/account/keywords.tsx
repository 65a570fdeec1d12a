import { desc, eq } from 'drizzle-orm'
import { hookledger } from '@/hookledger.config'
import { db } from '@/lib/db'
import { formatMoney } from '@/lib/format'
import { capOf } from '@/lib/keyword-job'
import { centsPerWord, highestCapDollars, includedWords } from '@/lib/plans'
import { keywordLists } from '@/lib/schema'
import { findKeywords, setSpendingCap } from '../actions'
import { RequestId } from '../fields'

export async function Keywords({ subject }: { subject: string }) {
  const [{ used }, cap, [latest]] = await Promise.all([
    hookledger.billing.usage(subject, 'words'),
    capOf(subject),
    db
      .select()
      .from(keywordLists)
      .where(eq(keywordLists.subject, subject))
      .orderBy(desc(keywordLists.createdAt))
      .limit(1),
  ])
  const overage = { amount: Math.max(0, used - includedWords) * centsPerWord, currency: 'USD' }
  return (
    <section>
      <h2>Keywords</h2>
      <p>
        {used.toLocaleString('en')} words this period, with {includedWords.toLocaleString('en')}{' '}
        included. Overage so far: {formatMoney(overage)}.
      </p>
      <form action={findKeywords}>
        <RequestId />
        <label>
          Document
          <textarea name="text" rows={4} required />
        </label>
        <button>Find keywords</button>
      </form>
      {latest && <blockquote>{latest.keywords}</blockquote>}
      <form action={setSpendingCap} key={cap}>
        <label>
          Spending cap in dollars{' '}
          <input
            name="dollars"
            type="number"
            min={0}
            max={highestCapDollars}
            defaultValue={cap}
            required
          />
        </label>
        <button>Save cap</button>
      </form>
    </section>
  )
}
