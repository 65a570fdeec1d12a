/** Plans a bulk act: which act, on what, and why. Nothing happens by it but that it is counted. */
import { useState } from 'react'
import type { ReactNode } from 'react'
import type { Input } from '../../api.ts'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { linkTo } from '../../links.ts'
import { go } from '../../location.ts'
import { useAct } from '../../use-api.ts'
import { sentence, wordsOf } from '../../words.ts'

const acts = ['replay', 'retry', 'discard', 'assign', 'dismiss', 'repair'] as const
type Act = (typeof acts)[number]

interface Field {
  readonly name: string
  readonly label: string
  readonly hint?: string
  /** The options; the first is the default. */
  readonly of?: readonly string[]
  readonly type?: 'datetime-local' | 'checkbox'
}

const events: readonly Field[] = [
  {
    name: 'states',
    label: 'State',
    of: ['dead,delayed', 'dead', 'delayed', 'deferred', 'ignored'],
  },
  { name: 'types', label: 'Event types', hint: 'refund.created, invoice.paid' },
  { name: 'source', label: 'Source', hint: 'stripe' },
  { name: 'from', label: 'Received from', type: 'datetime-local' },
  { name: 'to', label: 'Until', type: 'datetime-local' },
  { name: 'include_settled', label: 'Include settled events', type: 'checkbox' },
]
const operations: readonly Field[] = [
  { name: 'states', label: 'State', of: ['dead', 'uncertain'] },
  { name: 'destination', label: 'Destination', hint: 'email' },
  { name: 'order_id', label: 'Order' },
  { name: 'from', label: 'Recorded from', type: 'datetime-local' },
  { name: 'to', label: 'Until', type: 'datetime-local' },
]
const findings: readonly Field[] = [
  { name: 'states', label: 'State', of: ['open', 'repairing', 'dismissed'] },
  { name: 'kind', label: 'Kind', hint: 'event_missing' },
  { name: 'class', label: 'Type', hint: 'lag or contradiction' },
  { name: 'owner', label: 'Owner' },
  { name: 'order_id', label: 'Order' },
  { name: 'overdue', label: 'Overdue only', type: 'checkbox' },
]

const forms: Readonly<
  Record<
    Act,
    { readonly filter: readonly Field[]; readonly details: readonly Field[]; readonly what: string }
  >
> = {
  replay: { filter: events, details: [], what: 'Processes events again.' },
  retry: { filter: operations, details: [], what: 'Retries operations.' },
  discard: {
    filter: operations,
    details: [],
    what: 'Discards operations without sending them.',
  },
  assign: {
    filter: findings,
    details: [{ name: 'owner', label: 'New owner', hint: 'billing' }],
    what: 'Assigns problems to another owner.',
  },
  dismiss: {
    filter: findings,
    details: [{ name: 'until', label: 'Remind me on', type: 'datetime-local' }],
    what: 'Dismisses problems until a date. Without one they are settled, except those about a condition, such as a key. Those about a removed handler, a changed account or a payment without its webhook never reopen.',
  },
  repair: {
    filter: findings,
    details: [
      { name: 'choice', label: 'Repair (provider, restore, accept or keep)', hint: 'provider' },
    ],
    what: 'Plans and applies a repair for each problem.',
  },
}

type Values = Readonly<Record<string, string>>

/** The dialog. */
export function PlanDialog({ close }: { close(): void }): ReactNode {
  const [act, setAct] = useState<Act>('replay')
  const [filter, setFilter] = useState<Values>({})
  const [details, setDetails] = useState<Values>({})
  // one form is one plan, however often its button is pressed
  const [bulkId] = useState(() => crypto.randomUUID())
  const plan = useAct('POST /bulk')
  const form = forms[act]
  const choose = (next: Act): void => {
    setAct(next)
    setFilter({})
    setDetails({})
  }
  const missing = act === 'assign' && form.details.some(({ name }) => !details[name])
  return (
    <ConfirmDialog
      title="Plan a bulk action"
      verb="Preview"
      ready={!missing}
      wide
      close={close}
      act={async ({ reason }) => {
        const body = {
          bulk_id: bulkId,
          reason,
          act,
          filter: sent(form.filter, filter),
          ...(form.details.length > 0 && { details: sent(form.details, details) }),
        } as unknown as Input<'POST /bulk'>['body']
        const { count } = await plan.mutateAsync({ body } as Input<'POST /bulk'>)
        go(linkTo('bulk_act', { bulk_id: bulkId }))
        return `${count} selected. Review them, then start.`
      }}
    >
      <label className="field">
        <span>Action</span>
        <select value={act} onChange={(event) => choose(event.target.value as Act)}>
          {acts.map((each) => (
            <option key={each} value={each}>
              {sentence(each)}
            </option>
          ))}
        </select>
      </label>
      <p>{form.what} Empty fields match everything.</p>
      <Fields of={form.filter} values={filter} set={setFilter} />
      <Fields of={form.details} values={details} set={setDetails} />
    </ConfirmDialog>
  )
}

function Fields({
  of,
  values,
  set,
}: {
  of: readonly Field[]
  values: Values
  set(values: Values): void
}): ReactNode {
  if (of.length === 0) return null
  return (
    <div className="columns">
      {of.map(({ name, label, hint, of: choices, type }) => (
        <label key={name} className={type === 'checkbox' ? 'choice' : 'field'}>
          <span>
            {label}
            {type === 'datetime-local' && ' (local time)'}
          </span>
          {choices === undefined ? (
            <input
              type={type ?? 'text'}
              value={type === 'checkbox' ? undefined : (values[name] ?? '')}
              checked={type === 'checkbox' ? values[name] === 'true' : undefined}
              placeholder={hint}
              maxLength={512}
              onChange={({ target }) =>
                set({
                  ...values,
                  [name]: type === 'checkbox' ? String(target.checked) : target.value,
                })
              }
            />
          ) : (
            <select
              value={values[name] ?? choices[0]}
              onChange={({ target }) => set({ ...values, [name]: target.value })}
            >
              {choices.map((each) => (
                <option key={each} value={each}>
                  {each.split(',').map(wordsOf).join(' or ')}
                </option>
              ))}
            </select>
          )}
        </label>
      ))}
    </div>
  )
}

/** What the fields hold, as the API takes it; empty ones are left out. */
function sent(fields: readonly Field[], values: Values): Readonly<Record<string, unknown>> {
  const given = fields.flatMap(({ name, type, of }): [string, unknown][] => {
    const value = (values[name] ?? of?.[0] ?? '').trim()
    if (value === '' || value === 'false') return []
    if (type === 'checkbox') return [[name, true]]
    if (type === 'datetime-local') return [[name, new Date(value).toISOString()]]
    if (name === 'states' || name === 'types')
      return [
        [
          name,
          value
            .split(',')
            .map((each) => each.trim())
            .filter((each) => each !== ''),
        ],
      ]
    return [[name, value]]
  })
  return Object.fromEntries(given)
}
