/** What a seed decides: the kind of shop, its provider, and what its buyers and its owner do. */
import { seededRandom } from '../../../support/seeded-random.ts'
import { BillingShop } from './billing.ts'
import { HandlersShop } from './handlers.ts'
import { RowsShop } from './rows.ts'
import { SalesShop } from './sales.ts'

export const shops = {
  sales: SalesShop,
  rows: RowsShop,
  handlers: HandlersShop,
  billing: BillingShop,
}

const families = { orders: ['sales', 'rows', 'handlers'], billing: ['billing'] }
const features = { sales: ['mixed', 'overlap'], rows: ['notBefore'], billing: ['sharedAccount'] }

/** Kinds and providers take turns, so that a few seeds in a row have them all. */
export function generate(family, seed) {
  const random = seededRandom(seed)
  const pick = (choices) => choices[Math.floor(random() * choices.length)]
  const maybe = (name, share) => random() < share && { [name]: true }
  const kinds = families[family]
  const kind = kinds[seed % kinds.length]
  const { providers, steps: own } = shops[kind]
  const shop = { provider: providers[Math.floor(seed / kinds.length) % providers.length] }
  for (const name of features[kind] ?? []) Object.assign(shop, maybe(name, 0.5))
  if (kind === 'sales' || kind === 'handlers') shop.from = pick([undefined, 'inline', 'stored'])
  const names = Array.from({ length: 14 }, (_, at) =>
    at === 0 || random() < 0.4 ? 'buy' : pick([...own, 'wait']),
  )
  for (const [name, share] of [
    ['attend', 1],
    ['attend', 0.3],
    ['restore', 0.3],
    ['downgrade', 0.15],
  ])
    if (random() < share) names.splice(3 + Math.floor(random() * 11), 0, name)
  const steps = names.map((name) => ({
    do: name,
    product: pick(['book', 'workbook', 'workbook', 'course', 'club']),
    who: pick([0, 1, 2]),
    ...maybe('lost', 0.2),
    ...(name === 'restore' && seed % 2 === 0 && { debit: true }),
    ...(name === 'restore' && seed % 4 < 2 && { early: true }),
    ...(name === 'attend' && maybe('byHand', 0.7)),
    ...(name === 'attend' && maybe('mistake', 0.25)),
    ...(['attend', 'restore'].includes(name) && maybe('meanwhile', 0.4)),
  }))
  for (const [name, share] of [
    ['outage', 0.5],
    ['mistype', 0.3],
    ['renameCredit', kind === 'billing' ? 0.4 : 0],
  ]) {
    const step = { do: name, who: pick([0, 1, 2]) }
    if (name === 'outage')
      Object.assign(step, maybe('lost', 0.3), maybe('again', 0.5), maybe('retried', 0.2), {
        dismissal: pick([undefined, 'settled', 'dated']),
      })
    if (random() < share) steps.splice(1 + Math.floor(random() * 13), 0, step)
  }
  for (const step of steps) if (step.do === 'attend') Object.assign(step, maybe('postpones', 0.3))
  Object.assign(shop, maybe('datesDismissals', 0.3))
  if (kind === 'billing') Object.assign(shop, maybe('givesRest', 0.6), maybe('changesMind', 0.3))
  for (const step of steps)
    if (step.do === 'outage') Object.assign(step, maybe('settlesFirst', 0.3), maybe('mistake', 0.4))
  if (kind === 'billing' && shop.provider === 'stripe')
    Object.assign(shop, maybe('hasHandler', 0.5))
  for (const step of steps)
    if (step.do === 'outage' && random() < 0.5) step.hours = pick([0.5, 3, 48])
  return { kind, shop, steps }
}
