/** Compares Stripe's books with the app's tables, the mailbox and the findings. It uses none of the product's rules. */
import { audit } from '../../../../src/operator/audit/audit.ts'
import { appOrderChecks } from '../../../../src/orders/schema/audit.ts'
import { minimum } from './drawn-shop.ts'
import { kinds } from './kinds.ts'
import { intentsOf } from './life.ts'

function booksOf(sale) {
  const { id, seller, returned = 0 } = sale
  const intents = intentsOf(sale)
  const paid = intents.reduce(
    (sum, each) => sum + seller.find('payment_intent', each).amount_received,
    0,
  )
  const total =
    seller.find('checkout.session', id)?.amount_total ?? seller.find('invoice', id)?.total ?? paid
  return { intents, total, kept: paid - returned }
}

/** The right endings of a sale: its order's state, how often it was fulfilled, and its open findings. */
function endings(drawn, sale, books) {
  const usual = usualEndings(drawn, sale, books)
  if (usual[0].startsWith('none') || sale.who === 'row') return usual
  // A release without orders may have taken the sale.
  return sale.period === 'rollback' ? [...usual, 'held 0 payment_held'] : usual
}

function usualEndings(drawn, sale, { total, kept }) {
  const { who, period, fate, kind, items } = sale
  const isGone = fate !== undefined && kept === 0
  const held = 'held 0 payment_held'
  if (who === 'row') {
    // A release with `fetchSale` also fetches the invoices that were only reported before it ran.
    const isFetched =
      drawn.creates || drawn.fetchSale || (period !== 'restore' && drawn.rollbackTo === 'fetchSale')
    if (kind === 'credit' || (kinds[kind].needsFetch && !isFetched))
      return ['none 0 payment_without_order', ...(isGone ? ['none 0'] : [])]
  } else {
    const isAccepted =
      drawn.creates &&
      who !== 'declined' &&
      who !== 'billing' &&
      (items > 0 || drawn.creates !== 'by price')
    if (!isAccepted || period === 'before') return ['none 0']
    if (sale.lacksMetadata && drawn.creates === 'by metadata')
      return ['none 0 renewal_declined', ...(isGone ? ['none 0'] : [])]
    if (who === 'copy') return ['none 0 foreign_account', ...(isGone ? ['none 0'] : [])]
    const wasTaken = period === 'rollback' && drawn.rollbackTo !== 'no orders'
    if (
      wasTaken ||
      period === 'switch' ||
      period === 'unlaunched' ||
      (drawn.minimum && total < minimum)
    )
      return [isGone ? `${fate} 0` : held]
  }
  if (period === 'restore') return [isGone ? `${fate} 0` : held]
  if (isGone) return [`${fate} 0`, `${fate} 1`]
  // Money that went back before the sale was decided leaves it short.
  return [
    sale.isMarked ? 'paid 0' : 'paid 1',
    ...(fate !== undefined && fate !== 'won' ? [held] : []),
  ]
}

/** One line for each difference. */
export async function judge({ shop, drawn, sales }) {
  const orders = await shop.rows(`select order_id as id, state,
    (select state || ' ' || kept from shop.told where id = order_id order by number desc limit 1) as told
    from orders where workflow = 'app-orders'`)
  const deliveries = await shop.rows('select * from shop.delivered')
  const expected = ['event_missing', ...(drawn.move || drawn.restore ? ['database_went_back'] : [])]
  const findings = await shop.rows(
    `select kind, state, evidence->>'sale' as sale, concat(order_id, ' ', evidence, reference) as about
    from findings where kind <> all($1)`,
    [expected],
  )
  const saleOf = ({ sale, about }) =>
    sales.find(({ id }) => id === sale) ??
    sales.find(({ id, row }) => about.split(' ')[0].split(':').at(-1) === (row ?? id)) ??
    sales.find((sale) => [sale.id, ...intentsOf(sale)].some((id) => about.includes(id)))
  const [differences, explained] = [[], new Set()]
  for (const sale of sales) {
    const [id, books] = [sale.row ?? sale.id, booksOf(sale)]
    const differs = (text) =>
      differences.push(
        `${sale.period} ${sale.who} ${sale.kind} ${sale.fate ?? 'kept'} ${sale.id}: ${text}`,
      )
    const order = orders.find((each) => each.id === id)
    const own = findings.filter((finding) => saleOf(finding) === sale)
    const delivered = deliveries.filter((each) => each.id === id)
    for (const each of [order, ...own]) explained.add(each)
    const open = new Set(own.filter(({ state }) => state === 'open').map(({ kind }) => kind))
    const seen = [order?.state ?? 'none', delivered.length, ...open].join(' ')
    const hasCredit = sale.kind === 'part credit'
    const right = endings(drawn, sale, books).map((each) =>
      hasCredit && /^(refunded|lost)/.test(each) ? `${each} credit_unreturned` : each,
    )
    const wasFetchedLate =
      sale.row &&
      !drawn.creates &&
      !drawn.fetchSale &&
      drawn.rollbackTo === 'fetchSale' &&
      kinds[sale.kind].needsFetch
    // The manual states this limit: a payment that billing recorded while sales were not fetched stays with billing, and is reported.
    const staysWithBilling =
      drawn.billing &&
      (sale.period === 'rollback' || wasFetchedLate) &&
      delivered.length === 0 &&
      (open.has('payment_held') || open.has('fulfilled_twice') || (sale.fate && books.kept === 0))
    // If billing has one of two payments and the other is refunded, the order cannot see the rest. Takings must.
    const isLeftToTakings =
      drawn.billing &&
      sale.period === 'rollback' &&
      sale.kind === 'parts' &&
      seen === `${sale.fate} 0 unexplained_money`
    if (staysWithBilling || isLeftToTakings) continue
    if (!right.includes(seen))
      differs(`${seen}, instead of ${right.join(' or ')} ${own.map(({ about }) => about).join()}`)
    else if (
      sale.period === 'ordinary' &&
      !sale.fate &&
      open.size === 0 &&
      own.some(({ kind }) => !wasFetchedLate || kind !== 'payment_without_order')
    )
      differs(
        `a false finding has closed again: ${own.map(({ kind, about }) => `${kind} ${about}`).join()}`,
      )
    if (order && order.told !== `${order.state} ${books.kept}`)
      differs(`changed last heard ${order.told}, but ${books.kept} is kept`)
    const emails = [...shop.mailbox.values()].filter((each) => each === id).length
    if (emails > 1 || (emails < delivered.length && !sale.fate)) differs(`${emails} emails`)
    for (const { sale: given, items, amiss, renews } of delivered) {
      const [got, bought] = [
        `${given} ${items} ${amiss} ${renews}`,
        `${sale.id} ${sale.items} 0 ${sale.isRenewal ?? false}`,
      ]
      if (got !== bought && (!sale.row || given !== null))
        differs(`fulfill got ${got}, instead of ${bought}`)
    }
    if (sale.who !== 'billing') continue
    const credits = await shop.hookledger.billing.balance(sale.subject, 'tokens')
    if (credits !== 100) differs(`${credits} of 100 credits`)
  }
  const ids = new Set(sales.map(({ id, row }) => row ?? id))
  for (const id of new Set([...orders.map((each) => each.id), ...shop.mailbox.values()]))
    if (!ids.has(id)) differences.push(`an order that nobody bought: ${id}`)
  for (const finding of findings)
    if (!explained.has(finding))
      differences.push(`a false finding: ${Object.values(finding).join(' ')}`)
  const { checks } = await audit(
    shop.parts.database(),
    undefined,
    undefined,
    appOrderChecks(shop.parts.config.orders),
  )
  // Nobody attends to the findings of a life.
  for (const { check, violations, examples } of checks)
    if (violations !== 0 && check !== 'finding_overdue' && !expected.includes(check))
      differences.push(`audit: ${check} ${JSON.stringify(examples)}`)
  const { complete } = await shop.hookledger.takings()
  if (!complete) differences.push('takings are incomplete')
  const lines = await shop.rows(
    `select kind, id, payment, sale from takings where outcome = 'unexplained' and finding_id is null`,
  )
  return [
    ...differences,
    ...lines.map((line) => `an unexplained line: ${Object.values(line).join(' ')}`),
  ]
}
