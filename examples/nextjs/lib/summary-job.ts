import { hookledger } from '@/hookledger.config'
import { db } from './db'
import { mostCreditsPerSummary } from './plans'
import { notices, summaries } from './schema'
import { summarize } from './summarize'

const { billing } = hookledger

/**
 * A summary costs a credit per word, so its cost is known only afterwards. The job holds the most
 * that it can cost, then charges the real amount. If it crashes, the hold expires and nothing is
 * charged. Running it twice with one id charges once. Returns false if the balance is too low.
 */
export async function runSummaryJob(subject: string, requestId: string, text: string) {
  const job = { subject, credit: 'credits', key: requestId } as const
  const { ok } = await billing.reserve({ ...job, amount: mostCreditsPerSummary })
  if (!ok) return false
  try {
    const summary = summarize(text, (await billing.has(subject, 'pro')) ? 5 : 1)
    const amount = Math.min(summary.split(/\s+/).length, mostCreditsPerSummary)
    await db.transaction(async (tx) => {
      const { balance, replayed } = await billing.settle({ ...job, amount, tx })
      if (replayed) return
      await tx.insert(summaries).values({ subject, requestId, summary })
      if (balance < mostCreditsPerSummary && balance + amount >= mostCreditsPerSummary)
        await tx.insert(notices).values({ subject, text: 'Your credits are running low.' })
    })
  } catch (error) {
    await billing.settle({ ...job, amount: 0 })
    throw error
  }
  return true
}
