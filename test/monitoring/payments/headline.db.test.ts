import { stripe } from 'hookledger'
import { perAccount } from 'hookledger/providers'
import { describe, expect, it } from 'vitest'
import { countPayments } from '../../../src/cli/dev/count-payments.ts'
import { notCountedAfter, takingsStanding } from '../../../src/monitoring/payments/headline.ts'
import { useTakingsShop } from './scene.ts'

const open = useTakingsShop()
const standing = async (shop) => takingsStanding(await shop.stored())

describe('the headline', () => {
  it('does not end the count in the minute in which it begins', () => {
    const end = (time) => notCountedAfter(`2027-01-01T${time}Z`, '2027-01-01T19:12:05Z')
    expect(end('19:12:45')).toBe('The newest payments are not counted yet.')
    expect(end('19:13:00')).toBe('Payments after 2027-01-01 19:13 UTC are not counted yet.')
  })

  it('claims nothing until the first payments are counted, which dev does at once', async () => {
    const shop = await open({}, { reconcile: {} })
    const uncounted = {
      headline: "Stripe's payments have not been counted yet.",
      all_served: false,
      doubtful: false,
    }
    expect(await standing(shop)).toMatchObject(uncounted)
    await shop.takings()
    shop.buy()
    await shop.deliver()
    expect(await standing(shop)).toMatchObject(uncounted)
    await countPayments(shop.parts, 'stripe', new AbortController().signal)
    expect(await standing(shop)).toMatchObject({ all_served: true })
    expect(await shop.column('select count(*) from reconciliation_runs')).toEqual(['1'])
  })

  it('names a selling source that is not counted', async () => {
    const shop = await open()
    const unlisted = perAccount(stripe, { find: async () => shop.access })
    await shop.deploy({ accounts: true }, { sources: { stripe: stripe(shop.access), unlisted } })
    await shop.takings()
    expect(await standing(shop)).toMatchObject({
      headline: expect.stringContaining("unlisted's payments are not counted"),
      all_served: false,
      doubtful: false,
    })
  })
})

describe('the view takings', () => {
  it('is planned below the cost at which JIT compiles, and filters before it judges', async () => {
    const shop = await open()
    const { id } = shop.buy()
    await shop.deliver()
    await shop.takings()
    const plan = async (text, how = '') =>
      (await shop.rows(`explain (${how} format json) ${text}`))[0]['QUERY PLAN'][0].Plan
    const expectCheap = async () => {
      for (const rest of ['', `where outcome = 'declined'`, 'order by amount', `where sale = ''`])
        expect((await plan(`select * from takings ${rest}`))['Total Cost']).toBeLessThan(10_000)
    }
    await expectCheap()
    await shop.rows(`insert into takings_lines (source_id, id, kind, amount, currency, status, occurred_at)
        select source_id, id || '_' || n, kind, amount, currency, status, now() - interval '9 days'
        from takings_lines, generate_series(1, 5000) n;
      analyze takings_lines, takings_accounts`)
    await expectCheap()
    const loops = (node) => Math.max(node['Actual Loops'], ...(node.Plans ?? []).map(loops))
    for (const filter of [`occurred_at > now() - interval '7 days'`, `id = '${id}'`])
      expect(loops(await plan(`select * from takings where ${filter}`, 'analyze,'))).toBeLessThan(
        50,
      )
  })

  it('needs no right but to select from it', async () => {
    const shop = await open()
    shop.buy()
    await shop.deliver()
    await shop.takings()
    const results = await shop.pool.query(`begin; create role takings_reader;
      grant usage on schema hookledger to takings_reader; grant select on takings to takings_reader;
      set local role takings_reader; select distinct outcome from takings; rollback`)
    expect(results.at(-2).rows).toEqual([{ outcome: 'served' }])
  })
})
