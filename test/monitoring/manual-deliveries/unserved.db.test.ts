// @module-tag slow
// @module-tag isolated
/** Each paid sale that is not served is one row, on which every page and command agrees. */
import { expect, it } from 'vitest'
import { day, hour, minute } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import { startApi } from '../../support/console-api.ts'
import { broken, fix, openBilling, settleAsEarlier, unserved } from './apps.ts'

const { open } = useTable()
const failing = (kind) =>
  kind === 'billing' ? openBilling(open, { serve: broken }) : open({ kind, serve: broken })

/** Returns the rows, after it has compared them with every other reader. */
async function agreed(shop) {
  const api = await shop.api()
  const rows = await unserved(shop)
  const ids = rows.map(({ id }) => id)
  const json = async (line) => JSON.parse((await shop.cli(`${line} --json`)).stdout)
  // An instance keeps its overview for a second, so a new one reads it.
  const instance = shop.instance()
  const overview = (await (await startApi(instance)).get('/overview')).unserved
  await instance.stop()
  expect(overview.sale_count).toBe(rows.length)
  expect(overview.items.filter(({ cause }) => cause).length).toBe(rows.length)
  expect((await json('status')).unserved_sales).toBe(rows.length)
  expect((await shop.cli('payments unserved')).stdout.match(/not served/g) ?? []).toHaveLength(
    rows.length,
  )
  for (const row of rows) {
    if (row.order_id)
      expect((await api.get(`/orders/${encodeURIComponent(row.id)}`)).unserved).toEqual(row)
    if (row.subject)
      expect((await api.get(`/subjects/${row.subject}/summary`)).unserved).toContainEqual(row)
    const explained = (await json(`explain ${row.sale}`)).unserved.map(({ id }) => id)
    expect(explained).toContain(row.id)
    expect(ids).toEqual(expect.arrayContaining(explained))
  }
  return rows
}

it.each(['rows', 'sales', 'billing', 'handlers'])(
  'has one row for a failing sale of %s, until it is served',
  async (kind) => {
    const shop = await failing(kind)
    await shop.buy('ada')
    await shop.pass(day + hour)
    await shop.pass(2 * hour)
    const problems = (await shop.findings()).map(({ id }) => id).sort()
    const rows = await agreed(shop)
    expect(rows).toMatchObject([{ cause: 'stopped', remind_at: null }])
    expect(rows[0].actions).toEqual(expect.arrayContaining(['delivered', 'remind', 'replay']))
    expect(rows[0].problems.toSorted()).toEqual(problems)
    if (kind !== 'handlers') expect(rows[0]).toMatchObject({ amount: '4900', currency: 'USD' })
    if (kind === 'billing') expect(rows[0]).toMatchObject({ subject: 'ada', product: 'book' })
    await fix(shop)
    expect(await agreed(shop)).toEqual([])
  },
)

it('joins a subscription that cannot start with its failing sale', async () => {
  const inTransaction = { paid: broken, subscribed: broken }
  const shop = await openBilling(open, {}, { inTransaction })
  const { latest_invoice: invoice } = shop.subscribe('ada')
  await shop.deliver()
  const [row, ...others] = await agreed(shop)
  expect([row.id, others]).toEqual([`stripe:sale:${invoice}`, []])
  expect(row.problems).toHaveLength((await shop.findings()).length)
})

it('lists a held sale, also while it is put off, until its payment is kept', async () => {
  const shop = await open({ kind: 'rows' })
  await shop.rows(`insert into shop.carts (id, state) values ('ada', 'closed')`)
  await shop.buy('ada')
  await shop.deliver()
  const [{ finding_id: id }] = await agreed(shop)
  await shop.cli(`problems dismiss ${id} --until 7d --reason later`)
  await shop.pass(hour)
  expect(await agreed(shop)).toMatchObject([{ cause: 'held', remind_at: expect.any(String) }])
  await shop.cli(`repair apply ${id} --choice keep --reason donation`)
  await shop.pass(hour)
  expect(await agreed(shop)).toEqual([])
})

it('pages the sales, and filters them by cause', async () => {
  const shop = await openBilling(open, { serve: broken })
  await shop.buy('ada', 'gold')
  await shop.buy('bob', 'pack', { metadata: {} })
  for (const buyer of ['cyd', 'dan']) await shop.buy(buyer, 'pack')
  await shop.pass(11 * minute)
  const rows = await agreed(shop)
  expect(rows.map(({ cause }) => cause).sort()).toEqual([
    'no_user',
    'stopped',
    'stopped',
    'unknown_price',
  ])
  expect(rows.filter(({ finding_id: id }) => id === null)).toEqual([])
  const api = await shop.api()
  const first = await api.get('/unserved?limit=3')
  const second = await api.get(`/unserved?limit=3&cursor=${first.next}`)
  expect([[...first.items, ...second.items], second.next]).toEqual([rows, null])
  const subjects = async (query) => (await unserved(shop, query)).map((row) => row.subject).sort()
  expect(await subjects('?cause=stopped')).toEqual(['cyd', 'dan'])
  expect(await subjects('?subject=dan')).toEqual(['dan'])
  const { error } = rows.find(({ cause }) => cause === 'stopped')
  expect(await subjects(`?error=${encodeURIComponent(error)}`)).toEqual(['cyd', 'dan'])
})

it.each(['rows', 'sales', 'billing'])(
  'lists a sale of %s again when its answer is taken back while its code fails',
  async (kind) => {
    const shop = await failing(kind)
    await shop.buy('ada')
    await shop.deliver()
    const [{ id, sale }] = await unserved(shop)
    await shop.cli(`payments delivered ${sale} --myself`)
    expect(await agreed(shop)).toEqual([])
    await shop.cli(`payments delivered ${sale} --undo`)
    await shop.work()
    expect(await agreed(shop)).toMatchObject([{ id }])
  },
)

it('still lists a sale that an earlier release has settled, and raises the alarm', async () => {
  const shop = await failing('billing')
  const { id } = await shop.buy('ada')
  await shop.deliver()
  await shop.rows('delete from hookledger.event_failures')
  await settleAsEarlier(shop)
  await shop.pass(16 * minute)
  expect(await unserved(shop)).toMatchObject([{ id: `stripe:sale:${id}`, cause: 'stopped' }])
  expect((await shop.causes()).map(({ code }) => code)).toEqual(['sales_unserved'])
  expect((await shop.cli('status --check')).code).toBe(3)
  // Before answers existed, a settlement was the record of a delivery by hand.
  await shop.edit(
    `update hookledger.findings set first_seen_at = (select min(applied_at) from hookledger.migrations)`,
  )
  expect([await unserved(shop), await shop.causes()]).toEqual([[], []])
})
