/** A mock of Mollie's API v2, written from its OpenAPI file. Lists have two items a page. */
import { mollie, type MollieOptions } from 'hookledger/providers'
import { ago, idempotent, serveApi, tag } from './account.ts'

const eur = (cents: number) => ({ currency: 'EUR', value: (cents / 100).toFixed(2) })
const centsOf = ({ amount }) => Math.round(amount.value * 100)
export const posted = (id: string) => ({ headers: {}, body: `id=${id}` })

export async function mollieAccount(options: Partial<MollieOptions> = {}) {
  const lists = { payments: [], refunds: [], chargebacks: [] }
  const webhooks = []
  const once = idempotent()
  const find = (id: string) =>
    Object.values(lists)
      .flat()
      .find((each) => each.id === id)
  const change = (id: string, fields: object) => (
    webhooks.push(posted(Object.assign(find(id), fields).paymentId ?? id)),
    id
  )
  const add = (list: keyof typeof lists, prefix: string, fields: object) => {
    const id = `${prefix}_${lists[list].length + 1}`
    lists[list].unshift({ resource: list.slice(0, -1), id, createdAt: ago(), amount: eur(4900) })
    return change(id, fields)
  }
  const refund = (paymentId: string, cents: number, status = 'refunded') => {
    find(paymentId).amountRefunded = eur(cents)
    return add('refunds', 're', { paymentId, amount: eur(cents), status })
  }
  const api = await serveApi(({ method, url, headers, body }) => {
    if (headers.authorization !== 'Bearer test_key') return 401
    const [, , list, id] = url.pathname.split('/')
    if (method === 'POST')
      return (
        find(id) &&
        once(headers['idempotency-key'], () => find(refund(id, centsOf(JSON.parse(body)))))
      )
    if (id) {
      const embedded = (url.searchParams.get('embed')?.split(',') ?? []).map((name) => [
        name,
        lists[name].filter((each) => each.paymentId === id),
      ])
      return (
        find(id) && {
          ...find(id),
          _embedded: Object.fromEntries(embedded.filter(([, items]) => items.length > 0)),
        }
      )
    }
    const rest = lists[list].slice(
      Math.max(0, lists[list].indexOf(find(url.searchParams.get('from')))),
    )
    const next = rest[2] ? { href: `${api.url}/v2/${list}?from=${rest[2].id}` } : null
    return { _embedded: { [list]: rest.slice(0, 2) }, _links: { next } }
  })
  return {
    ...{ api, webhooks, change, refund },
    source: mollie({ apiKey: 'test_key', apiBase: api.url, ...options }),
    pay: (outcome = 'paid', fields = {}) =>
      add('payments', 'tr', {
        mode: 'test',
        metadata: tag,
        status: outcome === 'processing' ? 'authorized' : outcome,
        ...fields,
      }),
    settle: (id: string) => change(id, { status: 'paid', paidAt: ago() }),
    failRefund: (id: string) => change(id, { status: 'failed' }),
    dispute(paymentId: string, verdict: string) {
      find(paymentId).amountChargedBack = eur(4900)
      return add('chargebacks', 'chb', { paymentId, reversedAt: verdict === 'won' ? ago() : null })
    },
    refunded: () => lists.refunds.map(centsOf),
  }
}
