/** The plan, what happens to it next, and its actions. */
import { cancellation, useQuestion } from './dialog'
import { capitalized, date, humanized, money, number } from './format'
import { client, useBilling, useNames, type Account, type Statement } from './state'
import { texts } from './texts'
import { Leave, Note } from './ui'

export const hasFailed = ({ status }: Account) => status === 'past_due' || status === 'lapsed'

/** A statement has a currency wherever it has an amount. */
function amountIn(statement: Statement | undefined, amount: number | null | undefined) {
  const { currency, exponent = 2 } = statement ?? {}
  return currency && typeof amount === 'number' ? money(amount, { currency, exponent }) : undefined
}

function chargeText(statement: Statement, charge: Statement['next'], isLast = false): string {
  if (!charge) return ''
  const [amount, day] = [amountIn(statement, charge.amount), date(charge.at)]
  if (!amount || (isLast && charge.amount === 0))
    return isLast ? texts.unbilledOn(day) : texts.renews(day)
  const text = (isLast ? texts.lastCharge : texts.nextCharge)(amount, day)
  return charge.hasUsage ? `${text} ${texts.plusUsage}` : text
}

/** For a renewal whose amount the provider does not preview. */
function priceText(statement: Statement): string | false {
  const [item, another] = statement.items
  const amount = amountIn(statement, item?.total)
  if (!item?.total || !amount || another) return false
  const notes = [texts.tax(item.tax ?? null), statement.isDiscounted && texts.beforeDiscount]
  return texts.planPrice(amount, notes.filter(Boolean).join(', '))
}

/** Where the plan stands, in one or two sentences. */
export function outlook({ status, plan, accessUntil }: Account, statement?: Statement): string {
  const { owed } = statement ?? {}
  const inAll = owed && owed.total > owed.amount && amountIn(statement, owed.total)
  const failed = [
    texts.failed(amountIn(statement, owed?.amount)),
    texts.failure[owed?.failure ?? ''],
    inAll && texts.owedInAll(inAll),
  ]
  const until = accessUntil ? date(accessUntil) : undefined
  const lasts = until && Date.parse(accessUntil ?? '') > Date.now() && texts.accessUntil(until)
  const renewal = !statement && !plan?.isCollectionPaused && plan?.periodEnd
  const sentences = {
    confirming: [texts.confirming],
    paused: [texts.paused, lasts],
    lapsed: [...failed, texts.lapsed],
    past_due: [...failed, until && texts.payBy(until)],
    ending: [until && texts.ends(until)],
    trialing: [plan?.trialEnd && texts.trialEnds(date(plan.trialEnd))],
    active: [renewal && texts.renews(date(renewal))],
    granted: [lasts || texts.granted],
    ended: [texts.ended(until)],
    none: [texts.none],
  }
  return sentences[status].filter(Boolean).join(' ')
}

/** It opens the unpaid invoice. The buyer can click before the statement, which has the link, has loaded. */
function Pay({ change = false }: { change?: boolean }) {
  const { statement } = useBilling()
  const urlIn = (of?: Statement) => (change ? of?.changeUrl : of?.owed?.url)
  const link = async () => {
    const url = urlIn(statement) ?? urlIn(await client.statement())
    return url ? { url } : client.portal({ flow: 'payment_method' })
  }
  return (
    <Leave primary to={link}>
      {texts.pay}
    </Leave>
  )
}

export function Plan({ account }: { account: Account }) {
  const { shelf, statement } = useBilling()
  const { describe, labelOf } = useNames()
  const [ask, dialog] = useQuestion()
  const { status, plan, scheduled, unpaidChange, pending, canManage } = account
  const { owed, next = null, paymentMethod: method, withoutPaymentMethod } = statement ?? {}
  const can: Partial<Account['can']> = canManage ? account.can : {}
  const isOwing = hasFailed(account) || status === 'confirming'
  const isLast = !plan || (next !== null && plan.endsAt !== null && next.at >= plan.endsAt)
  const summary = [
    !isOwing && outlook(account, statement),
    status !== 'paused' && plan?.isCollectionPaused && texts.collectionPaused,
    statement && chargeText(statement, next, isLast),
    statement && next?.amount === null && !isLast && !scheduled && priceText(statement),
  ].filter(Boolean)
  // A switch such as single sign-on counts once per seat, and is no limit.
  const isLimit = (name: string) =>
    [...(shelf?.offers ?? []), shelf?.free].some((each) => (each?.entitlements[name] ?? 0) > 1)
  const limits = Object.entries(account.entitlements).flatMap(([name, limit = 0]) =>
    limit > 1 && isLimit(name)
      ? `${limit >= 1e15 ? texts.unlimited.toLowerCase() : number(limit)} ${labelOf(name)}`
      : [],
  )
  const isRetired = plan && shelf && !shelf.offers.some(({ product }) => product === plan.product)
  const without = status === 'granted' ? texts.access : shelf?.free ? texts.free : texts.noPlan
  const earlier = !isOwing && amountIn(statement, owed?.amount)

  const card = (label: string) => (
    <Leave to={() => client.portal({ flow: 'payment_method' })}>{label}</Leave>
  )
  const keep = can.keep && (
    <button
      onClick={() =>
        ask({
          title: texts.keep,
          text: texts.keepTerms,
          done: texts.done.keep,
          act: ({ revision }) => client.keep({ revision }),
        })
      }
    >
      {texts.keep}
    </button>
  )
  const resume = () =>
    ask({
      title: texts.resume,
      done: texts.done.resume,
      text: `${texts.nothingDue} ${
        statement
          ? chargeText(statement, statement.nextIfResumed)
          : plan?.periodEnd
            ? texts.renews(date(plan.periodEnd))
            : ''
      }`,
      act: ({ revision }) => client.resume({ revision }),
    })
  const tone = hasFailed(account) ? 'hl-bad' : status === 'active' ? 'hl-good' : ''
  return (
    <section className="hl-card" aria-label={texts.yourPlan} data-status={status}>
      <h2 className="hl-muted">{texts.yourPlan}</h2>
      <p className="hl-row" role="status">
        <strong className="hl-title">{plan ? describe(plan.items) : without}</strong>
        {status !== 'none' && <span className={`hl-badge ${tone}`}>{texts.status[status]}</span>}
      </p>
      {isOwing && (
        <Note tone={hasFailed(account) ? 'bad' : undefined} action={can.pay && <Pay />}>
          {outlook(account, statement)}
        </Note>
      )}
      {summary.length > 0 && <p>{summary.join(' ')}</p>}
      {earlier && (
        <Note tone="bad" action={<Pay />}>
          {texts.stillOwed(earlier)}
        </Note>
      )}
      {withoutPaymentMethod && status === 'trialing' && (
        <Note action={card(texts.addCard)}>{texts.withoutCard[withoutPaymentMethod]}</Note>
      )}
      {unpaidChange && (
        <Note
          tone="bad"
          action={
            <>
              {can.pay && <Pay change />}
              {keep}
            </>
          }
        >
          {texts.unpaidChange(describe(unpaidChange.items))}
        </Note>
      )}
      {scheduled && (
        <Note action={keep}>{texts.scheduled(describe(scheduled.items), date(scheduled.at))}</Note>
      )}
      {pending && status !== 'confirming' && <Note>{texts.pending[pending]}</Note>}
      <div className="hl-tight hl-muted">
        {limits.length > 0 && <p>{texts.limits(limits.join(', '))}</p>}
        {method && (
          <p>{texts.paysWith(capitalized(humanized(method.brand ?? method.type)), method.last4)}</p>
        )}
        {isRetired && <p>{texts.retired}</p>}
        {account.otherSubscriptions > 0 && <p>{texts.others}</p>}
        {!canManage && <p>{texts.readOnly}</p>}
      </div>
      <div className="hl-row">
        {can.resume && (
          <button className="hl-primary" onClick={resume}>
            {texts.resume}
          </button>
        )}
        {can.portal && !(withoutPaymentMethod && status === 'trialing') && card(texts.card)}
        {can.portal && <Leave to={() => client.portal()}>{texts.portal}</Leave>}
        {can.cancel && <button onClick={() => ask(cancellation)}>{texts.cancel}</button>}
      </div>
      {dialog}
    </section>
  )
}
