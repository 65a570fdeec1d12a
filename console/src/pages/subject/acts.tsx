/** What can be done with a subject: make it one with another, say whose a customer is, or erase it. */
import { useEffect, useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import type { Answer } from '../../api.ts'
import { Acts } from '../../components/acts.tsx'
import { ConfirmDialog, Dialog } from '../../components/confirm-dialog.tsx'
import { Field } from '../../components/field.tsx'
import { Loading } from '../../components/page.tsx'
import { ProblemBanner } from '../../components/problem.tsx'
import { linkTo } from '../../links.ts'
import { go } from '../../location.ts'
import { useMay, useSession } from '../../session.tsx'
import { useAct } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import { Banner } from '../../components/banner.tsx'
import { countOf } from '../../figures.ts'
import type { Account, Customer } from '../types.ts'
import { TakeBackDialog } from './corrections.tsx'
import { GiveCreditsDialog } from './give-credits.tsx'
import { NameWarnings } from './name-warnings.tsx'

interface DialogProps {
  readonly subject: string
  close(): void
}

/** The buttons that the reader may press, and what they open. */
export function SubjectActs({
  subject,
  email,
  sources,
  balances,
}: {
  balances: Account['balances']
  sources: Customer['sources']
  subject: string | undefined
  email: string | undefined
}): ReactNode {
  const mayOperate = useMay('operate')
  const hasAccess = !useSession().unused_pages.includes('grant')
  const erasable = subject ?? email
  return (
    <>
      {mayOperate && hasAccess && (
        <Link className="button" to={linkTo('grant', {}, { subject })}>
          Grant access
        </Link>
      )}
      <Acts
        of={[
          mayOperate &&
            subject !== undefined &&
            balances.length > 0 && {
              name: 'Give credits',
              open: (close) => (
                <GiveCreditsDialog subject={subject} balances={balances} close={close} />
              ),
            },
          mayOperate &&
            subject !== undefined &&
            balances.length > 0 && {
              name: 'Take credits back',
              open: (close) => (
                <TakeBackDialog subject={subject} balances={balances} close={close} />
              ),
            },
          mayOperate &&
            hasAccess && {
              name: 'Link a customer',
              open: (close) => <LinkDialog subject={subject} sources={sources} close={close} />,
            },
          mayOperate &&
            subject !== undefined && {
              name: 'Merge',
              open: (close) => <MergeDialog subject={subject} close={close} />,
            },
          useMay('erase') &&
            erasable !== undefined && {
              name: 'Erase',
              open: (close) => <EraseDialog subject={erasable} email={email ?? ''} close={close} />,
            },
        ]}
      />
    </>
  )
}

/** Asks for the subject too if it is not known. */
export function LinkDialog({
  subject: known,
  customerId = '',
  reason: suggested = '',
  sources,
  close,
}: {
  sources: Customer['sources']
  subject: string | undefined
  customerId?: string | undefined
  /** A suggestion that the operator can change. */
  reason?: string
  close(): void
}): ReactNode {
  const [entered, enter] = useState('')
  const subject = known ?? entered.trim()
  const link = useAct('POST /customers/link')
  const [source, setSource] = useState(sources[0]?.name ?? '')
  const [customer, setCustomer] = useState(customerId)
  return (
    <ConfirmDialog
      title="Link a provider customer"
      verb="Link"
      reason={suggested}
      typed={known}
      ready={subject !== '' && source !== '' && customer.trim() !== ''}
      close={close}
      act={async ({ reason }) => {
        const body = {
          source,
          customer: customer.trim(),
          subject,
          reason,
          confirm: subject,
          replace: false,
        }
        const { outcome } = await link.mutateAsync({ body })
        return outcome === 'linked' ? 'Linked. Waiting events will be processed.' : 'Already linked'
      }}
    >
      {sources.length > 1 && (
        <label className="field">
          <span>Source</span>
          <select value={source} onChange={(event) => setSource(event.target.value)}>
            {sources.map(({ name }) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
      )}
      <Field label="Customer at the provider" value={customer} set={setCustomer} />
      {known === undefined && (
        <Field label="Customer in your app" hint="user:42" value={entered} set={enter} />
      )}
      {entered.trim() !== '' && <NameWarnings subject={subject} />}
    </ConfirmDialog>
  )
}

function MergeDialog({ subject, close }: DialogProps): ReactNode {
  const merge = useAct('POST /subjects/{subject}/merge')
  const [into, setInto] = useState('')
  return (
    <ConfirmDialog
      title="Merge customers (cannot be undone)"
      verb="Merge"
      typed={subject}
      dangerous
      ready={into.trim() !== '' && into.trim() !== subject}
      close={close}
      act={async ({ reason, confirm }) => {
        await merge.mutateAsync({
          params: { subject },
          body: { into: into.trim(), reason, confirm },
        })
        go(linkTo('subject', { subject: into.trim() }))
        return 'Merged'
      }}
    >
      <p>This customer’s orders, access and credits move to the one below.</p>
      <Field label="Into" value={into} set={setInto} />
      {into.trim() !== '' && <NameWarnings subject={into.trim()} />}
    </ConfirmDialog>
  )
}

type Plan = Answer<'POST /subjects/{subject}/erase/plan'>

function EraseDialog({ subject, email, close }: DialogProps & { email: string }): ReactNode {
  const plan = useAct('POST /subjects/{subject}/erase/plan')
  const erase = useAct('POST /subjects/{subject}/erase')
  const [also, setAlso] = useState(email)
  const [giveUp, setGiveUp] = useState(false)
  const texts = also.split(',').flatMap((each) => (each.trim() === '' ? [] : [each.trim()]))
  const { mutateAsync: ask, data } = plan
  useEffect(() => {
    // a refusal stands in the plan's own problem
    ask({ params: { subject }, body: { also: email === '' ? [] : [email] } }).catch(() => {})
  }, [ask, subject, email])
  const blocked = data?.unfinished.filter((each) => !(giveUp && each.can_give_up)) ?? []
  const hasAddress = [subject, ...texts].some((name) => name.includes('@'))
  if (erase.data?.remaining.length) return <Leftovers report={erase.data} />
  return (
    <ConfirmDialog
      closes={false}
      title="Erase this customer (cannot be undone)"
      verb="Erase"
      typed={subject}
      dangerous
      ready={data !== undefined && blocked.length === 0}
      close={close}
      act={async ({ reason, confirm }) => {
        const body = { reason, confirm, also: texts, give_up: giveUp }
        const report = await erase.mutateAsync({ params: { subject }, body })
        if (report.remaining.length > 0) return undefined
        leave(report)
        return hasAddress
          ? 'Erased. The final scan found nothing left.'
          : 'Erased. No email address was searched for.'
      }}
    >
      <ProblemBanner problem={plan.error} />
      {data === undefined ? plan.error === null && <Loading /> : <Erasure plan={data} />}
      <Field label="Other emails to erase (comma-separated)" value={also} set={setAlso} />
      {!hasAddress && (
        <Banner tone="warn">
          Add the customer’s email address. Without it, copies in other records are not found.
        </Banner>
      )}
      {data?.unfinished.some((each) => each.can_give_up) === true && (
        <label className="choice">
          <input
            type="checkbox"
            checked={giveUp}
            onChange={(event) => setGiveUp(event.target.checked)}
          />
          <span>Discard waiting and dead events</span>
        </label>
      )}
    </ConfirmDialog>
  )
}

function leave({ orders, pseudonym }: Plan): void {
  go(
    orders > 0 && pseudonym !== null
      ? linkTo('subject', { subject: pseudonym })
      : linkTo('subjects'),
  )
}

function Leftovers({ report }: { report: Plan }): ReactNode {
  const close = (): void => leave(report)
  return (
    <Dialog title="Not fully erased" close={close}>
      <Banner tone="bad">
        Ids and actor names are never rewritten. The final scan still found this customer in:
        {report.remaining.map(({ column, rows }) => (
          <p key={column}>
            <code>{column}</code>: {countOf(rows, 'row')}
          </p>
        ))}
      </Banner>
      <div className="dialog-buttons">
        <button type="button" className="button" onClick={close}>
          Close
        </button>
      </div>
    </Dialog>
  )
}

function Erasure({ plan }: { plan: Plan }): ReactNode {
  const { orders, events, bodies, evidence, requests, active, unfinished, kept_ids: kept } = plan
  return (
    <>
      <p>
        Deletes event bodies ({bodies}), provider responses ({evidence}) and outgoing requests (
        {requests}) for {countOf(orders, 'order')} and {countOf(events, 'event')}. Ids, hashes and
        decisions are kept under a pseudonym.
      </p>
      {active.length > 0 && (
        <p>
          The customer loses access to{' '}
          {active.map(({ entitlement }) => visibleText(entitlement)).join(', ')}.
        </p>
      )}
      {unfinished.length > 0 && (
        <p>
          These must finish first:{' '}
          {unfinished
            .map(({ kind, id, state }) => `${kind} ${visibleText(id)} (${state})`)
            .join(', ')}
          .
        </p>
      )}
      {kept.length > 0 && (
        <p>
          These ids contain personal data and cannot be changed: {kept.map(visibleText).join(', ')}.
        </p>
      )}
    </>
  )
}
