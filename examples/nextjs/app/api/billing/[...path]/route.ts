import { eq } from 'drizzle-orm'
import { buyerRoutes } from 'hookledger/next'
import { hookledger } from '@/hookledger.config'
import { db } from '@/lib/db'
import { businessSeats } from '@/lib/plans'
import { members } from '@/lib/schema'
import { currentSubject } from '@/lib/session'

const addOns = { archive: { max: 1 } }

export const { GET, POST } = buyerRoutes(hookledger, {
  prefix: '/api/billing',
  pageUrl: `${process.env.APP_URL ?? `http://localhost:${process.env.PORT ?? 3000}`}/billing`,
  async authorize() {
    const subject = await currentSubject()
    return subject ? { subject, canManage: true } : null
  },
  offers: [
    { product: 'pro', prices: ['pro_monthly', 'pro_yearly'], quantity: { max: 20 }, addOns },
    { product: 'business', addOns },
    { product: 'pack', topUp: { credit: 'credits', below: 100, maxPerMonth: 3 } },
  ],
  async refuse({ subject }, { product, quantity }) {
    const seats = product === 'business' ? businessSeats : quantity
    const needed = 1 + (await db.$count(members, eq(members.subject, subject)))
    return product !== 'pack' && seats < needed && `Your team needs ${needed} seats.`
  },
})
