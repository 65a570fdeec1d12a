/** Calls of billing and orders that a receiver makes on request, so that the faults of that process interrupt them. */
import { randomUUID } from 'node:crypto'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { routes } from '../examples/shop/routes.ts'
import type { Action } from '../src/billing/calls/action-operations.ts'
import { linkCustomer } from '../src/library/calls/subjects/subjects.ts'
import { partsOf, type Hookledger } from '../src/hookledger.ts'
import { syncBilling } from '../src/billing/import/sync.ts'
import type { Mutant } from './mutants.ts'

const by = { reason: 'campaign', actor: 'campaign' }

interface Request {
  readonly subject: string
  readonly key: string
  readonly amount: number
  readonly customer: string
  readonly id: string
  readonly kind: 'refund' | 'capture' | 'cancel'
}

async function final(acting: Promise<Action>): Promise<Action> {
  const action = await acting
  if (action.status === 'pending') throw new Error('the action is pending')
  return action
}

/** Each call throws unless its result is final. */
function callsOf(product: Hookledger) {
  const { billing } = product
  return {
    reserve: (request: Request) => billing.reserve({ ...request, credit: 'minutes' }),
    settle: (request: Request) => billing.settle({ ...request, credit: 'minutes' }),
    async refund({ subject, key, amount }: Request) {
      const [sale] = await partsOf(product)
        .database()
        .query<{ id: string }>({
          text: `select order_id as id from hookledger.orders where subject = $1`,
          values: [subject],
        })
      if (sale === undefined) throw new Error('the sale is not recorded')
      return final(billing.refund({ order: sale.id, key, amount, ...by }))
    },
    async link({ subject, customer }: Request) {
      const parts = partsOf(product)
      const db = parts.database()
      const link = { source: 'stripe', customer, subject, ...by }
      await db.transaction((tx) => linkCustomer({ db, config: parts.config }, tx, link))
      return link
    },
    spend: (request: Request) => billing.spend({ ...request, credit: 'renders', amount: 250 }),
    async setTopUp({ subject }: Request) {
      const rule = { credit: 'renders', product: 'renders', below: 100, maxPerMonth: 5 }
      await billing.setTopUp({ subject, ...rule, ...by })
      return rule
    },
    buy: (request: Request) => final(billing.buy({ ...request, product: 'renders' })),
    /** A pack gives renders, and a subscription makes usage billable. */
    async bought({ subject }: Request) {
      const usage = await billing.usage(subject, 'frames')
      if (usage.billable || (await billing.balance(subject, 'renders')) > 0) return usage
      throw new Error('the purchase is not recorded')
    },
    report: (request: Request) => billing.report({ ...request, meter: 'frames', max: 300 }),
    change: (request: Request) => final(billing.change(request)),
    cancel: (request: Request) => final(billing.cancel({ ...request, when: 'now' })),
    /** What `hookledger billing sync --apply` runs. It throws where the command exits 3. */
    async sync() {
      const report = await syncBilling(partsOf(product), { apply: by })
      const left = [...report.unfinished, ...report.missing_credits]
      if (left.length > 0) throw new Error(JSON.stringify(left))
      return report
    },
  }
}

function orderCallsOf(product: Hookledger, mutant: Mutant | null) {
  const parts = partsOf(product)
  return {
    async request({ kind, ...request }: Request) {
      if (mutant === 'requests-anew') request.key = randomUUID()
      const result = await parts
        .database()
        .transaction((tx) =>
          product.orders[kind](
            { query: (text, values) => tx.execute({ text, values: (values ?? []) as never }) },
            request,
          ),
        )
      return { existed: result === 'existed' }
    },
    /** What an operator does about a hold. A repeat finds the finding closed. */
    async accept({ id }: Request) {
      const findings = await parts.database().query<{ id: string }>({
        text: `select finding_id::text as id from hookledger.findings where order_id = $1 and kind = 'payment_held' and state = 'open'`,
        values: [id],
      })
      for (const finding of findings)
        await (await parts.repairs()).apply(finding.id, by, { choice: 'accept' })
      return findings
    },
  }
}

type Calls = ReturnType<typeof callsOf> & ReturnType<typeof orderCallsOf>

/** Serves `POST /billing/NAME`. */
export function billingRoutes(
  product: Hookledger,
  mutant: Mutant | null,
): ReturnType<typeof routes> {
  const calls = { ...callsOf(product), ...orderCallsOf(product, mutant) }
  return (request, response, path) => {
    if (!path.startsWith('/billing/')) return false
    json(request)
      .then<object>((body) => calls[path.slice('/billing/'.length) as keyof Calls](body as Request))
      .then(
        (result) => response.end(JSON.stringify(result)),
        (error: unknown) => response.writeHead(503).end(String(error)),
      )
    return true
  }
}

/** Where calls go, and the time after which none is repeated, by `performance.now()`. */
export interface Caller {
  readonly port: number
  readonly until: number
}

/** An abandoned `setTopUp` could pass its check, stall, and then restart a rule that its repeat has set and a decline has stopped. */
const timeoutsMs: Partial<Record<keyof Calls, number>> = { sync: 40_000, setTopUp: 180_000 }

/** Repeats a call until its result is final. @throws Error with the last failure, when the time is up */
export async function callBilling<Name extends keyof Calls>(
  { port, until }: Caller,
  name: Name,
  request?: Partial<Request>,
): Promise<Awaited<ReturnType<Calls[Name]>>> {
  for (;;) {
    try {
      const response = await fetch(`http://127.0.0.1:${port}/billing/${name}`, {
        method: 'POST',
        body: JSON.stringify(request ?? {}),
        signal: AbortSignal.timeout(timeoutsMs[name] ?? 15_000),
      })
      if (!response.ok) throw new Error(await response.text())
      return (await response.json()) as Awaited<ReturnType<Calls[Name]>>
    } catch (cause) {
      if (performance.now() > until) {
        // `fetch` gives its reason only as the cause of its error.
        const reason = String((cause as Error).cause ?? cause)
        throw new Error(`${name} did not finish on port ${port}: ${reason}`, { cause })
      }
      await sleep(700)
    }
  }
}
