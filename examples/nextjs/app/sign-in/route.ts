import { redirect } from 'next/navigation'
import { ensureAccount } from '@/lib/session'

export async function GET(request: Request) {
  await ensureAccount()
  // The query holds what the visitor chose on the pricing page.
  redirect(`/billing${new URL(request.url).search}`)
}
