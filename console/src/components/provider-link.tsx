/** A provider's id, linked to the provider's dashboard where it has a page. */
import type { ReactNode } from 'react'
import { shortId } from '../figures.ts'
import { visibleText } from '../visible-text.ts'

const stripePages = new Map([
  ['pi', 'payments'],
  ['ch', 'payments'],
  ['py', 'payments'],
  ['cus', 'customers'],
  ['sub', 'subscriptions'],
  ['in', 'invoices'],
])

const paddlePages = new Map([
  ['txn', 'transactions-v2'],
  ['sub', 'subscriptions-v2'],
  ['ctm', 'customers-v2'],
])

function dashboardUrl(source: string, id: string): string | null {
  const [provider, account = '', environment] = source.split(':')
  const prefix = id.split('_')[0] ?? ''
  const isTest = environment === 'test'
  if (provider === 'paddle' && paddlePages.has(prefix))
    return `https://${isTest ? 'sandbox-' : ''}vendors.paddle.com/${paddlePages.get(prefix)}/${encodeURIComponent(id)}`
  const page = provider === 'stripe' && stripePages.get(prefix)
  if (!page) return null
  const path = [account.startsWith('acct_') && account, isTest && 'test', page, id]
  return `https://dashboard.stripe.com/${path.filter(Boolean).map(encodeURIComponent).join('/')}`
}

/** `source` is `provider:account:environment`. */
export function ProviderLink({
  source = '',
  id,
  short = false,
}: {
  source: string | undefined
  id: string
  short?: boolean
}): ReactNode {
  const url = dashboardUrl(source, id)
  const text = visibleText(short ? shortId(id) : id)
  if (url === null)
    return (
      <span className="id-text" title={visibleText(id)}>
        {text}
      </span>
    )
  return (
    <a
      className="id-text"
      href={url}
      target="_blank"
      rel="noreferrer"
      title={`Open ${visibleText(id)} in the provider’s dashboard`}
    >
      {text} ↗
    </a>
  )
}
