/** What the engine registers of the orders' workflow: its states, its effects and its version. */
import { defineUntypedWorkflow } from '../../engine/workflow/define/define-workflow.ts'
import type { BuiltInApplyInput, EffectOptions, Workflow } from '../../engine/workflow/workflow.ts'
import type { FactData } from './facts/fact-data.ts'
import { runChanged, runFulfill } from './hooks/run-hooks.ts'
import { ordersWorkflowName, type OrderState } from './options/options.ts'
import type { OrdersSetup } from './options/setup.ts'
import { ordersVersion } from './options/table.ts'
import { requestEffects } from './requests/effects.ts'

const states: readonly OrderState[] = [
  'unpaid',
  'processing',
  'partly_paid',
  'held',
  'paid',
  'disputed',
  'refunded',
  'lost',
]

/** The state follows from the facts and the row, so any state can follow any other. */
export function defineOrders(
  setup: OrdersSetup,
  sources: readonly { readonly name: string; readonly types: readonly string[] }[],
): Workflow {
  return defineUntypedWorkflow(ordersWorkflowName, {
    sources: [...setup.sources.keys()],
    opens: 'event',
    initial: 'unpaid',
    states: Object.fromEntries(states.map((state) => [state, {}])),
    transitions: Object.fromEntries(
      states.map((from) => [from, states.filter((to) => to !== from)]),
    ),
    effects: effectsOf(setup),
    version: ordersVersion(setup.options, sources),
  })
}

function effectsOf(setup: OrdersSetup): Record<keyof FactData, EffectOptions> {
  return {
    attempt: {},
    captured: {},
    sale: {},
    replacement: {},
    expiry: {},
    unrefundable: {},
    release: {},
    refund: {},
    earlyRefund: {},
    pendingRefund: {},
    failedRefund: {},
    canceledRefund: {},
    refundOperation: {},
    reversal: {},
    dispute: {},
    reinstatement: {},
    latePayment: {},
    lowered: {},
    exclusion: {},
    hold: {},
    refundRequest: {},
    acceptance: {},
    notLost: {},
    ...requestEffects(setup),
    fulfillment: { apply: (input) => runFulfill(setup, input as BuiltInApplyInput) },
    change: {
      apply: setup.options.changed && ((input) => runChanged(setup, input as BuiltInApplyInput)),
    },
  }
}
