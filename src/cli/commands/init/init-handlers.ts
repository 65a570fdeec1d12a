/** What `init` writes for `--inline` and for `--hmac`. */
import { createTableSql, defaultTable } from '../../../engine/inbox/inline-table.ts'
import { handler, secondSecret, variableText } from './init-files.ts'
import type { VariableNames } from './init-project.ts'
import { setupLines } from './init-tables.ts'

export const hmacSource = 'payments'
export const tableFile = 'hookledger-events.sql'
export const sampleFile = 'sample-event.json'

const sample = { id: 'evt_1', type: 'invoice.paid', data: { invoice: 'in_1', amount: 4900 } }

/** The files beside the configuration and the route. */
export function handlerFiles(
  isInline: boolean,
  header: string | undefined,
): { path: string; content: string }[] {
  return [
    ...(isInline ? [{ path: tableFile, content: `${createTableSql(defaultTable)};\n` }] : []),
    ...(header ? [{ path: sampleFile, content: `${JSON.stringify(sample, null, 2)}\n` }] : []),
  ]
}

const hmacHandler = `// Adapt this to what your sender posts.
type InvoicePaid = { data: { invoice: string; amount: number } }

// Its writes commit with the event, so they happen once however often it is delivered.
const recordInvoice = handle('${hmacSource}', 'invoice.paid', async ({ event, db }: HandlerInput<InvoicePaid>) => {
  const { invoice, amount } = event.data
  await db.query('insert into paid_invoices (id, amount) values ($1, $2)', [invoice, amount])
})`

const hmacText = (
  header: string,
): string => `// A hex SHA-256 HMAC of the body. For other schemes, set prefix, encoding or timestampHeader.
    ${hmacSource}: hmac({
      signingSecrets: [process.env.HMAC_WEBHOOK_SECRET],
      header: '${header}',
      describe: ({ field }) => ({ id: field('id'), type: field('type') }),
    })`

/** The text of the configuration. Without a header, the sender is Stripe. */
export function handlerConfig(
  names: VariableNames,
  hasOldEndpoint: boolean,
  isInline: boolean,
  header: string | undefined,
): string {
  const imports = isInline
    ? `import { createInline, handle, inlineTableSql, ${header ? 'hmac, type HandlerInput' : 'stripe'} } from 'hookledger/inline'`
    : `import { createHookledger, handle, type HandlerInput } from 'hookledger'
import { hmac } from 'hookledger/providers'`
  const secret = `${hasOldEndpoint ? `process.env.${secondSecret} || ` : ''}${variableText(names, 'STRIPE_WEBHOOK_SECRET')}`
  return `// Your app and the hookledger command both load this file.
${imports}

${header ? hmacHandler : handler}

export const hookledger = ${isInline ? 'createInline' : 'createHookledger'}({
  database: ${variableText(names, 'DATABASE_URL')},
  sources: {
    ${header ? hmacText(header) : `stripe: stripe({ signingSecrets: [${secret}] })`},
  },
  handlers: [recordInvoice],
})

// Creates your tables for "hookledger dev". It never runs in production.
export async function setup(db: { query(text: string): Promise<unknown> }) {${isInline ? '\n  await db.query(inlineTableSql)' : ''}
${setupLines('paid_invoices')}
}

export default hookledger
`
}
