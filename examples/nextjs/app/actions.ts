'use server'

import { and, eq } from 'drizzle-orm'
import { revalidatePath } from 'next/cache'
import { redirect } from 'next/navigation'
import { hookledger } from '@/hookledger.config'
import { db } from '@/lib/db'
import { runKeywordJob } from '@/lib/keyword-job'
import type { Message } from '@/lib/messages'
import { highestCapDollars } from '@/lib/plans'
import { members, spendingCaps } from '@/lib/schema'
import { requireSubject } from '@/lib/session'
import { runSummaryJob } from '@/lib/summary-job'

const { billing } = hookledger

function showAccount(message?: Message): never {
  revalidatePath('/account')
  redirect(message ? `/account?message=${message}` : '/account')
}

export async function createSummary(form: FormData) {
  const subject = await requireSubject()
  const text = String(form.get('text') ?? '').trim()
  if (!text) showAccount()
  const ok = await runSummaryJob(subject, String(form.get('requestId')), text)
  showAccount(ok ? undefined : 'credits')
}

export async function findKeywords(form: FormData) {
  const subject = await requireSubject()
  const text = String(form.get('text') ?? '').trim()
  if (!text || !(await billing.has(subject, 'keywords'))) showAccount()
  const ok = await runKeywordJob(subject, String(form.get('requestId')), text)
  showAccount(ok ? undefined : 'cap')
}

export async function setSpendingCap(form: FormData) {
  const subject = await requireSubject()
  const dollars = Number(form.get('dollars'))
  if (!Number.isInteger(dollars) || dollars < 0 || dollars > highestCapDollars) showAccount()
  await db
    .insert(spendingCaps)
    .values({ subject, dollars })
    .onConflictDoUpdate({ target: spendingCaps.subject, set: { dollars } })
  showAccount('capSaved')
}

/** `limit` with `tx` locks the account, so two requests cannot both take the last seat. */
export async function addMember(form: FormData) {
  const subject = await requireSubject()
  const name = String(form.get('name') ?? '').trim()
  if (!name || name.length > 100) showAccount()
  const isAdded = await db.transaction(async (tx) => {
    const seats = await billing.limit(subject, 'seats', { tx })
    // The owner has a seat too.
    if (1 + (await tx.$count(members, eq(members.subject, subject))) >= seats) return false
    await tx.insert(members).values({ subject, name }).onConflictDoNothing()
    return true
  })
  showAccount(isAdded ? undefined : 'seats')
}

export async function removeMember(form: FormData) {
  const subject = await requireSubject()
  const name = String(form.get('name'))
  await db.delete(members).where(and(eq(members.subject, subject), eq(members.name, name)))
  showAccount()
}
