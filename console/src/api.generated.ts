/** Made by scripts/make-console-types.ts from the table of routes. */
export const findingLabels = new Map([
  ["not_accepted","payment rejected"],
  ["foreign_account","payment from the wrong account"],
  ["transition_refused","order cannot change as asked"],
  ["over_refunded","refund does not match its payment"],
  ["name_of_other_order","payment claimed by two orders"],
  ["workflow_differs","order id used twice"],
  ["two_claims","payment claimed twice"],
  ["order_differs","order opened with other details"],
  ["contradicted","rejected"],
  ["wait_overdue","waiting too long"],
  ["dead_event","processing failed"],
  ["event_stuck","processing is stuck"],
  ["fetch_overdue","no answer from the provider"],
  ["operation_dead","message or request not sent"],
  ["operation_uncertain","message or request unconfirmed"],
  ["source_silent","no recent webhooks"],
  ["endpoint_unfit","endpoint misconfigured"],
  ["api_version_differs","provider uses another API version"],
  ["environment_differs","live payments reached a test system"],
  ["thin_events","webhooks lack their details"],
  ["key_refused","provider refuses the API key"],
  ["account_unreadable","a merchant’s account cannot be read"],
  ["database_went_back","database lost commits"],
  ["handler_removed","webhooks no longer processed"],
  ["sale_unhandled","payment without its webhook"],
  ["account_changed","a source’s account changed"],
  ["event_missing","a webhook was missed"],
  ["paid_there","payment not recorded"],
  ["paid_here","payment unknown to provider"],
  ["refunded_there","refund not recorded"],
  ["order_stuck","order makes no progress"],
  ["entitlement_without_state","access that its order does not give"],
  ["dispute_unseen","dispute not recorded"],
  ["tampered","changed outside Hookledger"],
  ["beyond_reach","too old to reconcile"],
  ["effect_without_event","history deleted early"],
  ["malformed_record","provider’s record cannot be read"],
  ["mirror_differs","out of sync with provider"],
  ["order_unreadable","order cannot be checked"],
  ["deleted_there","deleted at provider"],
  ["refund_excess","too much refunded"],
  ["row_differs","row and payments disagree"],
  ["access_differs","access and payments disagree"],
  ["approval_uncaptured","approved, but not captured"],
  ["reversal_unreturned","dispute won, money not back"],
  ["credit_unreturned","returned, but partly paid from credit"],
  ["renewal_declined","paid renewal not accepted by the app"],
  ["fulfilled_without_items","delivered before its items were known"],
  ["unknown_proration","plan change gave no credits"],
  ["unknown_trial","free period not recognized"],
  ["unlisted_fee","a fee granted nothing"],
  ["hook_withheld","purchase may be only partly delivered"],
  ["refunded_but_running","refunded, but still subscribed"],
  ["source_removed","subscriptions of a former source"],
  ["action_differs","provider shows another result"],
  ["money_forfeited","money was not charged"],
  ["usage_withheld","usage not billed"],
  ["usage_deducted","usage left out after a restore"],
  ["subject_differs","subscription may have the wrong customer"],
  ["entitlement_missing","buyers lack an entitlement"],
  ["credit_missing","buyers lack a credit"],
  ["credits_unusable","paid credits cannot be spent"],
  ["price_unsellable","a product cannot be bought"],
  ["catalogues_compete","two catalogues are in use"],
  ["access_unpaid","access without payment"],
  ["access_missing","paid, but no access"],
  ["quantity_differs","quantity differs from the bill"],
  ["credits_differ","credits and payments disagree"],
  ["record_differs","sale recorded differently from the provider"],
  ["balance_unbacked","balance without payment"],
  ["paid_time_cut","subscription ends before its paid time"],
  ["money_unchecked","ended subscription not checked"],
  ["delivery_unmatched","delivery by hand without its sale"],
])
export const noteKinds: readonly string[] = ["credit_debt"]
export const conditionKinds: readonly string[] = ["event_stuck","fetch_overdue","operation_dead","operation_uncertain","source_silent","endpoint_unfit","api_version_differs","thin_events","key_refused","account_unreadable","audit_failed","mirror_differs","order_unreadable","source_removed","price_unsellable","catalogues_compete"]
export type Api = { [Name in keyof Requests]: Requests[Name] & Responses[Name] }
interface Requests {
  'GET /acts': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      actor?: string
      act?: string
      target?: string
      buyer_views?: 'true' | 'false'
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /bulk': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      state?: 'planned' | 'waiting_approval' | 'running' | 'done' | 'failed' | 'canceled' | 'rejected'
    }
    body: undefined
  }
  'GET /bulk/{bulk_id}': {
    params: {
      bulk_id: string
    }
    query: Record<string, never>
    body: undefined
  }
  'GET /bulk/{bulk_id}/items': {
    params: {
      bulk_id: string
    }
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      state?: 'pending' | 'done' | 'unchanged' | 'failed'
    }
    body: undefined
  }
  'GET /checkpoints': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /customers': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      subject?: string
      status?: 'unpaid' | 'past_due' | 'paused' | 'active' | 'trialing' | 'pending' | 'ended' | 'expired' | 'canceling'
      plan?: string
    }
    body: undefined
  }
  'GET /customers/counts': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /decisions': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      kind?: string
      order_id?: string
      workflow?: string
    }
    body: undefined
  }
  'GET /deliveries': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      verdict?: 'new' | 'duplicate'
      source?: string
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /destinations': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /effects': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      order_id?: string
      type?: string
      reference?: string
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /entitlements': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      subject?: string
      entitlement?: string
      order_id?: string
      in_force?: 'true' | 'false'
    }
    body: undefined
  }
  'GET /events': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      state?: 'pending' | 'deferred' | 'dead' | 'processed' | 'ignored'
      source?: string
      account?: string
      type?: string
      order_id?: string
      text?: string
      ignored?: 'true' | 'false'
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /events/counts': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /events/{source}/{event_id}': {
    params: {
      source: string
      event_id: string
    }
    query: Record<string, never>
    body: undefined
  }
  'GET /events/{source}/{event_id}/sale': {
    params: {
      source: string
      event_id: string
    }
    query: Record<string, never>
    body: undefined
  }
  'GET /export/acts.csv': {
    params: Record<string, never>
    query: {
      actor?: string
      act?: string
      target?: string
      buyer_views?: 'true' | 'false'
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /export/credits.csv': {
    params: Record<string, never>
    query: {
      from?: string
      to?: string
      customer?: string
    }
    body: undefined
  }
  'GET /export/customers.csv': {
    params: Record<string, never>
    query: {
      subject?: string
      status?: 'unpaid' | 'past_due' | 'paused' | 'active' | 'trialing' | 'pending' | 'ended' | 'expired' | 'canceling'
      plan?: string
    }
    body: undefined
  }
  'GET /export/decisions.csv': {
    params: Record<string, never>
    query: {
      kind?: string
      order_id?: string
      workflow?: string
    }
    body: undefined
  }
  'GET /export/deliveries.csv': {
    params: Record<string, never>
    query: {
      verdict?: 'new' | 'duplicate'
      source?: string
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /export/effects.csv': {
    params: Record<string, never>
    query: {
      order_id?: string
      type?: string
      reference?: string
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /export/entitlements.csv': {
    params: Record<string, never>
    query: {
      subject?: string
      entitlement?: string
      order_id?: string
      in_force?: 'true' | 'false'
      from?: string
      to?: string
      customer?: string
    }
    body: undefined
  }
  'GET /export/events.csv': {
    params: Record<string, never>
    query: {
      state?: 'pending' | 'deferred' | 'dead' | 'processed' | 'ignored'
      source?: string
      account?: string
      type?: string
      order_id?: string
      text?: string
      ignored?: 'true' | 'false'
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /export/findings.csv': {
    params: Record<string, never>
    query: {
      state?: 'unfinished' | 'open' | 'repairing' | 'closed' | 'dismissed'
      class?: 'lag' | 'contradiction'
      kind?: string
      owner?: string
      order_id?: string
      overdue?: 'true' | 'false'
      account?: string
      repeats?: 'true' | 'false'
    }
    body: undefined
  }
  'GET /export/operations.csv': {
    params: Record<string, never>
    query: {
      destination?: string
      state?: 'unfinished' | 'pending' | 'sending' | 'sent' | 'uncertain' | 'dead' | 'canceled' | 'discarded'
      order_id?: string
    }
    body: undefined
  }
  'GET /export/orders.csv': {
    params: Record<string, never>
    query: {
      workflow?: string
      state?: string
      subject?: string
      customer?: string
      account?: string
      text?: string
      all?: 'true' | 'false'
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /export/payments.csv': {
    params: Record<string, never>
    query: {
      order_id?: string
      applied?: 'true' | 'false'
      from?: string
      to?: string
      paid_from?: string
      paid_to?: string
      recorded?: 'true' | 'false'
      customer?: string
    }
    body: undefined
  }
  'GET /export/purchases.csv': {
    params: Record<string, never>
    query: {
      from?: string
      to?: string
      customer?: string
    }
    body: undefined
  }
  'GET /export/refunds.csv': {
    params: Record<string, never>
    query: {
      refunded_from?: string
      refunded_to?: string
      reversed?: 'true' | 'false'
      recorded?: 'true' | 'false'
      from?: string
      to?: string
      customer?: string
    }
    body: undefined
  }
  'GET /export/rejections.csv': {
    params: Record<string, never>
    query: {
      source?: string
      reason?: string
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /export/runs.csv': {
    params: Record<string, never>
    query: {
      source?: string
      state?: string
    }
    body: undefined
  }
  'GET /export/takings.csv': {
    params: Record<string, never>
    query: {
      kind?: 'payment' | 'sale' | 'refund' | 'dispute'
      outcome?:
        | 'reported'
        | 'recorded'
        | 'returned'
        | 'served'
        | 'dismissed'
        | 'waiting'
        | 'other_app'
        | 'declined'
        | 'too_early'
        | 'unclaimed'
        | 'unexplained'
      id?: string
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /export/takings/purchases.csv': {
    params: Record<string, never>
    query: {
      kind?: 'payment' | 'sale' | 'refund' | 'dispute'
      outcome?:
        | 'reported'
        | 'recorded'
        | 'returned'
        | 'served'
        | 'dismissed'
        | 'waiting'
        | 'other_app'
        | 'declined'
        | 'too_early'
        | 'unclaimed'
        | 'unexplained'
      id?: string
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /export/unserved.csv': {
    params: Record<string, never>
    query: {
      cause?: 'held' | 'unknown_price' | 'no_user' | 'failing' | 'stopped'
      error?: string
      subject?: string
      order_id?: string
    }
    body: undefined
  }
  'GET /export/usage.csv': {
    params: Record<string, never>
    query: {
      from?: string
      to?: string
      customer?: string
    }
    body: undefined
  }
  'GET /failures': {
    params: Record<string, never>
    query: {
      since?: string
    }
    body: undefined
  }
  'GET /findings': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      state?: 'unfinished' | 'open' | 'repairing' | 'closed' | 'dismissed'
      class?: 'lag' | 'contradiction'
      kind?: string
      owner?: string
      order_id?: string
      overdue?: 'true' | 'false'
      account?: string
      repeats?: 'true' | 'false'
    }
    body: undefined
  }
  'GET /findings/{finding_id}': {
    params: {
      finding_id: string
    }
    query: Record<string, never>
    body: undefined
  }
  'GET /findings/{finding_id}/plan': {
    params: {
      finding_id: string
    }
    query: {
      choice?: string
      to?: string
    }
    body: undefined
  }
  'GET /openapi.json': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /operations': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      destination?: string
      state?: 'unfinished' | 'pending' | 'sending' | 'sent' | 'uncertain' | 'dead' | 'canceled' | 'discarded'
      order_id?: string
    }
    body: undefined
  }
  'GET /operations/{operation_id}': {
    params: {
      operation_id: string
    }
    query: Record<string, never>
    body: undefined
  }
  'GET /orders': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      workflow?: string
      state?: string
      subject?: string
      customer?: string
      account?: string
      text?: string
      all?: 'true' | 'false'
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /orders/{order_id}': {
    params: {
      order_id: string
    }
    query: Record<string, never>
    body: undefined
  }
  'GET /orders/{order_id}/graph': {
    params: {
      order_id: string
    }
    query: Record<string, never>
    body: undefined
  }
  'GET /orders/{order_id}/purchase': {
    params: {
      order_id: string
    }
    query: {
      required?: 'true' | 'false'
    }
    body: undefined
  }
  'GET /overview': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /overview/series': {
    params: Record<string, never>
    query: {
      /**
       * @default "1h"
       */
      window?: '1h' | '24h' | '7d'
    }
    body: undefined
  }
  'GET /payments': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      order_id?: string
      applied?: 'true' | 'false'
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /prices': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /promises': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /rejections': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      source?: string
      reason?: string
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /runs': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      source?: string
      state?: string
    }
    body: undefined
  }
  'GET /sales': {
    params: Record<string, never>
    query: {
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /sales/figures': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /sales/standing': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /search': {
    params: Record<string, never>
    query: {
      q: string
    }
    body: undefined
  }
  'GET /session': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /sessions': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /subjects/{subject}': {
    params: {
      subject: string
    }
    query: Record<string, never>
    body: undefined
  }
  'GET /subjects/{subject}/summary': {
    params: {
      subject: string
    }
    query: Record<string, never>
    body: undefined
  }
  'GET /takings': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      kind?: 'payment' | 'sale' | 'refund' | 'dispute'
      outcome?:
        | 'reported'
        | 'recorded'
        | 'returned'
        | 'served'
        | 'dismissed'
        | 'waiting'
        | 'other_app'
        | 'declined'
        | 'too_early'
        | 'unclaimed'
        | 'unexplained'
      id?: string
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /takings/delivered': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /takings/purchases': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      kind?: 'payment' | 'sale' | 'refund' | 'dispute'
      outcome?:
        | 'reported'
        | 'recorded'
        | 'returned'
        | 'served'
        | 'dismissed'
        | 'waiting'
        | 'other_app'
        | 'declined'
        | 'too_early'
        | 'unclaimed'
        | 'unexplained'
      id?: string
      from?: string
      to?: string
    }
    body: undefined
  }
  'GET /takings/question': {
    params: Record<string, never>
    query: {
      sale: string
    }
    body: undefined
  }
  'GET /takings/skipped': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /takings/summary': {
    params: Record<string, never>
    query: {
      id?: string
    }
    body: undefined
  }
  'GET /unserved': {
    params: Record<string, never>
    query: {
      cursor?: string
      /**
       * @default 50
       */
      limit?: number
      cause?: 'held' | 'unknown_price' | 'no_user' | 'failing' | 'stopped'
      error?: string
      subject?: string
      order_id?: string
    }
    body: undefined
  }
  'GET /workflows': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'GET /workflows/{name}': {
    params: {
      name: string
    }
    query: Record<string, never>
    body: undefined
  }
  'POST /bulk': {
    params: Record<string, never>
    query: Record<string, never>
    body:
      | {
          bulk_id: string
          reason: string
          act: 'replay'
          filter: {
            /**
             * @minItems 1
             * @maxItems 4
             * @default ["dead"]
             */
            states?: ('dead' | 'ignored' | 'deferred' | 'delayed')[]
            /**
             * @maxItems 50
             * @default []
             */
            types?: string[]
            /**
             * @default null
             */
            source?: string | null
            failed_since?: string
            error?: string
            include_settled?: boolean
            /**
             * @default null
             */
            from?: string | null
            /**
             * @default null
             */
            to?: string | null
          }
          /**
           * @default {}
           */
          details?: {
            [k: string]: never
          }
        }
      | {
          bulk_id: string
          reason: string
          act: 'retry'
          filter: {
            /**
             * @minItems 1
             * @maxItems 2
             * @default ["dead"]
             */
            states?: ('dead' | 'uncertain')[]
            /**
             * @default null
             */
            destination?: string | null
            /**
             * @default null
             */
            order_id?: string | null
            /**
             * @default null
             */
            from?: string | null
            /**
             * @default null
             */
            to?: string | null
          }
          /**
           * @default {}
           */
          details?: {
            [k: string]: never
          }
        }
      | {
          bulk_id: string
          reason: string
          act: 'discard'
          filter: {
            /**
             * @minItems 1
             * @maxItems 2
             * @default ["dead"]
             */
            states?: ('dead' | 'uncertain')[]
            /**
             * @default null
             */
            destination?: string | null
            /**
             * @default null
             */
            order_id?: string | null
            /**
             * @default null
             */
            from?: string | null
            /**
             * @default null
             */
            to?: string | null
          }
          /**
           * @default {}
           */
          details?: {
            [k: string]: never
          }
        }
      | {
          bulk_id: string
          reason: string
          act: 'assign'
          filter: {
            /**
             * @minItems 1
             * @maxItems 3
             * @default ["open"]
             */
            states?: ('open' | 'repairing' | 'dismissed')[]
            /**
             * @default null
             */
            kind?: string | null
            /**
             * @default null
             */
            class?: 'lag' | 'contradiction' | null
            /**
             * @default null
             */
            owner?: string | null
            /**
             * @default null
             */
            order_id?: string | null
            /**
             * @default false
             */
            overdue?: boolean
          }
          details: {
            owner: string
          }
        }
      | {
          bulk_id: string
          reason: string
          act: 'dismiss'
          filter: {
            /**
             * @minItems 1
             * @maxItems 3
             * @default ["open"]
             */
            states?: ('open' | 'repairing' | 'dismissed')[]
            /**
             * @default null
             */
            kind?: string | null
            /**
             * @default null
             */
            class?: 'lag' | 'contradiction' | null
            /**
             * @default null
             */
            owner?: string | null
            /**
             * @default null
             */
            order_id?: string | null
            /**
             * @default false
             */
            overdue?: boolean
          }
          details: {
            until?: string
          }
        }
      | {
          bulk_id: string
          reason: string
          act: 'repair'
          filter: {
            /**
             * @minItems 1
             * @maxItems 3
             * @default ["open"]
             */
            states?: ('open' | 'repairing' | 'dismissed')[]
            /**
             * @default null
             */
            kind?: string | null
            /**
             * @default null
             */
            class?: 'lag' | 'contradiction' | null
            /**
             * @default null
             */
            owner?: string | null
            /**
             * @default null
             */
            order_id?: string | null
            /**
             * @default false
             */
            overdue?: boolean
          }
          details: {
            /**
             * @default null
             */
            choice?: 'provider' | 'restore' | 'accept' | 'delivered' | 'keep' | null
          }
        }
  }
  'POST /bulk/{bulk_id}/approve': {
    params: {
      bulk_id: string
    }
    query: Record<string, never>
    body: {
      reason: string
      confirm: string
    }
  }
  'POST /bulk/{bulk_id}/cancel': {
    params: {
      bulk_id: string
    }
    query: Record<string, never>
    body: {
      reason: string
    }
  }
  'POST /bulk/{bulk_id}/reject': {
    params: {
      bulk_id: string
    }
    query: Record<string, never>
    body: {
      reason: string
    }
  }
  'POST /bulk/{bulk_id}/start': {
    params: {
      bulk_id: string
    }
    query: Record<string, never>
    body: {
      reason: string
      confirm: string
    }
  }
  'POST /credits/grant': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      subject: string
      credit: string
      amount: number
      key: string
      reason: string
      expires_at?: string
      unrelated?: boolean
    }
  }
  'POST /credits/take-back': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      subject: string
      credit: string
      amount: number
      key: string
      reason: string
      unrelated?: boolean
    }
  }
  'POST /credits/take-back/preview': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      subject: string
      credit: string
      amount: number
    }
  }
  'POST /customers/link': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      source: string
      account?: string
      customer: string
      subject: string
      /**
       * @default false
       */
      replace?: boolean
      reason: string
      confirm: string
    }
  }
  'POST /destinations/{destination}/pause': {
    params: {
      destination: string
    }
    query: Record<string, never>
    body: {
      reason: string
    }
  }
  'POST /destinations/{destination}/resume': {
    params: {
      destination: string
    }
    query: Record<string, never>
    body: {
      reason: string
    }
  }
  'POST /events/{source}/{event_id}/delivered': {
    params: {
      source: string
      event_id: string
    }
    query: Record<string, never>
    body: {
      reason: string
    }
  }
  'POST /events/{source}/{event_id}/redecide': {
    params: {
      source: string
      event_id: string
    }
    query: Record<string, never>
    body: {
      plan_id: string
      reason: string
      confirm: string
    }
  }
  'POST /events/{source}/{event_id}/redecide/plan': {
    params: {
      source: string
      event_id: string
    }
    query: Record<string, never>
    body: {
      reason: string
    }
  }
  'POST /events/{source}/{event_id}/replay': {
    params: {
      source: string
      event_id: string
    }
    query: Record<string, never>
    body: {
      reason: string
    }
  }
  'POST /findings/{finding_id}/apply': {
    params: {
      finding_id: string
    }
    query: Record<string, never>
    body: {
      plan_id: string | null
      /**
       * @default null
       */
      choice?: string | null
      reason: string
      confirm: string
    }
  }
  'POST /findings/{finding_id}/assign': {
    params: {
      finding_id: string
    }
    query: Record<string, never>
    body: {
      owner: string
      reason: string
    }
  }
  'POST /findings/{finding_id}/dismiss': {
    params: {
      finding_id: string
    }
    query: Record<string, never>
    body: {
      until?: string
      refunded?: boolean
      confirm?: string
      reason: string
    }
  }
  'POST /grants': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      id: string
      subject: string
      /**
       * @minItems 1
       * @maxItems 50
       */
      entitlements: {
        entitlement: string
        /**
         * @default 1
         */
        quantity?: number
      }[]
      until: string | null
      reason: string
      confirm: string
    }
  }
  'POST /grants/preview': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      subject: string
      /**
       * @maxItems 50
       */
      entitlements: string[]
    }
  }
  'POST /grants/{order_id}/end': {
    params: {
      order_id: string
    }
    query: Record<string, never>
    body: {
      reason: string
      confirm: string
    }
  }
  'POST /operations/{operation_id}/discard': {
    params: {
      operation_id: string
    }
    query: Record<string, never>
    body: {
      reason: string
      confirm: string
    }
  }
  'POST /operations/{operation_id}/resend': {
    params: {
      operation_id: string
    }
    query: Record<string, never>
    body: {
      id?: string
      reason: string
    }
  }
  'POST /operations/{operation_id}/resolve': {
    params: {
      operation_id: string
    }
    query: Record<string, never>
    body: {
      as: 'sent' | 'not_done'
      reason: string
      confirm: string
    }
  }
  'POST /operations/{operation_id}/retry': {
    params: {
      operation_id: string
    }
    query: Record<string, never>
    body: {
      reason: string
    }
  }
  'POST /orders/{order_id}/move': {
    params: {
      order_id: string
    }
    query: Record<string, never>
    body: {
      to: string
      keep_customer?: boolean
      reason: string
    }
  }
  'POST /orders/{order_id}/move/preview': {
    params: {
      order_id: string
    }
    query: Record<string, never>
    body: {
      to: string
      keep_customer?: boolean
    }
  }
  'POST /orders/{order_id}/refund': {
    params: {
      order_id: string
    }
    query: Record<string, never>
    body: {
      key: string
      reason: string
      amount?: number
    }
  }
  'POST /orders/{order_id}/refund-requests': {
    params: {
      order_id: string
    }
    query: Record<string, never>
    body: {
      key: string
      reason: string
      payment: string
      amount: number
      retries?: string
    }
  }
  'POST /orders/{order_id}/refund/preview': {
    params: {
      order_id: string
    }
    query: Record<string, never>
    body: undefined
  }
  'POST /orders/{order_id}/resend': {
    params: {
      order_id: string
    }
    query: Record<string, never>
    body: {
      key: string
      reason: string
      to?: string
    }
  }
  'POST /reveal/event': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      source: string
      event_id: string
      reason: string
    }
  }
  'POST /reveal/evidence': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      evidence_id: string
      reason: string
    }
  }
  'POST /reveal/operation': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      operation_id: string
      reason: string
    }
  }
  'POST /session/end': {
    params: Record<string, never>
    query: Record<string, never>
    body: undefined
  }
  'POST /sessions/{session_id}/end': {
    params: {
      session_id: string
    }
    query: Record<string, never>
    body: {
      [k: string]: never
    }
  }
  'POST /subjects/{subject}/cancel': {
    params: {
      subject: string
    }
    query: Record<string, never>
    body: {
      key: string
      reason: string
      subscription?: string
      /**
       * @default "period_end"
       */
      when?: 'period_end' | 'now'
    }
  }
  'POST /subjects/{subject}/cancel/preview': {
    params: {
      subject: string
    }
    query: Record<string, never>
    body: {
      subscription?: string
      when: 'period_end' | 'now'
    }
  }
  'POST /subjects/{subject}/erase': {
    params: {
      subject: string
    }
    query: Record<string, never>
    body: {
      reason: string
      confirm: string
      /**
       * @maxItems 20
       * @default []
       */
      also?: string[]
      /**
       * @default false
       */
      give_up?: boolean
    }
  }
  'POST /subjects/{subject}/erase/plan': {
    params: {
      subject: string
    }
    query: Record<string, never>
    body: {
      /**
       * @maxItems 20
       * @default []
       */
      also?: string[]
    }
  }
  'POST /subjects/{subject}/merge': {
    params: {
      subject: string
    }
    query: Record<string, never>
    body: {
      into: string
      reason: string
      confirm: string
    }
  }
  'POST /subjects/{subject}/top-up/remove': {
    params: {
      subject: string
    }
    query: Record<string, never>
    body: {
      credit: string
      reason: string
    }
  }
  'POST /takings/confirm': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      /**
       * @minItems 1
       * @maxItems 10
       */
      sales: string[]
      bulk?: boolean
      reason: string
    }
  }
  'POST /takings/delivered': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      undo?: boolean
      unknown?: boolean
      rest?: boolean
      given?: {
        [k: string]: number
      }
      myself?: boolean
      handler?: boolean
      /**
       * @minItems 1
       * @maxItems 100
       */
      sales: string[]
      reason: string
    }
  }
  'POST /takings/mark': {
    params: Record<string, never>
    query: Record<string, never>
    body: {
      group: string
      as: 'other_app' | 'handler' | 'unanswered'
      reason: string
    }
  }
}

interface Responses {
  'GET /acts': {
    answer: {
      items: {
        act_id: string
        act: string
        target: string
        reason: string
        actor: string
        database_role: string
        acted_at: string
      }[]
      next: string | null
    }
  }
  'GET /bulk': {
    answer: {
      items: {
        bulk_id: string
        act: 'replay' | 'retry' | 'discard' | 'assign' | 'dismiss' | 'repair'
        filter: {
          [k: string]: unknown
        }
        details: {
          [k: string]: unknown
        }
        count: number
        state: 'planned' | 'waiting_approval' | 'running' | 'done' | 'failed' | 'canceled' | 'rejected'
        reason: string
        actor: string
        needs_approval: boolean
        planned_at: string
        started_at: string | null
        approved_by: string | null
        approved_at: string | null
        ended_by: string | null
        finished_at: string | null
        done: number
        unchanged: number
        failed: number
        pending: number
        confirm: string
      }[]
      next: string | null
    }
  }
  'GET /bulk/{bulk_id}': {
    answer: {
      bulk_id: string
      act: 'replay' | 'retry' | 'discard' | 'assign' | 'dismiss' | 'repair'
      filter: {
        [k: string]: unknown
      }
      details: {
        [k: string]: unknown
      }
      count: number
      state: 'planned' | 'waiting_approval' | 'running' | 'done' | 'failed' | 'canceled' | 'rejected'
      reason: string
      actor: string
      needs_approval: boolean
      planned_at: string
      started_at: string | null
      approved_by: string | null
      approved_at: string | null
      ended_by: string | null
      finished_at: string | null
      done: number
      unchanged: number
      failed: number
      pending: number
      confirm: string
      sample: {
        number: number
        target: string
        reference: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        title: string
        was: string
        state: 'pending' | 'done' | 'unchanged' | 'failed'
        code: string | null
        message: string | null
        result: string | null
        error: string | null
        answered_at: string | null
      }[]
      results: {
        processed: number
        rejected: number
        failed: number
        deferred: number
        ignored: number
        pending: number
      } | null
    }
  }
  'GET /bulk/{bulk_id}/items': {
    answer: {
      items: {
        number: number
        target: string
        reference: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        title: string
        was: string
        state: 'pending' | 'done' | 'unchanged' | 'failed'
        code: string | null
        message: string | null
        result: string | null
        error: string | null
        answered_at: string | null
        problem: string | null
      }[]
      next: string | null
    }
  }
  'GET /checkpoints': {
    answer: {
      items: {
        source: string
        kind: string
        through: string
        age_ms: number
        moved_at: string
        in_work: boolean
        deep_at: string | null
      }[]
    }
  }
  'GET /customers': {
    answer: {
      items: {
        subject: string
        address: string | null
        plan: string | null
        is_free: boolean
        entitlements: string[]
        balances: {
          credit: string
          balance: string
        }[]
        status: 'unpaid' | 'past_due' | 'paused' | 'active' | 'trialing' | 'pending' | 'ended' | 'expired' | null
        is_canceling: boolean
      }[]
      next: string | null
    }
  }
  'GET /customers/counts': {
    answer: {
      groups: {
        status: 'unpaid' | 'past_due' | 'paused' | 'active' | 'trialing' | 'pending' | 'ended' | 'expired'
        is_canceling: boolean
        plans: string[]
        customers: number
      }[]
    }
  }
  'GET /decisions': {
    answer: {
      items: {
        decision_id: string
        kind: string
        final: boolean
        order_id: string | null
        workflow: string | null
        from_state: string | null
        to_state: string | null
        reason: string
        actor: string
        source: string | null
        event_id: string | null
        event_type: string | null
        decided_at: string
      }[]
      next: string | null
    }
  }
  'GET /deliveries': {
    answer: {
      items: {
        delivery_id: string
        source: string
        event_id: string
        event_type: string | null
        verdict: 'new' | 'duplicate'
        body_sha256: string
        received_at: string
      }[]
      next: string | null
    }
  }
  'GET /destinations': {
    answer: {
      items: {
        destination: string
        promise: string | null
        pending: number
        due: number
        oldest_due_age_ms: number | null
        sending: number
        uncertain: number
        dead: number
        asking: number
        failures: number
        closed_until: string | null
        paused_at?: string
      }[]
    }
  }
  'GET /effects': {
    answer: {
      items: {
        order_id: string
        effect_type: string
        effect_reference: string
        amount: string | null
        currency: string | null
        payment_id: string | null
        data: unknown
        decision_id: string
        absorbed: string
        recorded_at: string
      }[]
      next: string | null
    }
  }
  'GET /entitlements': {
    answer: {
      items: {
        subject: string
        entitlement: string
        order_id: string
        quantity: string | null
        valid_until: string | null
        in_force: boolean
        granted_by: string | null
        changed_by: string
      }[]
      next: string | null
    }
  }
  'GET /events': {
    answer: {
      items: {
        event_key: string
        source: string
        event_id: string
        event_type: string
        via: string
        state: string
        attempts: number
        deliveries: number
        order_id: string | null
        last_error: string | null
        waits_for: string | null
        received_at: string
        deadline_at: string | null
        next_attempt_at: string | null
        passed_to_orders: boolean
      }[]
      next: string | null
    }
  }
  'GET /events/counts': {
    answer: {
      counts: {
        state: 'pending' | 'deferred' | 'dead' | 'processed' | 'ignored'
        events: number
      }[]
      estimated: boolean
    }
  }
  'GET /events/{source}/{event_id}': {
    answer: {
      decisions: {
        decision_id: string
        event_key: string | null
        order_id: string | null
        kind: string
        final: boolean
        from_state: string | null
        to_state: string | null
        reason: string
        evidence: unknown
        workflow_version: string | null
        actor: string
        attempts: number
        decided_at: string
      }[]
      effects: {
        effect_type: string
        effect_reference: string
        amount: string | null
        currency: string | null
        payment_id: string | null
        data: unknown
        decision_id: string
        recorded_at: string
      }[]
      findings: {
        finding_id: string
        class: string
        kind: string
        severity: string
        state: string
        owner: string
        order_id: string | null
        event_key: string | null
        event_id: string | null
        event_type: string | null
        evidence: unknown
        record: {
          kind: string
          id: string
          account: string
        } | null
        due_at: string
        overdue: boolean
        first_seen_at: string
        last_seen_at: string
        closed_at: string | null
        closed_because: string | null
        dismissed_until: string | null
        times_seen: number
        account: string | null
        title: string
        advice: string
      }[]
      looks: {
        source: string
        kind: string
        object_id: string
        sent: string
        answered: string
        applied: string
        decision_id: string | null
        answered_at: string | null
        waiting: number
        asked_at: string | null
        next_request_at: string | null
        attempts: number
        last_error: string | null
      }[]
      answers: {
        evidence_id: string
        source: string
        kind: string
        object_id: string
        number: string
        is_found: boolean
        is_late: boolean
        requested_at: string
        fetched_at: string
        body_sha256: string
        body_bytes: number
      }[]
      event: {
        event_key: string
        source: string
        event_id: string
        event_type: string
        via: string
        state: string
        attempts: number
        last_error: string | null
        received_at: string
        occurred_at: string | null
        deliveries: number
        last_delivered_at: string | null
        bodies: number
        waits_for: string | null
        deadline_at: string | null
        next_attempt_at: string | null
      }
      head: {
        order_id: string | null
        api_version: string | null
        body_sha256: string
        body_bytes: number
        has_body: boolean
        rearmed_by: string | null
        rearmed_at: string | null
        in_work: boolean
      }
      verdict: string
      redecided: {
        kind: string
        reason: string
      } | null
      retrying: {
        title: string
        advice: string
        order_id: string | null
      } | null
      handler_fails: boolean
      hook_fails: boolean
      deliveries: {
        delivery_id: string
        received_at: string
        body_sha256: string
        same_body: boolean
      }[]
      waits: {
        kind: string
        name: string
        source: string | null
        about: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
      }[]
      operations: {
        operation_id: string
        sequence: string
        destination: string
        name: string
        order_id: string | null
        effect_type: string | null
        effect_reference: string | null
        decision_id: string | null
        state: string
        promise: string
        key: string
        key_generation: number
        attempts: number
        created_at: string
        next_attempt_at: string | null
        first_attempt_at: string | null
        key_until: string | null
        uncertain_since: string | null
        leased_until: string | null
        leased_by: string | null
        last_error: string | null
        receipt: unknown
        while_states: string[] | null
        request_sha256: string
        request_bytes: number
        has_request: boolean
        finished_at: string | null
        blocked_by: {
          operation_id: string
          name: string
          destination: string
          effect_reference: string | null
          state: string
          asks: boolean
        } | null
        error_code: string | null
        queued_by: {
          source: string
          event_id: string
          event_type: string
        } | null
        tries: {
          number: number
          kind: string
          key_generation: number
          dispatcher: string
          started_at: string
          outcome: string | null
          status: number | null
          error: string | null
          late: boolean
          answered_at: string | null
        }[]
        next: {
          at: string | null
          text: string
          asks: boolean
        }
        promise_text: string
      }[]
      caused_by: {
        kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
        id: string
      } | null
      timeline: {
        at: string
        what:
          | 'arrived'
          | 'redelivered'
          | 'decided'
          | 'recorded'
          | 'called'
          | 'looked'
          | 'found'
          | 'repaired'
          | 'verified'
          | 'closed'
          | 'acted'
        tone?: 'bad' | 'warn'
        text: string
        plain_text?: string
        brief_text?: string
        details: string[]
        event_id: string | null
        decision_id: string | null
        links: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        }[]
        figures: {
          name: string
          amount: string
          currency: string
        }[]
      }[]
    }
  }
  'GET /events/{source}/{event_id}/sale': {
    answer: {
      sale: string | null
    }
  }
  'GET /export/acts.csv': {
    answer: string
  }
  'GET /export/credits.csv': {
    answer: string
  }
  'GET /export/customers.csv': {
    answer: string
  }
  'GET /export/decisions.csv': {
    answer: string
  }
  'GET /export/deliveries.csv': {
    answer: string
  }
  'GET /export/effects.csv': {
    answer: string
  }
  'GET /export/entitlements.csv': {
    answer: string
  }
  'GET /export/events.csv': {
    answer: string
  }
  'GET /export/findings.csv': {
    answer: string
  }
  'GET /export/operations.csv': {
    answer: string
  }
  'GET /export/orders.csv': {
    answer: string
  }
  'GET /export/payments.csv': {
    answer: string
  }
  'GET /export/purchases.csv': {
    answer: string
  }
  'GET /export/refunds.csv': {
    answer: string
  }
  'GET /export/rejections.csv': {
    answer: string
  }
  'GET /export/runs.csv': {
    answer: string
  }
  'GET /export/takings.csv': {
    answer: string
  }
  'GET /export/takings/purchases.csv': {
    answer: string
  }
  'GET /export/unserved.csv': {
    answer: string
  }
  'GET /export/usage.csv': {
    answer: string
  }
  'GET /failures': {
    answer: {
      items: {
        error: string
        example: string
        dead: number
        retrying: number
        settled: number
        types: string[]
        first_received_at: string
      }[]
      total: number
      settled: number
    }
  }
  'GET /findings': {
    answer: {
      items: {
        finding_id: string
        class: string
        kind: string
        severity: string
        state: string
        owner: string
        order_id: string | null
        event_key: string | null
        event_id: string | null
        event_type: string | null
        evidence: unknown
        record: {
          kind: string
          id: string
          account: string
        } | null
        due_at: string
        overdue: boolean
        first_seen_at: string
        last_seen_at: string
        closed_at: string | null
        closed_because: string | null
        dismissed_until: string | null
        times_seen: number
        account: string | null
        title: string
        advice: string
        payment: string | null
      }[]
      next: string | null
    }
  }
  'GET /findings/{finding_id}': {
    answer: {
      finding: {
        finding_id: string
        class: string
        kind: string
        severity: string
        state: string
        owner: string
        order_id: string | null
        event_key: string | null
        event_id: string | null
        event_type: string | null
        evidence: unknown
        record: {
          kind: string
          id: string
          account: string
        } | null
        due_at: string
        overdue: boolean
        first_seen_at: string
        last_seen_at: string
        closed_at: string | null
        closed_because: string | null
        dismissed_until: string | null
        times_seen: number
        account: string | null
        title: string
        advice: string
      }
      summary: {
        happened: string
        concerns: string | null
        action: string
      }
      event: {
        kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
        id: string
      } | null
      repairs: {
        repair_id: string
        finding_id: string
        finding_kind: string
        order_id: string | null
        plan: unknown
        reason: string
        actor: string
        database_role: string
        previous_state: unknown
        new_state: unknown
        decision_id: string | null
        applied_at: string
        verified_at: string | null
      }[]
      acts: {
        act: string
        target: string
        reason: string
        actor: string
        acted_at: string
      }[]
      allowed: ('repair' | 'assign' | 'dismiss')[]
      timeline: {
        at: string
        what:
          | 'arrived'
          | 'redelivered'
          | 'decided'
          | 'recorded'
          | 'called'
          | 'looked'
          | 'found'
          | 'repaired'
          | 'verified'
          | 'closed'
          | 'acted'
        tone?: 'bad' | 'warn'
        text: string
        plain_text?: string
        brief_text?: string
        details: string[]
        event_id: string | null
        decision_id: string | null
        links: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        }[]
        figures: {
          name: string
          amount: string
          currency: string
        }[]
      }[]
      releases: {
        order_id: string
        finding_id: string
        kept: string
      }[]
      unserved: string[]
      needs_date: string | null
      handler_fails: boolean
      hook_fails: boolean
    }
  }
  'GET /findings/{finding_id}/plan': {
    answer: {
      finding_id: string
      outcome: 'plan' | 'agreed' | 'choose'
      plan: {
        plan_id: string
        finding_id: string
        kind: string
        choice: string
        order: {
          order_id: string
          workflow: string
          from: string | null
          to: string
          decided: string | null
          version: string
          subject: {
            from: string | null
            to: string | null
          } | null
          expected: {
            from: {
              amount: string
              currency: string
            } | null
            to: {
              amount: string
              currency: string
            } | null
          } | null
        } | null
        payments: {
          amount: string
          currency: string
          payment_id: string
          known: boolean
        }[]
        voided: string[]
        effects: {
          effect_type: string
          effect_reference: string
          amount: string | null
          currency: string | null
          payment_id: string | null
          data: unknown
        }[]
        entitle:
          | {
              subject: string
              entitlement: string
              quantity: number
              valid_until: string | null
              active: boolean
            }[]
          | null
        granted: string[]
        revoked: string[]
        operations: {
          operation_id: string
          destination: string
          name: string
          effect_type: string | null
          effect_reference: string | null
        }[]
        refund: {
          amount: string
          currency: string
          payment: string
          account: string
        } | null
        records: {
          kind: string
          id: string
          account: string
          says: string
        }[]
        summary: string[]
      } | null
      why: string | null
      choices: {
        choice: string
        does: string
      }[]
      confirm: string
    }
  }
  'GET /openapi.json': {
    answer: {
      openapi: string
      [k: string]: unknown
    }
  }
  'GET /operations': {
    answer: {
      items: {
        operation_id: string
        sequence: string
        destination: string
        name: string
        order_id: string | null
        effect_type: string | null
        effect_reference: string | null
        decision_id: string | null
        state: string
        promise: string
        key: string
        key_generation: number
        attempts: number
        created_at: string
        next_attempt_at: string | null
        first_attempt_at: string | null
        key_until: string | null
        uncertain_since: string | null
        leased_until: string | null
        leased_by: string | null
        last_error: string | null
        receipt: unknown
        while_states: string[] | null
        request_sha256: string
        request_bytes: number
        has_request: boolean
        finished_at: string | null
        blocked_by: {
          operation_id: string
          name: string
          destination: string
          effect_reference: string | null
          state: string
          asks: boolean
        } | null
        error_code: string | null
      }[]
      next: string | null
    }
  }
  'GET /operations/{operation_id}': {
    answer: {
      operation: {
        operation_id: string
        sequence: string
        destination: string
        name: string
        order_id: string | null
        effect_type: string | null
        effect_reference: string | null
        decision_id: string | null
        state: string
        promise: string
        key: string
        key_generation: number
        attempts: number
        created_at: string
        next_attempt_at: string | null
        first_attempt_at: string | null
        key_until: string | null
        uncertain_since: string | null
        leased_until: string | null
        leased_by: string | null
        last_error: string | null
        receipt: unknown
        while_states: string[] | null
        request_sha256: string
        request_bytes: number
        has_request: boolean
        finished_at: string | null
        blocked_by: {
          operation_id: string
          name: string
          destination: string
          effect_reference: string | null
          state: string
          asks: boolean
        } | null
        error_code: string | null
        queued_by: {
          source: string
          event_id: string
          event_type: string
        } | null
        tries: {
          number: number
          kind: string
          key_generation: number
          dispatcher: string
          started_at: string
          outcome: string | null
          status: number | null
          error: string | null
          late: boolean
          answered_at: string | null
        }[]
        next: {
          at: string | null
          text: string
          asks: boolean
        }
        promise_text: string
      }
      can_resend: boolean
      caused: {
        event_id: string
        event_type: string
        decision_id: string
        kind: string
      }[]
      findings: {
        finding_id: string
        class: string
        kind: string
        severity: string
        state: string
        owner: string
        order_id: string | null
        event_key: string | null
        event_id: string | null
        event_type: string | null
        evidence: unknown
        record: {
          kind: string
          id: string
          account: string
        } | null
        due_at: string
        overdue: boolean
        first_seen_at: string
        last_seen_at: string
        closed_at: string | null
        closed_because: string | null
        dismissed_until: string | null
        times_seen: number
        account: string | null
        title: string
        advice: string
      }[]
      timeline: {
        at: string
        what:
          | 'arrived'
          | 'redelivered'
          | 'decided'
          | 'recorded'
          | 'called'
          | 'looked'
          | 'found'
          | 'repaired'
          | 'verified'
          | 'closed'
          | 'acted'
        tone?: 'bad' | 'warn'
        text: string
        plain_text?: string
        brief_text?: string
        details: string[]
        event_id: string | null
        decision_id: string | null
        links: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        }[]
        figures: {
          name: string
          amount: string
          currency: string
        }[]
      }[]
    }
  }
  'GET /orders': {
    answer: {
      items: {
        order_id: string
        workflow: string
        state: string
        entitles: boolean
        subject: string | null
        expected_amount: string | null
        currency: string | null
        opened_at: string
        updated_at: string
        customer: string | null
        product: string | null
        amount: string | null
        amount_currency: string | null
        account: string | null
        address: string | null
      }[]
      next: string | null
    }
  }
  'GET /orders/{order_id}': {
    answer: {
      order: {
        order_id: string
        workflow: string
        state: string
        entitles: boolean
        subject: string | null
        expected_amount: string | null
        currency: string | null
        provider_account: string | null
        version: number
        opened_at: string
        updated_at: string
        names: {
          kind: string
          name: string
        }[]
      } | null
      events: {
        event_key: string
        source: string
        event_id: string
        event_type: string
        via: string
        state: string
        attempts: number
        last_error: string | null
        received_at: string
        occurred_at: string | null
        deliveries: number
        last_delivered_at: string | null
        bodies: number
        waits_for: string | null
        deadline_at: string | null
        next_attempt_at: string | null
      }[]
      decisions: {
        decision_id: string
        event_key: string | null
        order_id: string | null
        kind: string
        final: boolean
        from_state: string | null
        to_state: string | null
        reason: string
        evidence: unknown
        workflow_version: string | null
        actor: string
        attempts: number
        decided_at: string
      }[]
      payments: {
        payment_id: string
        amount: string | null
        currency: string
        applied: boolean
        decision_id: string
        recorded_at: string
        paid_at: string
      }[]
      effects: {
        effect_type: string
        effect_reference: string
        amount: string | null
        currency: string | null
        payment_id: string | null
        data: unknown
        decision_id: string
        recorded_at: string
      }[]
      entitlements: {
        subject: string
        entitlement: string
        quantity: string | null
        valid_until: string | null
        active: boolean
        stated: boolean
        granted_by: string | null
        changed_by: string
      }[]
      operations: {
        operation_id: string
        sequence: string
        destination: string
        name: string
        order_id: string | null
        effect_type: string | null
        effect_reference: string | null
        decision_id: string | null
        state: string
        promise: string
        key: string
        key_generation: number
        attempts: number
        created_at: string
        next_attempt_at: string | null
        first_attempt_at: string | null
        key_until: string | null
        uncertain_since: string | null
        leased_until: string | null
        leased_by: string | null
        last_error: string | null
        receipt: unknown
        while_states: string[] | null
        request_sha256: string
        request_bytes: number
        has_request: boolean
        finished_at: string | null
        blocked_by: {
          operation_id: string
          name: string
          destination: string
          effect_reference: string | null
          state: string
          asks: boolean
        } | null
        error_code: string | null
        queued_by: {
          source: string
          event_id: string
          event_type: string
        } | null
        tries: {
          number: number
          kind: string
          key_generation: number
          dispatcher: string
          started_at: string
          outcome: string | null
          status: number | null
          error: string | null
          late: boolean
          answered_at: string | null
        }[]
        next: {
          at: string | null
          text: string
          asks: boolean
        }
        promise_text: string
      }[]
      findings: {
        finding_id: string
        class: string
        kind: string
        severity: string
        state: string
        owner: string
        order_id: string | null
        event_key: string | null
        event_id: string | null
        event_type: string | null
        evidence: unknown
        record: {
          kind: string
          id: string
          account: string
        } | null
        due_at: string
        overdue: boolean
        first_seen_at: string
        last_seen_at: string
        closed_at: string | null
        closed_because: string | null
        dismissed_until: string | null
        times_seen: number
        account: string | null
        title: string
        advice: string
      }[]
      acts: {
        act: string
        target: string
        reason: string
        actor: string
        acted_at: string
        request?: unknown
      }[]
      looks: {
        source: string
        kind: string
        object_id: string
        sent: string
        answered: string
        applied: string
        decision_id: string | null
        answered_at: string | null
        waiting: number
        asked_at: string | null
        next_request_at: string | null
        attempts: number
        last_error: string | null
      }[]
      answers: {
        evidence_id: string
        source: string
        kind: string
        object_id: string
        number: string
        is_found: boolean
        is_late: boolean
        requested_at: string
        fetched_at: string
        body_sha256: string
        body_bytes: number
      }[]
      repairs: {
        repair_id: string
        finding_id: string
        finding_kind: string
        order_id: string | null
        plan: unknown
        reason: string
        actor: string
        database_role: string
        previous_state: unknown
        new_state: unknown
        decision_id: string | null
        applied_at: string
        verified_at: string | null
      }[]
      runs: {
        run_id: string
        source: string
        how: string
        actor: string
        state: string
        coverage: unknown
        calls: number
        injected: number
        opened: number
        closed: number
        repaired: number
        error: string | null
        started_at: string
        seen_at: string
        finished_at: string | null
      }[]
      omitted_decisions: number
      order_id: string
      summary: {
        email?: string | null
        name?: string | null
        country?: string | null
        invoice_number?: string | null
        tax?: string | null
        discount?: string | null
        coupon?: string | null
        items: {
          description: string
          quantity: number
          total?: string
        }[]
        customer: string | null
        refunded: {
          amount: string
          currency: string
        }[]
        credits: string[]
        subscription: string | null
        imported: boolean
        can_refund: boolean
      }
      app_order?: {
        fulfilled: boolean
        kept: string | null
        authorized?: string
        row: {
          state: string | null
          total: string
          installments: boolean
          number?: string
          description?: string
          link?: string
          due?: string
          account?: string
        } | null
        row_error: string | null
        problems: string[]
        sale?: {
          email: string | null
          name: string | null
          country: string | null
          invoice_number: string | null
          tax: string | null
          discount: string | null
          coupon: string | null
          items: {
            description: string
            quantity: number
            total: string
          }[]
        }
        can_resend?: boolean
        dispute_due_at?: string
        from_sale?: boolean
        requests: {
          key: string
          kind: 'refund' | 'capture' | 'cancel'
          origin: 'app' | 'hook' | 'operator' | 'repair' | 'auto'
          status: 'pending' | 'done' | 'failed'
          reason: string | null
          targets: string[]
        }[]
        refundable: {
          payment: string
          amount: string
          currency: string
        }[]
      }
      unserved?: {
        id: string
        order_id: string | null
        sale: string | null
        subject: string | null
        buyer: string | null
        address: string | null
        product: string | null
        line: string | null
        amount: string | null
        currency: string | null
        since: string
        cause: 'held' | 'unknown_price' | 'no_user' | 'failing' | 'stopped'
        why: string
        error: string | null
        remind_at: string | null
        problems: string[]
        finding_id: string | null
        event: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        customer_id: string | null
        actions: ('delivered' | 'work_done' | 'refunded' | 'remind' | 'repair' | 'replay' | 'link')[]
      }
      delivered_by_hand?: {
        sale: string
        choice: 'rest' | 'myself' | 'refunded'
        actor: string | null
        at: string
        text: string
      }
      why: {
        state: string
        since: string | null
        text: string
        decision_id: string | null
        event: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
      } | null
      refused: {
        at: string
        decision_id: string
        event: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        event_type: string | null
        verdict: 'refused' | 'waits'
        from_state: string | null
        to_state: string | null
        reason: string
        finding_ids: string[]
      }[]
      open: {
        about: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        text: string
        at: string | null
        asks: boolean
      }[]
      timeline: {
        at: string
        what:
          | 'arrived'
          | 'redelivered'
          | 'decided'
          | 'recorded'
          | 'called'
          | 'looked'
          | 'found'
          | 'repaired'
          | 'verified'
          | 'closed'
          | 'acted'
        tone?: 'bad' | 'warn'
        text: string
        plain_text?: string
        brief_text?: string
        details: string[]
        event_id: string | null
        decision_id: string | null
        links: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        }[]
        figures: {
          name: string
          amount: string
          currency: string
        }[]
      }[]
    }
  }
  'GET /orders/{order_id}/graph': {
    answer: {
      workflow: string
      is_configured: boolean
      initial: string | null
      current: string
      states: {
        state: string
        entitles: boolean
        is_initial: boolean
        is_current: boolean
        is_declared: boolean
        visits: number
        stays: number
      }[]
      transitions: {
        from: string
        to: string
        is_declared: boolean
        taken: number
        last_at: string | null
        refused: number
      }[]
      path: {
        at: string
        from: string | null
        to: string
        decision_id: string
        kind: string
        event: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
      }[]
      omitted_steps: number
    }
  }
  'GET /orders/{order_id}/purchase': {
    answer: {
      buyer: string | null
      address: string | null
      product: string | null
      line: string | null
    }
  }
  'GET /overview': {
    answer: {
      checkpoints: {
        source: string
        kind: string
        through: string
        age_ms: number
        moved_at: string
        in_work: boolean
        deep_at: string | null
      }[]
      runs: {
        run_id: string
        source: string
        how: string
        actor: string
        state: string
        coverage: unknown
        calls: number
        injected: number
        opened: number
        closed: number
        repaired: number
        error: string | null
        started_at: string
        seen_at: string
        finished_at: string | null
      }[]
      repairs: {
        applied: number
        unverified: number
        oldest_unverified_age_ms: number | null
      }
      at: string
      unserved: {
        count: number
        sale_count: number
        causes: {
          cause: 'held' | 'unknown_price' | 'no_user' | 'failing' | 'stopped'
          count: number
        }[]
        orders: number
        events: number
        items: {
          about: {
            kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
            id: string
          }
          order_id: string | null
          subject: string | null
          cause: 'held' | 'unknown_price' | 'no_user' | 'failing' | 'stopped' | null
          why: string
          since: string
        }[]
      }
      stages: {
        stage: 'inbox' | 'waiting' | 'gathering' | 'outbox' | 'findings' | 'reconciliation'
        unfinished: number
        cases?: number
        oldest_age_ms: number | null
        dead: number
        overdue: number
        uncertain: number
      }[]
      findings: {
        open: number
        overdue: number
        lag: number
        contradiction: number
        by_kind: {
          class: string
          kind: string
          open: number
          overdue: number
        }[]
      }
      destinations: {
        destination: string
        promise: string | null
        pending: number
        due: number
        oldest_due_age_ms: number | null
        sending: number
        uncertain: number
        dead: number
        asking: number
        failures: number
        closed_until: string | null
        paused_at?: string
      }[]
      gathering: {
        requests: number
        failing: number
        oldest_age_ms: number | null
        last_error: string | null
        paused: {
          budget: string
          until: string
          failures: number
        }[]
      } | null
      processes: {
        process_id: string
        host: string
        pid: number
        roles: string[]
        version: string
        started_at: string
        seen_at: string
        alive: boolean
      }[]
      schema: {
        name: string
        environment: string
        migration: number
        newest: number
        drift: 'none' | 'older' | 'newer'
        partitions_until: string | null
      }
      decided_last_minute: number
      asking: number
      served: 'yes' | 'no'
      summary: {
        text: string
        headline: string
        tone: 'good' | 'calm' | 'warn' | 'bad'
      }
      causes: {
        code: string
        text: string
        kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow' | null
        id: string | null
        name: string
        title: string
        reason: string
        action: string
        severity: 'bad' | 'warn'
        count: number
        cases?: number
        money: {
          amount: string
          currency: string
        }[]
        since: string | null
        order_id: string | null
        link: string | null
      }[]
      host: {
        kind: 'worker' | 'cron' | null
        seen_at: string | null
      }
      takings: {
        headline: string
        all_served: boolean
        doubtful: boolean
        notes: string[]
        read_through: string | null
      } | null
      todo: {
        code: string
        text: string
        kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow' | null
        id: string | null
      }[]
      last_minute: {
        received: number
        decided: number
        ignored: number
        duplicates: number
        failed: number
        sent: number
        rejected: number
      }
      last_day: {
        received: number
        decided: number
        ignored: number
        duplicates: number
        failed: number
        sent: number
        rejected: number
      }
      rejections: {
        source: string
        reason: string
        times: number
        last_at: string
      }[]
      prevented: {
        since: string
        duplicates: number
        recovered: number
      }
      shadow: {
        workflows: {
          workflow: string
          since: string
        }[]
        last: {
          compared_at: string
          subjects: number
          differences: number
          too_young: number
        } | null
      } | null
    }
  }
  'GET /overview/series': {
    answer: {
      window: '1h' | '24h' | '7d'
      buckets: {
        at: string
        received: number
        decided: number
        ignored: number
        duplicates: number
        failed: number
        sent: number
        rejected: number
      }[]
    }
  }
  'GET /payments': {
    answer: {
      items: {
        source: string
        payment_id: string
        order_id: string
        amount: string | null
        currency: string
        applied: boolean
        decision_id: string
        recorded_at: string
      }[]
      next: string | null
    }
  }
  'GET /prices': {
    answer: {
      prices: {
        price: string
        amount: string | null
        currency: string
      }[]
      error: string | null
    }
  }
  'GET /promises': {
    answer: {
      asked_at: string
      holds: boolean
      promises: {
        promise: string
        name: string
        holds: boolean
        checks: {
          promise: 'P1' | 'P2' | 'P3' | 'P4' | 'P5' | 'P6' | 'P7' | 'P8'
          check: string
          holds: boolean
          says: string
          violations: number
          known: number
          examples: {
            key: string
            detail: string
          }[]
          skipped: string | null
          duration_ms: number
        }[]
      }[]
    }
  }
  'GET /rejections': {
    answer: {
      items: {
        rejection_id: string
        source: string
        reason: string
        means: string
        next: string
        times: number
        first_at: string
        last_at: string
      }[]
      next: string | null
    }
  }
  'GET /runs': {
    answer: {
      items: {
        run_id: string
        source: string
        how: string
        actor: string
        state: string
        coverage: unknown
        calls: number
        injected: number
        opened: number
        closed: number
        repaired: number
        error: string | null
        started_at: string
        seen_at: string
        finished_at: string | null
      }[]
      next: string | null
    }
  }
  'GET /sales': {
    answer: {
      from: string
      to: string
      days: {
        day: string
        product: string | null
        currency: string
        payments: number
        sales: string
        refunds: string
      }[]
    }
  }
  'GET /sales/figures': {
    answer: {
      today: string
      days: {
        day: string
        currency: string
        payments: number
        served: number
        sales: string
      }[]
      first_day: {
        currency: string
        payments: number
        served: number
        sales: string
        part: number
        first_at: string
      }[]
    }
  }
  'GET /sales/standing': {
    answer: {
      plans: {
        plan: string | null
        subscribers: number
        trialing: number
        not_paying: number
      }[]
      credits: {
        credit: string
        outstanding: string
      }[]
    }
  }
  'GET /search': {
    answer: {
      items: {
        kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'customer' | 'payment'
        id: string
        title: string
        where: string
        state?: string
        payment?: string | null
      }[]
      indexing?: boolean
    }
  }
  'GET /session': {
    answer: {
      actor: string | null
      roles: ('viewer' | 'operator' | 'approver' | 'privacy' | 'admin')[]
      permissions: string[]
      csrf: string | null
      door: 'oidc' | 'app' | 'loopback'
      sign_in_path: string | null
      environment: 'live' | 'test'
      schema: string
      unused_pages: (
        'orders' | 'customers' | 'outbox' | 'reconciliation' | 'grant' | 'sales' | 'workflows' | 'payments'
      )[]
      is_shop: boolean
      is_demo: boolean
      approval: {
        bulk_from: number | null
      }
    }
  }
  'GET /sessions': {
    answer: {
      items: {
        session_id: string
        actor: string
        roles: ('viewer' | 'operator' | 'approver' | 'privacy' | 'admin')[]
        began_at: string
        last_seen_at: string
        expires_at: string
      }[]
    }
  }
  'GET /subjects/{subject}': {
    answer: {
      subject: string
      present: string
      merged: string[]
      may_use: {
        entitlement: string
        quantity: string
        valid_until: string | null
        combine: string
      }[]
      grounds: {
        subject: string
        entitlement: string
        order_id: string
        workflow: string
        order_state: string
        entitles: boolean
        in_force: boolean
        quantity: string | null
        valid_until: string | null
        granted: {
          decision_id: string
          kind: string
          reason: string
          decided_at: string
          event: {
            kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
            id: string
          } | null
        } | null
        changed: {
          decision_id: string
          kind: string
          reason: string
          decided_at: string
          event: {
            kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
            id: string
          } | null
        } | null
      }[]
      orders: {
        order_id: string
        workflow: string
        state: string
        entitles: boolean
        opened_at: string
        updated_at: string
      }[]
      findings: {
        finding_id: string
        kind: string
        state: string
        owner: string
        due_at: string
        order_id: string
      }[]
      customers: {
        source: string
        customer_id: string
        linked_at: string | null
      }[]
      acts: {
        act: string
        target: string
        reason: string
        actor: string
        acted_at: string
        subject: string
        source: string | null
      }[]
      is_cut: boolean
    }
  }
  'GET /subjects/{subject}/summary': {
    answer: {
      subjects: string[]
      access: {
        subject: string
        present: string
        merged: string[]
        may_use: {
          entitlement: string
          quantity: string
          valid_until: string | null
          combine: string
        }[]
        grounds: {
          subject: string
          entitlement: string
          order_id: string
          workflow: string
          order_state: string
          entitles: boolean
          in_force: boolean
          quantity: string | null
          valid_until: string | null
          granted: {
            decision_id: string
            kind: string
            reason: string
            decided_at: string
            event: {
              kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
              id: string
            } | null
          } | null
          changed: {
            decision_id: string
            kind: string
            reason: string
            decided_at: string
            event: {
              kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
              id: string
            } | null
          } | null
        }[]
        orders: {
          order_id: string
          workflow: string
          state: string
          entitles: boolean
          opened_at: string
          updated_at: string
        }[]
        findings: {
          finding_id: string
          kind: string
          state: string
          owner: string
          due_at: string
          order_id: string
        }[]
        customers: {
          source: string
          customer_id: string
          linked_at: string | null
        }[]
        acts: {
          act: string
          target: string
          reason: string
          actor: string
          acted_at: string
          subject: string
          source: string | null
        }[]
        is_cut: boolean
      } | null
      address: string | null
      account: {
        is_free: boolean
        status: string
        unpaid_change:
          | {
              product: string
              quantity: number
            }[]
          | null
        plans: {
          order_id: string
          subscription_id: string
          state: string
          items: {
            product: string
            quantity: number
          }[]
          product: string | null
          price: string | null
          unit_amount: string | null
          currency: string | null
          interval: string | null
          interval_count: number | null
          trial_end: string | null
          period_end: string | null
          ends_at: string | null
          scheduled: {
            at: string
            items: {
              product: string
              quantity: number
            }[]
          } | null
          unpaid_bills: {
            id: string
            created_at: string
            amount: string | null
            has_failed: boolean
          }[]
        }[]
        top_ups: {
          subject: string
          credit: string
          below: string
          product: string
          quantity: number
          max_per_month: number
          bought_this_month: number
          state: string
          stop_reason: string | null
          set_at: string
          set_by: string | null
        }[]
        card_purchases: {
          operation_id: string
          credit: string | null
          product: string
          quantity: number
          outcome: string
          started_at: string
        }[]
        balances: {
          credit: string
          balance: string
          held: string
          frozen: string
          upcoming: string
        }[]
        history: {
          at: string
          credit: string
          kind: string
          amount: string
          key: string | null
          reason: string | null
          order_id: string | null
          sale: string | null
        }[]
      } | null
      usage: {
        period_id: string
        meter: string
        order_id: string | null
        period_start: string
        period_end: string
        is_current: boolean
        used: string
        billable: string
        sent: string
        withheld: string
        invoiced: string | null
        days: {
          day: string
          used: string
        }[]
        batches: {
          operation_id: string
          amount: string
          state: string
          reported_at: string
        }[]
      }[]
      operator_actions: ('cancel' | 'refund')[]
      unserved: {
        id: string
        order_id: string | null
        sale: string | null
        subject: string | null
        buyer: string | null
        address: string | null
        product: string | null
        line: string | null
        amount: string | null
        currency: string | null
        since: string
        cause: 'held' | 'unknown_price' | 'no_user' | 'failing' | 'stopped'
        why: string
        error: string | null
        remind_at: string | null
        problems: string[]
        finding_id: string | null
        event: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        customer_id: string | null
        actions: ('delivered' | 'work_done' | 'refunded' | 'remind' | 'repair' | 'replay' | 'link')[]
      }[]
      delivered_by_hand: {
        sale: string
        choice: 'rest' | 'myself' | 'refunded'
        actor: string | null
        at: string
        text: string
        order_id: string
      }[]
      problems: {
        cause: string
        fix: 'accept' | 'repair' | 'replay' | 'redecide' | 'retry' | 'link' | 'grant' | null
        kind: 'finding' | 'event' | 'operation'
        id: string
        order_id: string | null
        customer_id?: string
        unserved?: string[]
        finding_id?: string
        sale_id?: string
        title?: string
        advice?: string
      }[]
      orders: {
        order_id: string
        workflow: string
        state: string
        entitles: boolean
        opened_at: string
      }[]
      subscriptions: {
        subscription_id: string
        source: string
        order_id: string
        state: string
        access_until: string | null
      }[]
      payments: {
        payment_id: string
        source: string
        applied: boolean
        order_id: string
        amount: string
        currency: string
        recorded_at: string
        product: string | null
        paid_at: string
        imported: boolean
        items: string | null
      }[]
      refunds: {
        refund_id: string
        effect_type: string
        reversed: boolean
        order_id: string
        amount: string
        currency: string
        recorded_at: string
        payment_id: string | null
      }[]
      credits: {
        subject: string
        credit: string
        balance: string
        frozen: string
        upcoming: string
      }[]
      messages: {
        operation_id: string
        name: string
        destination: string
        state: string
        created_at: string
        refusal: string | null
        request: string | null
      }[]
      events: {
        kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'customer' | 'payment'
        id: string
        title: string
        where: string
        state?: string
      }[]
      recent_events: {
        event_key: string
        source: string
        event_id: string
        event_type: string
        state: string
        at: string
        is_ignored: boolean
        operations: {
          operation_id: string
          destination: string
          state: string
        }[]
      }[]
      sources: {
        name: string
        provider: string
      }[]
      truncated: boolean
      indexing: boolean
    }
  }
  'GET /takings': {
    answer: {
      items: {
        source: string
        account: string | null
        namespace: string
        kind: 'payment' | 'sale' | 'refund' | 'dispute'
        id: string
        payment: string | null
        sale: string | null
        order_id: string | null
        amount: string
        currency: string
        occurred_at: string
        outcome:
          | 'reported'
          | 'recorded'
          | 'returned'
          | 'served'
          | 'dismissed'
          | 'waiting'
          | 'other_app'
          | 'declined'
          | 'too_early'
          | 'unclaimed'
          | 'unexplained'
        finding_id: string | null
        bought: string | null
      }[]
      next: string | null
    }
  }
  'GET /takings/delivered': {
    answer: {
      sales: {
        sale: string
        marked_at: string
        order_id: string | null
      }[]
    }
  }
  'GET /takings/purchases': {
    answer: {
      items: {
        source: string
        account: string | null
        namespace: string
        kind: 'payment' | 'sale' | 'refund' | 'dispute'
        id: string
        payment: string | null
        sale: string | null
        order_id: string | null
        amount: string
        currency: string
        occurred_at: string
        outcome:
          | 'reported'
          | 'recorded'
          | 'returned'
          | 'served'
          | 'dismissed'
          | 'waiting'
          | 'other_app'
          | 'declined'
          | 'too_early'
          | 'unclaimed'
          | 'unexplained'
        finding_id: string | null
        bought: string | null
        buyer: string | null
        address: string | null
        product: string | null
        line: string | null
      }[]
      next: string | null
    }
  }
  'GET /takings/question': {
    answer: {
      feature: 'orders' | 'billing' | 'handlers'
      refusal: string | null
      unsent_calls: {
        operation_id: string
        dead: boolean
      }[]
      unknown: boolean
      granted: boolean
      handlers: string[]
      gives: string[] | null
      credits: string[]
      manual_grants: string[] | null
      refunded: boolean
    }
  }
  'GET /takings/skipped': {
    answer: {
      groups: {
        group: string
        source: string
        outcome: 'declined' | 'unclaimed'
        price: string | null
        product: string | null
        title: string
        state: 'open' | 'earlier' | 'other_app' | 'processed'
        handler_ran: boolean
        count: number
        money: {
          amount: string
          currency: string
        }[]
        since: string | null
        sales: string[]
        may_confirm: boolean
      }[]
    }
  }
  'GET /takings/summary': {
    answer: {
      unlisted: {
        sale: string
        bought: string | null
      } | null
      is_on: boolean
      complete: boolean
      all_served: boolean
      doubtful: boolean
      headline: string
      notes: string[]
      read_through: string | null
      may_confirm: boolean
      counts: {
        kind: 'payment' | 'sale' | 'refund' | 'dispute'
        outcome:
          | 'reported'
          | 'recorded'
          | 'returned'
          | 'served'
          | 'dismissed'
          | 'waiting'
          | 'other_app'
          | 'declined'
          | 'too_early'
          | 'unclaimed'
          | 'unexplained'
        means: string
        lines: number
      }[]
    }
  }
  'GET /unserved': {
    answer: {
      items: {
        id: string
        order_id: string | null
        sale: string | null
        subject: string | null
        buyer: string | null
        address: string | null
        product: string | null
        line: string | null
        amount: string | null
        currency: string | null
        since: string
        cause: 'held' | 'unknown_price' | 'no_user' | 'failing' | 'stopped'
        why: string
        error: string | null
        remind_at: string | null
        problems: string[]
        finding_id: string | null
        event: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        customer_id: string | null
        actions: ('delivered' | 'work_done' | 'refunded' | 'remind' | 'repair' | 'replay' | 'link')[]
      }[]
      next: string | null
    }
  }
  'GET /workflows': {
    answer: {
      workflows: {
        workflow: string
        is_configured: boolean
        in_shadow: boolean
        orders: string
      }[]
      estimated: boolean
    }
  }
  'GET /workflows/{name}': {
    answer: {
      workflow: string
      is_configured: boolean
      in_shadow: boolean
      initial: string | null
      opens: string | null
      sources: string[]
      estimated: boolean
      states: {
        state: string
        entitles: boolean
        is_initial: boolean
        is_declared: boolean
        orders: string
      }[]
      transitions: {
        from: string
        to: string
      }[]
      histories: number | null
      versions: {
        version: string
        is_current: boolean
        event_types: string[]
        effect_types: string[]
        first_registered_at: string
        last_registered_at: string
        retired_at: string | null
      }[]
    }
  }
  'POST /bulk': {
    answer: {
      bulk_id: string
      act: 'replay' | 'retry' | 'discard' | 'assign' | 'dismiss' | 'repair'
      filter: {
        [k: string]: unknown
      }
      details: {
        [k: string]: unknown
      }
      count: number
      state: 'planned' | 'waiting_approval' | 'running' | 'done' | 'failed' | 'canceled' | 'rejected'
      reason: string
      actor: string
      needs_approval: boolean
      planned_at: string
      started_at: string | null
      approved_by: string | null
      approved_at: string | null
      ended_by: string | null
      finished_at: string | null
      done: number
      unchanged: number
      failed: number
      pending: number
      confirm: string
      sample: {
        number: number
        target: string
        reference: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        title: string
        was: string
        state: 'pending' | 'done' | 'unchanged' | 'failed'
        code: string | null
        message: string | null
        result: string | null
        error: string | null
        answered_at: string | null
      }[]
      results: {
        processed: number
        rejected: number
        failed: number
        deferred: number
        ignored: number
        pending: number
      } | null
    }
  }
  'POST /bulk/{bulk_id}/approve': {
    answer: {
      bulk_id: string
      act: 'replay' | 'retry' | 'discard' | 'assign' | 'dismiss' | 'repair'
      filter: {
        [k: string]: unknown
      }
      details: {
        [k: string]: unknown
      }
      count: number
      state: 'planned' | 'waiting_approval' | 'running' | 'done' | 'failed' | 'canceled' | 'rejected'
      reason: string
      actor: string
      needs_approval: boolean
      planned_at: string
      started_at: string | null
      approved_by: string | null
      approved_at: string | null
      ended_by: string | null
      finished_at: string | null
      done: number
      unchanged: number
      failed: number
      pending: number
      confirm: string
      sample: {
        number: number
        target: string
        reference: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        title: string
        was: string
        state: 'pending' | 'done' | 'unchanged' | 'failed'
        code: string | null
        message: string | null
        result: string | null
        error: string | null
        answered_at: string | null
      }[]
      results: {
        processed: number
        rejected: number
        failed: number
        deferred: number
        ignored: number
        pending: number
      } | null
    }
  }
  'POST /bulk/{bulk_id}/cancel': {
    answer: {
      bulk_id: string
      act: 'replay' | 'retry' | 'discard' | 'assign' | 'dismiss' | 'repair'
      filter: {
        [k: string]: unknown
      }
      details: {
        [k: string]: unknown
      }
      count: number
      state: 'planned' | 'waiting_approval' | 'running' | 'done' | 'failed' | 'canceled' | 'rejected'
      reason: string
      actor: string
      needs_approval: boolean
      planned_at: string
      started_at: string | null
      approved_by: string | null
      approved_at: string | null
      ended_by: string | null
      finished_at: string | null
      done: number
      unchanged: number
      failed: number
      pending: number
      confirm: string
      sample: {
        number: number
        target: string
        reference: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        title: string
        was: string
        state: 'pending' | 'done' | 'unchanged' | 'failed'
        code: string | null
        message: string | null
        result: string | null
        error: string | null
        answered_at: string | null
      }[]
      results: {
        processed: number
        rejected: number
        failed: number
        deferred: number
        ignored: number
        pending: number
      } | null
    }
  }
  'POST /bulk/{bulk_id}/reject': {
    answer: {
      bulk_id: string
      act: 'replay' | 'retry' | 'discard' | 'assign' | 'dismiss' | 'repair'
      filter: {
        [k: string]: unknown
      }
      details: {
        [k: string]: unknown
      }
      count: number
      state: 'planned' | 'waiting_approval' | 'running' | 'done' | 'failed' | 'canceled' | 'rejected'
      reason: string
      actor: string
      needs_approval: boolean
      planned_at: string
      started_at: string | null
      approved_by: string | null
      approved_at: string | null
      ended_by: string | null
      finished_at: string | null
      done: number
      unchanged: number
      failed: number
      pending: number
      confirm: string
      sample: {
        number: number
        target: string
        reference: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        title: string
        was: string
        state: 'pending' | 'done' | 'unchanged' | 'failed'
        code: string | null
        message: string | null
        result: string | null
        error: string | null
        answered_at: string | null
      }[]
      results: {
        processed: number
        rejected: number
        failed: number
        deferred: number
        ignored: number
        pending: number
      } | null
    }
  }
  'POST /bulk/{bulk_id}/start': {
    answer: {
      bulk_id: string
      act: 'replay' | 'retry' | 'discard' | 'assign' | 'dismiss' | 'repair'
      filter: {
        [k: string]: unknown
      }
      details: {
        [k: string]: unknown
      }
      count: number
      state: 'planned' | 'waiting_approval' | 'running' | 'done' | 'failed' | 'canceled' | 'rejected'
      reason: string
      actor: string
      needs_approval: boolean
      planned_at: string
      started_at: string | null
      approved_by: string | null
      approved_at: string | null
      ended_by: string | null
      finished_at: string | null
      done: number
      unchanged: number
      failed: number
      pending: number
      confirm: string
      sample: {
        number: number
        target: string
        reference: {
          kind: 'order' | 'event' | 'operation' | 'finding' | 'subject' | 'workflow'
          id: string
        } | null
        title: string
        was: string
        state: 'pending' | 'done' | 'unchanged' | 'failed'
        code: string | null
        message: string | null
        result: string | null
        error: string | null
        answered_at: string | null
      }[]
      results: {
        processed: number
        rejected: number
        failed: number
        deferred: number
        ignored: number
        pending: number
      } | null
    }
  }
  'POST /credits/grant': {
    answer: {
      balance: string
      replayed: boolean
      warnings: string[]
    }
  }
  'POST /credits/take-back': {
    answer: {
      balance: string
      replayed: boolean
    }
  }
  'POST /credits/take-back/preview': {
    answer: {
      balance: string
      replayed: boolean
    }
  }
  'POST /customers/link': {
    answer: {
      outcome: 'linked' | 'existed'
    }
  }
  'POST /destinations/{destination}/pause': {
    answer: {
      destination: string
      outcome: 'done' | 'unchanged'
      paused: boolean
    }
  }
  'POST /destinations/{destination}/resume': {
    answer: {
      destination: string
      outcome: 'done' | 'unchanged'
      paused: boolean
    }
  }
  'POST /events/{source}/{event_id}/delivered': {
    answer: {
      changed: boolean
    }
  }
  'POST /events/{source}/{event_id}/redecide': {
    answer: {
      outcome: 'redecided' | 'recorded'
      decision_id: string
      order_id: string | null
    }
  }
  'POST /events/{source}/{event_id}/redecide/plan': {
    answer: {
      outcome: 'plan' | 'recorded'
      plan: {
        plan_id: string
        event: {
          id: string
          type: string
          source: string
        }
        supersedes: {
          decision_id: string
          kind: string
          reason: string
        }
        kind: string
        because: string
        workflow_version: string | null
        order: {
          id: string
          workflow: string | null
          from: string | null
          to: string | null
          version: string
        }
        payment: {
          amount: string
          currency: string
          id: string
          applied: boolean
        } | null
        effects: {
          type: string
          reference: string
          amount: string | null
          currency: string | null
        }[]
        granted: string[]
        revoked: string[]
        operations: {
          operation_id: string
          destination: string
          name: string
        }[]
        findings: string[]
        closes: string[]
      } | null
      decision: {
        decision_id: string
        kind: string
        order_id: string | null
        from_state: string | null
        to_state: string | null
        reason: string
        decided_at: string
      } | null
      confirm: string | null
    }
  }
  'POST /events/{source}/{event_id}/replay': {
    answer: {
      source: string
      event_id: string
      outcome: 'replayed' | 'recorded' | 'pending'
      from: string | null
      decision: {
        decision_id: string
        kind: string
        order_id: string | null
        from_state: string | null
        to_state: string | null
        reason: string
        decided_at: string
      } | null
    }
  }
  'POST /findings/{finding_id}/apply': {
    answer: {
      outcome: 'applied' | 'recorded' | 'agreed'
      finding_id: string
      finding: 'repairing' | 'closed' | 'dismissed'
      verified_at: string | null
      repair_id: string | null
      choice: string | null
      order_id: string | null
      from: string | null
      to: string | null
      decision_id: string | null
      reason: string | null
      actor: string | null
      applied_at: string | null
      operations: string[]
      problem: string | null
    }
  }
  'POST /findings/{finding_id}/assign': {
    answer: {
      finding_id: string
      outcome: 'done' | 'unchanged'
      state: string
      owner: string
      dismissed_until: string | null
    }
  }
  'POST /findings/{finding_id}/dismiss': {
    answer: {
      finding_id: string
      outcome: 'done' | 'unchanged'
      state: string
      owner: string
      dismissed_until: string | null
      releases: {
        order_id: string
        finding_id: string
        kept: string
      }[]
    }
  }
  'POST /grants': {
    answer: {
      order_id: string
      subject: string
      warnings?: string[]
    }
  }
  'POST /grants/preview': {
    answer: {
      warnings: string[]
    }
  }
  'POST /grants/{order_id}/end': {
    answer: {
      order_id: string
      outcome: 'ended' | 'already_ended'
    }
  }
  'POST /operations/{operation_id}/discard': {
    answer: {
      operation_id: string
      destination: string
      order_id: string | null
      outcome: 'done' | 'unchanged'
      from: string
      to: string
      key_generation: number
      attempts: number
    }
  }
  'POST /operations/{operation_id}/resend': {
    answer: {
      destination: string
      outcome: 'done' | 'unchanged'
      operation_id: string
    }
  }
  'POST /operations/{operation_id}/resolve': {
    answer: {
      operation_id: string
      destination: string
      order_id: string | null
      outcome: 'done' | 'unchanged'
      from: string
      to: string
      key_generation: number
      attempts: number
    }
  }
  'POST /operations/{operation_id}/retry': {
    answer: {
      operation_id: string
      destination: string
      order_id: string | null
      outcome: 'done' | 'unchanged'
      from: string
      to: string
      key_generation: number
      attempts: number
    }
  }
  'POST /orders/{order_id}/move': {
    answer: {
      order_id: string
      from: string
      to: string
      replayed: boolean
      credits: {
        credit: string
        amount: string
      }[]
      customer: string | null
      warnings: string[]
    }
  }
  'POST /orders/{order_id}/move/preview': {
    answer: {
      order_id: string
      from: string
      to: string
      replayed: boolean
      credits: {
        credit: string
        amount: string
      }[]
      customer: string | null
      warnings: string[]
    }
  }
  'POST /orders/{order_id}/refund': {
    answer: {
      operation_id: string
      status: 'done' | 'pending' | 'refused'
      detail: string | null
      losses?: {
        kind: 'paid_time' | 'usage' | 'proration' | 'schedule' | 'discount'
        detail: string
      }[]
    }
  }
  'POST /orders/{order_id}/refund-requests': {
    answer: {
      outcome: 'added' | 'existed'
    }
  }
  'POST /orders/{order_id}/refund/preview': {
    answer: {
      amount: string
      currency: string
    }
  }
  'POST /orders/{order_id}/resend': {
    answer: {
      outcome: 'added' | 'existed'
    }
  }
  'POST /reveal/event': {
    answer: {
      base64: string
      length: number
      sha256: string
    }
  }
  'POST /reveal/evidence': {
    answer: {
      base64: string
      length: number
      sha256: string
    }
  }
  'POST /reveal/operation': {
    answer: {
      parts: {
        base64: string
        length: number
        sha256: string
        part: 'request' | 'answer'
        number: number
      }[]
    }
  }
  'POST /session/end': {
    answer: {
      ended: boolean
    }
  }
  'POST /sessions/{session_id}/end': {
    answer: {
      ended: boolean
    }
  }
  'POST /subjects/{subject}/cancel': {
    answer: {
      operation_id: string
      status: 'done' | 'pending' | 'refused'
      detail: string | null
      losses?: {
        kind: 'paid_time' | 'usage' | 'proration' | 'schedule' | 'discount'
        detail: string
      }[]
    }
  }
  'POST /subjects/{subject}/cancel/preview': {
    answer: {
      losses: {
        kind: 'paid_time' | 'usage' | 'proration' | 'schedule' | 'discount'
        detail: string
      }[]
    }
  }
  'POST /subjects/{subject}/erase': {
    answer: {
      applied: boolean
      pseudonym: string | null
      act_id: string | null
      subjects: string[]
      order_ids: string[]
      orders: number
      events: number
      bodies: number
      evidence: number
      requests: number
      answers: number
      decisions: number
      active: {
        order_id: string
        entitlement: string
      }[]
      kept_ids: string[]
      remaining: {
        column: string
        rows: number
      }[]
      unfinished: {
        kind: 'event' | 'operation' | 'change'
        id: string
        state: string
        can_give_up: boolean
      }[]
      confirm: string
    }
  }
  'POST /subjects/{subject}/erase/plan': {
    answer: {
      applied: boolean
      pseudonym: string | null
      act_id: string | null
      subjects: string[]
      order_ids: string[]
      orders: number
      events: number
      bodies: number
      evidence: number
      requests: number
      answers: number
      decisions: number
      active: {
        order_id: string
        entitlement: string
      }[]
      kept_ids: string[]
      remaining: {
        column: string
        rows: number
      }[]
      unfinished: {
        kind: 'event' | 'operation' | 'change'
        id: string
        state: string
        can_give_up: boolean
      }[]
      confirm: string
    }
  }
  'POST /subjects/{subject}/merge': {
    answer: {
      outcome: 'merged' | 'existed'
    }
  }
  'POST /subjects/{subject}/top-up/remove': {
    answer: {
      removed: boolean
    }
  }
  'POST /takings/confirm': {
    answer: {
      results: {
        sale: string
        result: 'fulfilled' | 'unfulfilled' | 'declined' | 'not_offered' | 'unfinished'
        detail: string
      }[]
    }
  }
  'POST /takings/delivered': {
    answer: {
      sales: string[]
      notes: string[]
    }
  }
  'POST /takings/mark': {
    answer: {
      group: string
      changed: boolean
    }
  }
}
