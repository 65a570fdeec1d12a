/** The options of `createHookledger`, as given and as resolved. */
import type { ConsoleOptions, ResolvedConsoleOptions } from './console-options.ts'
import type { Limits } from '../../base/core/limits.ts'
import type { Combine } from '../../engine/ledger/register.ts'
import type { GatherSettings } from '../../engine/workflow/provider-reads/gathering.ts'
import type { LogTarget } from '../../base/telemetry/log-target.ts'
import type { Destination } from '../../engine/outbox/destination.ts'
import type { PoolLike } from '../../base/postgres/connection/pool.ts'
import type { Source } from '../../providers/shared/source/provider.ts'
import type { ReconcileSettings } from '../../recovery/reconciliation/settings.ts'
import type { Environment } from '../../base/core/environment.ts'
import type { PlainHandler } from '../../engine/workflow/define/registry.ts'
import type { Workflow } from '../../engine/workflow/workflow.ts'
import type {
  BillingOptions,
  DefaultFreePlan,
  FreePlan,
  Products,
} from '../../billing/rules/options.ts'
import type { ResolvedBilling } from './billing.ts'
import type { EntitlementChangesOption } from './entitlement-changes-option.ts'
import type { OrdersOptions } from '../../orders/rules/options/options.ts'
import type { ResolvedOrders } from './orders.ts'
import type { NotificationOptions, ResolvedNotifications } from './notification-options.ts'
import type { AppEntitlements } from '../../recovery/repair/shadow/shadow-config.ts'
import type { SafetyConfig } from '../start/refusals.ts'
import type { AppConfig } from '../calls/app-config.ts'

/** The options of `createHookledger`. */
export interface HookledgerOptions<
  P extends Products = Products,
  F extends FreePlan = DefaultFreePlan<P>,
  O = OrdersOptions,
> {
  /**
   * A `pg.Pool` of your app, or a connection string. Default: `DATABASE_URL`, or a running `hookledger dev`.
   *
   * Hookledger's own pool has up to ten connections, which it opens only when there is work. A worker leaves
   * two of them for webhooks and your app, and a receiver uses one to four. A smaller pool runs fewer
   * transactions at once, and `start({ loops })` sets their number.
   *
   * A pooler is recognized because the process id that it announces differs from `pg_backend_pid()`.
   * Hookledger then uses no named prepared statements, and sets its timeouts per transaction. A statement
   * outside a transaction has only a client-side deadline there, `limits.statementTimeoutMs` plus 5 seconds,
   * so set `statement_timeout` on the role for a server-side one.
   *
   * `DateStyle`, `IntervalStyle`, the time zone, `search_path` and the default isolation level can have any
   * value. If the date style or the isolation level is not PostgreSQL's default, a single statement takes two
   * more round trips, and `doctor` names the setting and exits with 3.
   */
  readonly database?: PoolLike | string | undefined
  /**
   * The schema of Hookledger's tables, as a lowercase identifier. Default: `HOOKLEDGER_SCHEMA`, else
   * `hookledger`.
   */
  readonly schema?: string | undefined
  /**
   * Whether this schema holds live or test payments. The first `migrate` fixes it permanently. `auto` takes
   * it from the API keys' prefixes and `HOOKLEDGER_ENVIRONMENT`, and stops `migrate` if neither shows it.
   * Default: `auto`.
   */
  readonly environment?: Environment | 'auto' | undefined
  /**
   * The senders of webhooks, by name. The name appears in URLs, such as `/webhooks/stripe`, and can have
   * lowercase letters, digits, `-` and `_`. `hookledger` is reserved.
   */
  readonly sources: Readonly<Record<string, Source>>
  /**
   * What you sell. Payments, refunds and disputes then grant and revoke it.
   *
   * An app that runs no worker counts as rolled back while its workers have an older catalogue. They keep its
   * meters and top-up rules for a week. A sale of a product that they lack opens `unknown_price`, so run
   * `hookledger billing sync --apply --problem unknown_price` once they have it.
   *
   * If your own data is in another database, give Hookledger a PostgreSQL database of its own, and
   * leave out `tx`. Billing's calls then commit apart from your writes, so derive each `key` from your
   * own row's id, which makes a retry safe. Copy state to your database in `afterCommit` hooks.
   */
  readonly billing?: BillingOptions<P, F> | undefined
  /**
   * Fulfills the orders in your own table, or Checkout sales, from the payments of every source.
   *
   * Payments are processed before a backlog of plain handlers. Beside billing, a payment without a
   * checkout needs its tag for that. If a handler with `oneAtATime` also takes a payment's event type,
   * payments wait for the earlier events of all such handlers.
   */
  readonly orders?: O | undefined
  /** State machines of your own, from `defineWorkflow`. See docs/guides/workflows.md. */
  readonly workflows?: readonly Workflow[] | undefined
  /** Functions that run once for each event, from `handle`. See docs/guides/handlers.md. */
  readonly handlers?: readonly PlainHandler[] | undefined
  /**
   * The table of `createInline`, for an app that moves up from it. Handlers skip the events in it and add
   * their own, so both modes can run at once. `false` says that such a table in this database is another app's.
   *
   * The worker also prunes the table, so its role needs `select`, `insert` and `delete` on it. Your
   * imports from `hookledger/inline` keep working.
   *
   * To go back, deploy `createInline` again. It knows only the events that were handled inline or with
   * this option. Stop the worker once the inbox has no pending or dead event, and the outbox is empty.
   *
   * With `orders.creates`, a sale that an inline handler has seen is held. That is checked only for
   * sales that are paid up to an hour after the first worker's start, `createsFrom` or the last inline
   * event. If the key may not read events, every sale up to the last inline event is held, and a later
   * inline delivery is not stopped.
   *
   * Billing grants credits and access even if an inline handler has served the sale, because it does
   * not read that handler's tables. It withholds only the hooks `paid` and `subscribed`.
   */
  readonly inlineTable?: string | false | undefined
  /**
   * What `joinable` returns for postgres.js or Prisma's default engine. It opens each handler's
   * transaction, and needs `inlineTable`.
   *
   * The client's role needs `select`, `insert` and `delete` on the table of ids, and for
   * `outbox.add` the app's rights on Hookledger's schema. If billing or `orders` takes the same
   * event, the handler commits before that decision and does not see it. It must not update the
   * order's row, which the engine has locked. The commit is flushed, but these clients do not
   * report a canceled wait for a synchronous standby.
   *
   * On Prisma, `db.query` is a raw query without your extensions, so it may need casts such as
   * `$1::uuid`, and cannot return a `void` column. Behind a transaction pooler, postgres.js needs
   * `prepare: false` only for your transactions outside handlers. A client on pg can be passed too,
   * and gives `createInline` its pool.
   *
   * Each stored event then holds two connections at once, the engine's and the client's. If the client gets
   * none within two to four seconds, the engine gives its own back, emits a process warning, and postpones
   * the event without using an attempt. On a host without a worker, a later request or the cron route runs
   * it.
   *
   * Prisma is tested on 5.22 and 6.19 with the WebAssembly engine, and on the native engine of 5.17.
   * Other native builds, Accelerate and adapters other than `PrismaPg` are untested.
   */
  readonly client?: object | undefined
  /**
   * Starts the app's services. Each process awaits it once, outside any transaction, before it runs a handler, a hook
   * or a custom destination. If it fails, events wait without using attempts, and it is called again.
   */
  readonly prepare?: (() => unknown) | undefined
  /**
   * The services that the outbox calls, by the name that `to` refers to. A name can have letters, digits, `-`
   * and `_`.
   */
  readonly destinations?: Readonly<Record<string, Destination>> | undefined
  /**
   * How the quantities of one subject combine, by entitlement: `any`, `max` or `sum`. Default: `sum` for one
   * to which the catalogue gives a quantity, else `any`.
   */
  readonly entitlements?: Readonly<Record<string, Combine>> | undefined
  /**
   * What to notify when a subject's entitlements change. `{ to }` names a destination, which gets one
   * operation for each change. A function is called in the processes that make or announce the changes.
   *
   * The operation's body has these fields:
   *
   * - `type` is `entitlements.changed`, and `subject` says whose. After a merge, `merged_into` names
   *   the subject that remains.
   * - `entitlements` lists what the subject has, each as `{ entitlement, quantity, valid_until }`.
   * - `version` is a whole number in a string. Messages can arrive out of order, so keep the highest.
   * - `because` is `event`, `repair`, `redecide`, `grant`, `adopt`, `shadow`, `merge` or `expiry`.
   *   `order` and `decision` name the cause, or are null.
   * - `ended` is `{ entitlement, at }` for an expiry, which a worker reports once.
   */
  readonly entitlementChanges?: EntitlementChangesOption | undefined
  /** The owners and due dates of findings. */
  readonly findings?: FindingOptions | undefined
  /** Reports findings, dead events and outages to Slack, a webhook or a function. Default: off. */
  readonly notifications?: NotificationOptions | undefined
  /** How the providers' records are compared with the ledger. `false` disables the scheduled runs. */
  readonly reconcile?: Partial<ReconcileSettings> | false | undefined
  /** The rates, timeouts and retries of fetches from providers. */
  readonly gather?: Partial<GatherSettings> | undefined
  /**
   * The kinds of finding that reconciliation repairs by itself, with the choice `provider` and the actor
   * `rule:KIND`. The allowed kinds are `refunded_there`, `dispute_unseen`, `event_missing`, `paid_there` and
   * `order_stuck`. A finding that it cannot repair stays open.
   */
  readonly autoRepair?: readonly string[] | undefined
  /**
   * The workflows in shadow mode. They decide and record beside your old code, but grant and send
   * nothing.
   *
   * Such a workflow gets no receipts of operations. Only one that has never granted anything can enter
   * shadow mode, because its next event would revoke paid access. A catalogue with credits cannot.
   */
  readonly shadow?: readonly string[] | undefined
  /**
   * Returns the entitlements that your old code gives, which `hookledger shadow` compares with those of the
   * workflows in shadow mode.
   *
   * The comparison skips subjects whose orders changed in the last minute. Workers also compare every
   * ten minutes, and `status` shows that result.
   */
  readonly appEntitlements?: AppEntitlements | undefined
  /** Sizes, timeouts, retries and retention. */
  readonly limits?: Partial<Limits> | undefined
  /** How users sign in to the console, and what a second user must approve. */
  readonly console?: ConsoleOptions | undefined
  /**
   * A pino logger, or any object with its methods, which take the fields first. It gets one line for each
   * outcome. Without it, warnings, errors and new problems go to the console.
   */
  readonly log?: LogTarget | undefined
  /**
   * Emits OpenTelemetry spans to the provider that your app has registered. It needs `@opentelemetry/api`.
   * Default: `false`.
   */
  readonly traces?: boolean | undefined
  /** Your reason for running on a server that does not flush its commits. `doctor` shows it. */
  readonly acceptDurability?: string | undefined
  /**
   * Your reason for running a test schema in the database of a live one. Set it only for an app that writes to
   * none of production's tables.
   */
  readonly acceptLiveDatabase?: string | undefined
  /** How a restore or a failover that has lost commits is detected. */
  readonly fence?: FenceOptions | undefined
}

/**
 * What Hookledger keeps outside the database, to detect a restore. See docs/operations/restore.md.
 *
 * Each running process raises a counter in the database, and checks it every five seconds. If commits were
 * lost, an alert fires, `audit` fails, and `hookledger start` restarts its workers. The `version` of
 * entitlement changes jumps ahead of the lost ones, so receivers can keep comparing it.
 */
export interface FenceOptions {
  /**
   * An absolute, writable path on persistent storage that is not restored with the database. The processes of
   * one installation can share it. Without it, a process notices lost commits only if it kept running.
   * Default: `HOOKLEDGER_FENCE_FILE`.
   *
   * Startup fails if the file is not writable, or belongs to another installation.
   */
  readonly file?: string | undefined
}

/** The owners and due dates of findings. */
export interface FindingOptions {
  /** The owner of a finding whose kind is not in `owners`. Default: `operations`. */
  readonly owner?: string | undefined
  /** Owners by kind of finding, such as `{ paid_twice: 'support' }`. */
  readonly owners?: Readonly<Record<string, string>> | undefined
  /** The hours until a finding is due, by its class. Default: `{ lag: 24, contradiction: 72 }`. */
  readonly dueHours?:
    | { readonly lag?: number | undefined; readonly contradiction?: number | undefined }
    | undefined
  /**
   * `{ to, afterHours }` sends an operation to the destination `to` when a finding has been overdue for each
   * of these hours. Without `afterHours`, they are `[0, 24]`.
   *
   * The operation has the key `finding:ID:STEP`, and the fields `finding`, `kind`, `class`, `severity`, `owner`,
   * `order`, `due_at`, `first_seen_at` and `step`.
   */
  readonly escalate?: EscalateOption | undefined
}

/** Who is sent an operation when a finding has been overdue for so many hours; `[0, 24]` without them. */
export interface EscalateOption {
  /** A destination. */
  readonly to: string
  readonly afterHours?: readonly number[] | undefined
}

/** The options with every default filled in. */
export interface ResolvedConfig extends AppConfig, SafetyConfig {
  readonly database: PoolLike | string | undefined
  readonly schemaName: string
  readonly billing: ResolvedBilling | null
  readonly orders: ResolvedOrders | null
  readonly console: ResolvedConsoleOptions
  readonly notifications: ResolvedNotifications
  readonly traces: boolean
}
