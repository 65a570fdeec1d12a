/**
 * Repairing a finding: a plan that asks the provider and changes nothing, read as a difference; then exactly that,
 * with a typed confirmation. Where something changed in between, nothing is done.
 */
import { useState, type ReactNode } from 'react'
import { deliveryLabel } from '../../../../src/base/core/labels.ts'
import { mainChanges } from '../../../../src/base/core/outline.ts'
import { phrases } from '../../../../src/base/core/stored-phrases.ts'
import type { Answer } from '../../api.ts'
import { ConfirmDialog, Dialog } from '../../components/confirm-dialog.tsx'
import { DiffView } from '../../components/diff-view.tsx'
import { Loading } from '../../components/page.tsx'
import { PaymentLine } from '../../components/payment-line.tsx'
import { ProblemBanner } from '../../components/problem.tsx'
import { amountText } from '../../figures.ts'
import { useAct, useGet } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import { plainText } from '../../words.ts'

type Planned = Answer<'GET /findings/{finding_id}/plan'>
type Plan = NonNullable<Planned['plan']>

interface Asked {
  readonly choice?: string
  readonly to?: string
}

/** The dialog. The `suggested` repair needs no typed confirmation; any other does. */
export function RepairDialog({
  id,
  suggested,
  close,
}: {
  id: string
  suggested?: Asked
  close(): void
}): ReactNode {
  const [chosen, setAsked] = useState<Asked | null>(null)
  const asked = chosen ?? suggested ?? {}
  const read = useGet(
    'GET /findings/{finding_id}/plan',
    { params: { finding_id: id }, query: asked },
    { refresh: false },
  )
  const planned = read.isPlaceholderData ? undefined : read.data
  if (planned === undefined || planned.outcome === 'choose') {
    return (
      <Dialog title="Repair" close={close}>
        <Payment finding={id} />
        <ProblemBanner problem={read.error} again={() => void read.refetch()} />
        {planned === undefined
          ? read.error === null && (
              <>
                <p className="muted">Fetching the provider’s current records…</p>
                <Loading />
              </>
            )
          : null}
        {planned !== undefined && (
          <p className="dialog-text">
            {visibleText(planned.why ?? '').replace(/^[a-z]/, (first) => first.toUpperCase())}
          </p>
        )}
        {planned !== undefined && <Choices planned={planned} asked={asked} ask={setAsked} />}
        <div className="dialog-buttons">
          {read.error !== null && Object.keys(asked).length > 0 && (
            <button type="button" className="button" onClick={() => setAsked({})}>
              Other options
            </button>
          )}
          <button type="button" className="button" onClick={close}>
            Cancel
          </button>
        </div>
      </Dialog>
    )
  }
  return (
    <PlannedRepair
      id={id}
      quick={asked === suggested}
      planned={planned}
      asked={asked}
      ask={setAsked}
      close={close}
    />
  )
}

function PlannedRepair({
  id,
  quick,
  planned,
  asked,
  ask,
  close,
}: {
  quick: boolean
  id: string
  planned: Planned
  asked: Asked
  ask(asked: Asked): void
  close(): void
}): ReactNode {
  const apply = useAct('POST /findings/{finding_id}/apply')
  const { plan, confirm } = planned
  return (
    <ConfirmDialog
      title={
        plan === null
          ? 'Already resolved'
          : (deliveryLabel(plan.choice ?? '') ?? 'Preview of the repair')
      }
      verb={plan === null ? 'Close the problem' : 'Apply'}
      typed={quick ? undefined : confirm}
      wide={plan !== null}
      dangerous={plan?.refund != null}
      close={close}
      act={async ({ reason }) => {
        const report = await apply.mutateAsync({
          params: { finding_id: id },
          body: {
            plan_id: plan?.plan_id ?? null,
            choice: plan?.choice ?? null,
            reason,
            confirm,
          },
        })
        return outcomes[report.outcome]
      }}
    >
      <Payment finding={id} />
      {plan === null ? (
        <p>The records now match. You can close the problem.</p>
      ) : (
        <>
          <Changes plan={plan} />
          {planned.choices.length > 1 && (
            <details className="more">
              <summary>Other options</summary>
              <Choices planned={planned} asked={asked} ask={ask} />
            </details>
          )}
        </>
      )}
    </ConfirmDialog>
  )
}

function Payment({ finding }: { finding: string }): ReactNode {
  const order = useGet('GET /findings/{finding_id}', { params: { finding_id: finding } }).data
    ?.finding.order_id
  return order != null && <PaymentLine order={order} />
}

function Changes({ plan }: { plan: Plan }): ReactNode {
  const hooks = plan.summary.filter((line) => line.startsWith(phrases.runsHook))
  return (
    <>
      <ul className="changes">
        {mainChanges(plan.summary).map((line) => (
          <li key={line}>{plainText(line)}</li>
        ))}
      </ul>
      <details className="more">
        <summary>Details: effects and provider records</summary>
        <DiffView label="What changes" before={linesBefore(plan)} after={linesAfter(plan)} />
        {plan.summary.slice(0, plan.records.length).map((line) => (
          <p key={line}>{visibleText(line.replace('provider record ', ''))}</p>
        ))}
        {hooks.map((line) => (
          <p key={line}>{visibleText(line)}</p>
        ))}
      </details>
    </>
  )
}

const choiceLabels: Readonly<Record<string, string>> = {
  provider: 'Use the provider’s records',
  restore: 'Restore the order from its history',
  refund: 'Refund payment',
  compensate: 'Run an effect again:',
  target: 'Set the order’s state',
  keep: 'Keep as it is',
}

const outcomes = {
  applied: 'Repaired. The problem closes when the records match.',
  recorded: 'This repair was applied before: nothing was changed',
  agreed: 'The records match. Problem closed.',
} as const

/** What can be done, where there are several ways; one of them asks for a state. */
function Choices({
  planned,
  asked,
  ask,
}: {
  planned: Planned
  asked: Asked
  ask(asked: Asked): void
}): ReactNode {
  const to = asked.to ?? ''
  const current = asked.to === undefined ? (planned.plan?.choice ?? asked.choice) : 'target'
  return (
    <fieldset className="choices">
      <legend className="unseen">What to do</legend>
      {planned.choices.map(({ choice, does }) => (
        <label key={choice} className="choice">
          <input
            type="radio"
            name="choice"
            checked={choice === current}
            onChange={() => (choice === 'target' ? ask({ to }) : ask({ choice }))}
            disabled={choice === 'target' && to.trim() === ''}
          />
          <span>
            <strong>
              {deliveryLabel(choice) ??
                visibleText(
                  choice.replace(/^(\w+):?/, (_, name: string) => `${choiceLabels[name] ?? name} `),
                )}
            </strong>
            {choice === 'target' && (
              <select
                aria-label="New state"
                value={to}
                onChange={(event) => ask({ to: event.target.value })}
              >
                <option value="" disabled>
                  Select a state
                </option>
                {does
                  .slice(does.indexOf(': ') + 2)
                  .split(', ')
                  .map((state) => (
                    <option key={state}>{state}</option>
                  ))}
              </select>
            )}
          </span>
        </label>
      ))}
    </fieldset>
  )
}

function moneyText(of: { amount: string; currency: string } | null): string {
  return of === null ? 'none' : `${amountText(of.amount, of.currency)} ${of.currency}`
}

function linesBefore({ order, voided, revoked }: Plan): string[] {
  return [
    ...(order === null ? [] : [`order ${order.order_id}: ${order.from ?? 'not opened'}`]),
    ...(order?.subject == null ? [] : [`for ${order.subject.from ?? 'nobody'}`]),
    ...(order?.expected == null ? [] : [`expected ${moneyText(order.expected.from)}`]),
    ...voided.map((payment) => `payment ${payment} accepted`),
    ...revoked.map((name) => `access: ${name}`),
  ]
}

function linesAfter(plan: Plan): string[] {
  const { order, payments, effects, granted, operations, refund } = plan
  return [
    ...(order === null ? [] : [`order ${order.order_id}: ${order.to}`]),
    ...(order?.subject == null ? [] : [`for ${order.subject.to ?? 'nobody'}`]),
    ...(order?.expected == null ? [] : [`expected ${moneyText(order.expected.to)}`]),
    ...payments.map((payment) => `payment ${payment.payment_id}: ${moneyText(payment)} accepted`),
    ...effects.map(({ effect_type: type, effect_reference: reference, amount, currency }) =>
      `effect ${type} ${reference} ${amount === null || currency === null ? '' : moneyText({ amount, currency })}`.trim(),
    ),
    ...granted.map((name) => `access: ${name}`),
    ...operations.map(({ name, destination }) => `sent to ${destination}: ${name}`),
    ...(refund === null ? [] : [`refund of ${refund.payment}: ${moneyText(refund)}`]),
  ]
}
