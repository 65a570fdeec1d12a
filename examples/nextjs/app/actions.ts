'use server'

import { and, eq } from 'drizzle-orm'
import { revalidatePath } from 'next/cache'
import { headers } from 'next/headers'
import { redirect } from 'next/navigation'
import { hookledger } from '@/hookledger.config'
import { db } from '@/lib/db'
import { runKeywordJob } from '@/lib/keyword-job'
import type { Message } from '@/lib/messages'
import { chosenPlan, highestCapDollars, topUpBelow, topUpsPerMonth } from '@/lib/plans'
import { members, spendingCaps } from '@/lib/schema'
import { ensureAccount, requireSubject } from '@/lib/session'
import { runSummaryJob } from '@/lib/summary-job'

const { billing } = hookledger

/** Next.js has already checked that an action's origin is this site. */
const urlOf = async (path: string) => `${(await headers()).get('origin')}${path}`

function showAccount(message?: Message): never {
  revalidatePath('/account')
  redirect(message ? `/account?message=${message}` : '/account')
}

export async function startFree() {
  await ensureAccount()
  showAccount()
}

export async function subscribe(form: FormData) {
  await checkout(chosenPlan(form.get('price'), form.get('seats')) ?? redirect('/'))
}

export async function buyPack() {
  await checkout({ product: 'pack' })
}

async function checkout(item: NonNullable<ReturnType<typeof chosenPlan>> | { product: 'pack' }) {
  await ensureAccount()
  const { url } = await billing
    .checkout({
      ...item,
      saveCard: true,
      subject: await requireSubject(),
      successUrl: await urlOf('/success?id={CHECKOUT_SESSION_ID}'),
      cancelUrl: await urlOf('/'),
    })
    .catch((error) => {
      if (error.code === 'HKL_BILLING_SUBSCRIBED') showAccount('subscribed')
      throw error
    })
  redirect(url)
}

export async function changePlan(form: FormData) {
  const plan = chosenPlan(form.get('price'), form.get('seats')) ?? showAccount()
  await act(form, (request) => billing.change({ ...request, ...plan }))
}

/** The customer keeps what they paid for until the period ends. */
export async function downgrade(form: FormData) {
  const plan = chosenPlan('pro_monthly', form.get('seats')) ?? showAccount()
  await act(form, (request) => billing.change({ ...request, ...plan, when: 'period_end' }))
}

/** Asking for the present plan withdraws a scheduled change. */
export async function keepBusiness(form: FormData) {
  await act(form, (request) => billing.change({ ...request, product: 'business' }))
}

export async function addArchive(form: FormData) {
  await act(form, (request) => billing.change({ ...request, addOns: { archive: 1 } }))
}

export async function removeArchive(form: FormData) {
  await act(form, (request) => billing.change({ ...request, addOns: { archive: 0 } }))
}

export async function cancel(form: FormData) {
  await act(form, (request) => billing.cancel(request))
}

export async function resume(form: FormData) {
  await act(form, (request) => billing.resume(request))
}

/** When an action is `done`, the account page already shows its result. */
async function act(
  form: FormData,
  run: (request: { subject: string; key: string }) => ReturnType<typeof billing.cancel>,
) {
  const request = { subject: await requireSubject(), key: String(form.get('requestId')) }
  const result = await run(request).catch((error) => {
    // For example, the subscription ended while the page was open.
    if (error.code === 'HKL_BILLING_INVALID') showAccount('refused')
    throw error
  })
  if (result.status === 'needs_payment') redirect(result.url)
  showAccount(result.status)
}

export async function openPortal() {
  const subject = await requireSubject()
  redirect((await billing.portal({ subject, returnUrl: await urlOf('/account') })).url)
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

/** This click is the customer's consent, so nothing else calls `setTopUp`. */
export async function turnOnTopUp() {
  const rule = {
    credit: 'credits',
    product: 'pack',
    below: topUpBelow,
    maxPerMonth: topUpsPerMonth,
  } as const
  await billing
    .setTopUp({ ...rule, subject: await requireSubject(), actor: 'customer' })
    .catch((error) => {
      if (error.code === 'HKL_BILLING_NO_CUSTOMER') showAccount('card')
      throw error
    })
  showAccount()
}

export async function turnOffTopUp() {
  await billing.removeTopUp({
    subject: await requireSubject(),
    credit: 'credits',
    actor: 'customer',
  })
  showAccount()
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
