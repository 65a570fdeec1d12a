/** The names of billing's workflows and orders, and how they compete with the app's for an event. */
import { fingerprint } from '../../base/core/fingerprint.ts'
import type { SharedNames } from '../../engine/workflow/define/built-in.ts'
import { keyText } from '../../engine/workflow/fold/checked-text.ts'
import type { Name } from '../../engine/workflow/order.ts'
import { isSellersEvent } from '../../engine/workflow/events/own-accounts.ts'
import type { PlainHandler } from '../../engine/workflow/define/registry.ts'
import { name, notOurs, type Resolution } from '../../engine/workflow/route/resolution.ts'
import type { AnyEvent } from '../../engine/workflow/workflow.ts'
import type { BillingAdapter, Route } from './adapter.ts'
import type { Catalogue } from './catalogue.ts'
import type { Buyer } from './facts.ts'
import { readTag } from './subject.ts'

/** The two kinds of order. */
export type OrderKind = 'sale' | 'subscription'

/** What one provider's workflows are generated from. */
export interface BillingSetup {
  readonly catalogue: Catalogue
  readonly provider: string
  readonly adapter: BillingAdapter
  /** Each source's own account, by source name. */
  readonly accounts: ReadonlyMap<string, string>
  /** Whether the source has stored events under this account before its option changed. */
  readonly wasOwn?: ((source: string, account: string) => boolean) | undefined
  /** Whether this error of a source's fetch only shows that the order's subscription belongs to a former account. */
  readonly isLeftBehind?:
    | ((source: string, order: string, error: unknown) => Promise<boolean>)
    | undefined
  /** The adapter of the catalogue's source for this account, at any provider. */
  readonly adapterAt?: (provider: string, account: string) => BillingAdapter | undefined
  readonly sharedNames?: SharedNames | undefined
  /** True if none of the app's workflows reads these sources. */
  readonly isAlone: boolean
  /** True if `orders` fetches sales, and may then need a payment of a sale that is not billing's. */
  readonly isBesideSales: boolean
  /** True if sales are recorded in shadow mode, while the app still fulfills them. */
  readonly isShadow: boolean
  /** A hash of the catalogue. */
  readonly version: string
  readonly schema: string
  /** Set with the option `inlineTable`, if the catalogue has a `paid` or `subscribed` hook. */
  readonly inline?: InlineSetup | undefined
}

export interface InlineSetup {
  /** Quoted. */
  readonly table: string
  /** Those that have stayed. */
  readonly handlers: readonly PlainHandler[]
}

/** The problems that a sync solves. */
export const syncProblems = ['unknown_price', 'entitlement_missing', 'credit_missing'] as const
export type SyncProblem = (typeof syncProblems)[number]

/** What `billing import` and `billing sync` add to the events that they store. */
export interface Command {
  /** `history` reports a recorded sale's missing refunds and disputes. With `fetched`, it records them. */
  readonly action: 'import' | 'sync' | 'history'
  /** Distinguishes runs. */
  readonly run: string
  /** The app's order that this one replaces. */
  readonly replaces?: string | undefined
  readonly subject?: string | undefined
  /** From the import's lists: a subscription's buyer, and what would be gathered for a sale. */
  readonly buyer?: Buyer | undefined
  readonly fetched?: unknown
  /** `--grant-credits`. */
  readonly grantsCredits?: boolean | undefined
  /** `--lower`: the sale loses what the catalogue no longer lists. */
  readonly lowers?: boolean | undefined
  /** `--problem`: the sale gets only what this problem says that it lacks, and loses nothing. */
  readonly problem?: SyncProblem | undefined
  /** The owner's answer about the sale has changed. `undo` reverses its advances. */
  readonly review?: 'grant' | 'undo' | undefined
  /** For a review: the subject into which the buyer has been merged since the sale. Its hooks get that one. */
  readonly mergedInto?: string | undefined
  /** `--rows`: an imported sale gets the monthly credits that start after the cutover. */
  readonly keepsMonths?: boolean | undefined
}

/** The command behind an event. A delivery cannot carry one. */
export function commandOf(event: AnyEvent): Command | undefined {
  return event.synthetic ? (event['hookledger_command'] as Command | undefined) : undefined
}

/** How the table `command_events` names a catalogue. The version alone does not cover `billing.subject`. */
export function catalogueMark(version: string, { subject }: Catalogue): string {
  // The mark differs from that of earlier releases, whose workers would lower a sale without `lowers`.
  return `${version} ${fingerprint([String(subject), 'lowers'])}`
}

/** The name of a generated workflow. */
export function workflowName(provider: string, kind: OrderKind): string {
  return `billing-${provider}-${kind}`
}

/** The order of a sale or subscription. */
export function billingOrderId(provider: string, kind: OrderKind, id: string): string {
  return `${provider}:${kind}:${id}`
}

/** A name that a subscription's order gets with its subject. Its invoices can wait for it. */
export function subscriberName(subscription: string): Name {
  return name('subscriber', subscription)
}

/** The `order` function of a generated handler. */
export function orderResolver(
  { catalogue, provider, accounts, wasOwn, isAlone }: BillingSetup,
  kind: OrderKind,
  events: { route(event: AnyEvent): Route },
): (input: { readonly event: AnyEvent }) => Resolution {
  return ({ event }) => {
    const { account, name: source } = event.source
    // A connected account could create its own price with one of our lookup keys.
    if (
      account !== source &&
      account !== accounts.get(source ?? '') &&
      (!wasOwn?.(source ?? '', account) || isSellersEvent(provider, event))
    )
      return notOurs('billing does not cover connected accounts')
    const { opens, names, subscription, tag, ignore } = events.route(event)
    if (names.length === 0) return notOurs(ignore ?? 'it names no payment')
    const isTagged = readTag(catalogue.app, tag).subject !== undefined
    return {
      kind: 'wait',
      names: subscription === undefined ? names : [...names, name('subscription', subscription)],
      precedence: {
        rank: commandOf(event) !== undefined ? 'only' : isTagged || isAlone ? 'first' : 'last',
        opens:
          opens === undefined
            ? undefined
            : keyText(billingOrderId(provider, kind, opens), 'order id'),
        parent: workflowName(provider, 'subscription'),
        needsOwner: subscription !== undefined,
        ignore,
      },
    }
  }
}
