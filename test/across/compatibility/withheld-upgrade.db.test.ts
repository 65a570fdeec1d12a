// @module-tag long
// @module-tag isolated
/** The upgrade page of 0.12.0 finds the withheld sales of 0.11.0. */
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { MovingShop, subject } from '../advice/moving-shop.ts'
import { useTable } from '../advice/table.ts'

const { open } = useTable(MovingShop)
const [, section] = readFileSync('docs/operations/upgrades/0.12.0.md', 'utf8').split(
  /^### Withheld/m,
)
const [unrecorded, withheld] = [...section.matchAll(/```sql\n([^`]*)```/g)].map(([, sql]) => sql)

test('its steps give the rest of a year whose event is still dead', async () => {
  const paid = () => Promise.reject(new Error('broken'))
  const shop = await open({ from: 'paddle', billing: { inTransaction: { paid } } })
  await shop.start({ interval: 'year', days: 2, adds: false })
  const { sale } = shop.first
  const list = (sql) => shop.rows(sql.replaceAll('hookledger.', `${shop.schema}.`))
  // Release 0.11.0 stored only the answer.
  await list(
    `insert into hookledger.hand_deliveries (scope, object_id, sale) values ('paddle', '${sale}', '${sale}')`,
  )
  expect([await list(unrecorded), await list(withheld)]).toEqual([[{ sale }], []])

  await shop.cli(`payments delivered ${sale} --myself --json`)
  expect([await list(unrecorded), await list(withheld)]).toMatchObject([[], [{ subject }]])

  await shop.cli(`payments delivered paddle:sale:${sale} --rest --given tokens=0`)
  expect([await list(withheld), await shop.billing.balance(subject, 'tokens')]).toEqual([[], 1000])
})
