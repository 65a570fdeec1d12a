// @module-tag slow
// @module-tag isolated
/** What ends or restates access needs no more rights than an app has with the roles `receiver` and `worker`. */
import { randomUUID } from 'node:crypto'
import { utimesSync } from 'node:fs'
import pg from 'pg'
import { afterAll, expect, it, onTestFinished } from 'vitest'
import { runtimeRights } from '../../../src/base/postgres/schema/role-rights.ts'
import { partsOf } from '../../../src/hookledger.ts'
import { MovingShop, subject } from '../../across/advice/moving-shop.ts'
import { day, hour, minute } from '../../across/advice/shop.ts'
import { useTable } from '../../across/advice/table.ts'
import { queryOnce } from '../../support/once-query.ts'
import { writeTemporary } from '../../support/temporary-file.ts'
import { databaseUrl } from '../../support/test-database.ts'

/** Roles belong to the whole server, so those of the schema `hookledger` could be another file's. */
const role = `app_${randomUUID().slice(0, 8)}`

class RestrictedShop extends MovingShop {
  async deploy(changes) {
    if (this.pool === undefined) {
      const grants = [...runtimeRights.receiver, ...runtimeRights.worker].map(
        ([right, kind, object]) => `grant ${right} on ${kind} hookledger.${object} to ${role}`,
      )
      await this.rows(`do $$ begin create role ${role}; exception when duplicate_object then end $$;
        grant usage on schema hookledger to ${role}; grant select on public.ahead_ms to ${role}; ${grants.join('; ')}`)
      this.pool = new pg.Pool({ connectionString: this.url, options: `-c role=${role}` })
      onTestFinished(() => this.hookledger.stop().then(() => this.pool.end()))
      await expect(this.pool.query('delete from hookledger.credit_lots')).rejects.toThrow('denied')
    }
    await super.deploy(changes)
  }

  instance() {
    this.app.options.database = this.pool
    return super.instance()
  }
}

afterAll(() => queryOnce(databaseUrl('postgres'), `drop role if exists ${role}`))
const { open } = useTable(RestrictedShop)
const tokens = (shop) => shop.billing.balance(subject, 'tokens')

it('takes the credits of an imported sale that is refunded', async () => {
  const products = { pack: { ids: { old: 'price_pack' }, credits: { tokens: 500 } } }
  const shop = await open({ from: 'stripe', billing: { products } })
  const { api } = shop.old
  api.createPrice({ id: 'price_pack', unitAmount: 1000 })
  const customer = api.createCustomer().id
  const { id } = api.createSession({ customer, lines: [{ price: 'price_pack' }], mode: 'payment' })
  const paymentIntent = api.completeSession(id).payment_intent
  shop.old.take()
  await shop.skip(day)
  await shop.rows('update hookledger.workflow_versions set first_registered_at = now()')
  await shop.skip(5 * minute)
  const file = writeTemporary(`subject,customer,balance.tokens\nada,${customer},800\n`, 'rows.csv')
  utimesSync(file, new Date(), new Date())
  const imported = await shop.cli(`billing import --rows ${file} --exported now --apply --finish`)
  expect(await tokens(shop), imported.stdout + imported.stderr).toBe(800)
  await shop.skip(hour)
  api.refund({ paymentIntent })
  await shop.deliver()
  expect(await tokens(shop)).toBe(300)
})

it('syncs the buyer of a retired source, and cancels that subscription', async () => {
  const shop = await open({ from: 'stripe' })
  await shop.start({ interval: 'year' })
  await shop.retire()
  await shop.cli('billing sync --apply --problem source_removed')
  const { products } = partsOf(shop.hookledger).config.billing.options
  const pro = { ...products.pro, entitlements: { members: 1 } }
  await shop.deploy({ billing: { products: { ...products, pro } } })
  const held = async () => (await shop.billing.access(subject)).entitlements.members ?? 0
  expect(await shop.problems()).toEqual(['entitlement_missing'])
  await shop.cli('billing sync --apply --lower')
  expect(await held()).toBe(1)

  await shop.cli(`billing cancel ${subject} --now --apply --key chargeback --reason chargeback`)
  await shop.pass(50 * day)
  expect([await held(), await tokens(shop), await shop.problems()]).toEqual([0, 1000, []])
})

it('ends the free days of a move', async () => {
  const shop = await open({ from: 'stripe' })
  await shop.start()
  await shop.cancelOld()
  await shop.checkout()
  shop.old.refund(shop.first.sale, 1000)
  await shop.deliver()
  expect(await shop.seats()).toBe(0)
})
