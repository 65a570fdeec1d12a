import { redirect } from 'next/navigation'
import { ensureAccount } from '@/lib/session'

export async function GET() {
  await ensureAccount()
  redirect('/billing')
}
