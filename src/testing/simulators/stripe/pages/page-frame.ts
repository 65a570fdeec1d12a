/** The layout, form handling and error page that the simulated Stripe's pages share. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { html } from 'hono/html'
import { invalidRequest, StripeApiError } from '../api/api-error.ts'
import { readBody } from '../api/api-request.ts'

/** Escaped markup. */
export type Markup = ReturnType<typeof html>

/** A page, or the address to redirect to. */
export type PageResult = { title: string; body: Markup } | URL

/** Renders a page. `form` is null unless the request is a POST. Errors become a page too. */
export async function servePage(
  request: IncomingMessage,
  response: ServerResponse,
  render: (url: URL, form: URLSearchParams | null) => PageResult | Promise<PageResult>,
): Promise<void> {
  let result: PageResult
  try {
    const url = new URL(request.url ?? '/', `http://${request.headers.host}`)
    if ((request.headers.origin ?? url.origin) !== url.origin && request.method === 'POST')
      throw invalidRequest('This form was sent from another site. Use the buttons on this page.')
    result = await render(
      url,
      request.method === 'POST' ? new URLSearchParams(await readBody(request)) : null,
    )
  } catch (error) {
    response.statusCode = error instanceof StripeApiError ? error.status : 400
    result = {
      title: 'That did not work',
      body: html`<p role="alert">${error instanceof Error ? error.message : String(error)}</p>`,
    }
  }
  if (result instanceof URL) return void response.writeHead(303, { location: result.href }).end()
  response.setHeader('content-type', 'text/html; charset=utf-8')
  response.setHeader('content-security-policy', "default-src 'none'; style-src 'unsafe-inline'")
  response.setHeader('cache-control', 'no-store')
  response.end(String(await layout(result.title, result.body)))
}

const styles = html`<style>
  :root {
    color-scheme: light dark;
    font: 16px/1.5 system-ui;
  }
  body {
    max-width: 40rem;
    margin: 2rem auto;
    padding: 0 1rem;
    overflow-wrap: break-word;
  }
  table {
    width: 100%;
    border-collapse: collapse;
    margin: 1rem 0;
  }
  td,
  th {
    padding: 0.5rem 0.5rem 0.5rem 0;
    border-bottom: 1px solid #8884;
    text-align: left;
  }
  td:last-child {
    padding-right: 0;
    text-align: right;
  }
  pre {
    white-space: pre-wrap;
  }
  input,
  select,
  button {
    font: inherit;
    padding: 0.3rem 0.8rem;
    margin: 0.2rem;
    box-sizing: border-box;
    max-width: calc(100% - 0.4rem);
  }
  @media (width < 40rem) {
    table {
      table-layout: fixed;
    }
    td button {
      padding-inline: 0.3rem;
    }
    /* A table whose cells have labels becomes a list, with one line for each cell. */
    table:has([data-label]) th {
      display: none;
    }
    tr:has([data-label]) {
      display: block;
      padding: 0.5rem 0;
      border-bottom: 1px solid #8884;
    }
    td[data-label] {
      display: flex;
      justify-content: space-between;
      gap: 1rem;
      overflow-wrap: anywhere;
      padding: 0;
      border: 0;
      text-align: right;
    }
    td[data-label]::before {
      content: attr(data-label);
      flex: none;
      font-weight: bold;
    }
  }
  [role='alert'] {
    border-left: 4px solid #d33;
    padding-left: 0.8rem;
  }
</style>`

function layout(title: string, body: Markup): Markup {
  return html`<!doctype html>
    <html lang="en">
      <head>
        <meta name="viewport" content="width=device-width, initial-scale=1" />
        <title>${title} · Simulated Stripe</title>
        ${styles}
      </head>
      <body>
        <header><a href="/">Simulated Stripe</a> · No real money moves here.</header>
        <main>
          <h1>${title}</h1>
          ${body}
        </main>
      </body>
    </html>`
}
