/** One anonymous account per browser. Replace this file with your own authentication. */
import { hash, randomUUID } from 'node:crypto'
import { cookies } from 'next/headers'
import { redirect } from 'next/navigation'

export async function currentSubject(): Promise<string | undefined> {
  const token = (await cookies()).get('account')?.value
  // Subjects appear in Stripe and in the console, so they must not reveal the cookie.
  return token && `user:${hash('sha256', token).slice(0, 24)}`
}

/** Sends a visitor without an account to the pricing page. */
export async function requireSubject(): Promise<string> {
  return (await currentSubject()) || redirect('/')
}

export async function ensureAccount(): Promise<void> {
  const jar = await cookies()
  if (!jar.has('account'))
    jar.set('account', randomUUID(), { httpOnly: true, sameSite: 'lax', maxAge: 365 * 86_400 })
}
