import { eq } from 'drizzle-orm'
import { hookledger } from '@/hookledger.config'
import { db } from './db'
import { centsPerWord, defaultCapDollars, includedWords } from './plans'
import { keywordLists, spendingCaps } from './schema'
import { keywordsOf } from './summarize'

export async function capOf(subject: string): Promise<number> {
  const [cap] = await db.select().from(spendingCaps).where(eq(spendingCaps.subject, subject))
  return cap?.dollars ?? defaultCapDollars
}

/**
 * Keywords are billed by the words of the text, with the next invoice. The usage commits together
 * with the result, once per id. Returns false if it would pass the spending cap, which concurrent
 * requests cannot do either.
 */
export async function runKeywordJob(subject: string, requestId: string, text: string) {
  const max = includedWords + Math.floor(((await capOf(subject)) * 100) / centsPerWord)
  const usage = {
    subject,
    meter: 'words',
    amount: text.split(/\s+/).length,
    key: requestId,
  } as const
  const keywords = keywordsOf(text).join(', ')
  return db.transaction(async (tx) => {
    const { ok, replayed } = await hookledger.billing.report({ ...usage, max, tx })
    if (ok && !replayed) await tx.insert(keywordLists).values({ subject, requestId, keywords })
    return ok
  })
}
