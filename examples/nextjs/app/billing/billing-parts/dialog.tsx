/** The dialog in which the buyer agrees to an action and its terms. */
import type { BillingClientError, Choice } from 'hookledger/client'
import { useContext, useEffect, useId, useRef, useState, type ReactNode } from 'react'
import { date, money } from './format'
import { client, useNames, type Account } from './state'
import { texts } from './texts'
import { Announce, Leave, leave, Note, useRun, type Outcome } from './ui'

type Quote = Awaited<ReturnType<typeof client.quote>>
type Action = Awaited<ReturnType<typeof client.change>>

/** What a dialog asks before an action. Its functions get the account as it is when the terms are shown. */
export interface Question {
  title: string
  text?: string
  /** The confirmation afterwards. */
  done: string
  quoted?(account: Account): Choice | { cancel: true }
  /** Why a change would wait for the period's end. */
  cause?(account: Account): string
  act(
    agreed: {
      revision: string
      dueNow: number | null
      dueNext: number | null
      promotionCode?: string | undefined
      feedback: string
    },
    account: Account,
  ): Promise<Action | void>
}

export const cancellation: Question = {
  title: texts.cancelTitle,
  done: texts.done.cancel,
  quoted: () => ({ cancel: true }),
  act: ({ revision, feedback }) => client.cancel({ revision, feedback }),
}

export function useQuestion(): [(question: Question) => void, ReactNode] {
  const [asked, setAsked] = useState<{ question: Question; opened: Account }>()
  const ask = (question: Question) => {
    const { account } = client.snapshot()
    if (account) setAsked({ question, opened: account })
  }
  return [ask, asked && <Confirmation {...asked} onClose={() => setAsked(undefined)} />]
}

const isStale = (failure: unknown) => (failure as BillingClientError).code === 'HKL_BUYER_STALE'
const outdated: Outcome = { text: texts.outdated, tone: 'bad' }

/** The terms on show, and the account that they are for. The buyer agrees to nothing else. */
function useTerms(
  { quoted, act, done }: Question,
  opened: Account,
  close: (outcome?: Outcome) => void,
) {
  const [{ account, quote, promotionCode }, show] = useState<{
    account: Account
    quote?: Quote | undefined
    promotionCode?: string | undefined
  }>({ account: opened })
  const fetchQuote = async (account: Account, promotionCode?: string) => {
    const { revision } = account
    const quote = quoted && (await client.quote({ ...quoted(account), promotionCode, revision }))
    if (quote?.refusal) throw quote.refusal
    show({ account, quote, promotionCode })
  }
  /** After a change elsewhere, it asks again with new terms. It gives up without a quote, or on another subscription. */
  const orAskAgain = (work: Promise<void>, code?: string) =>
    work.catch(async (failure: unknown) => {
      if (!isStale(failure)) throw failure
      show({ account })
      const present = await client.account()
      if (!quoted || !present || present.plan?.order !== opened.plan?.order) return close(outdated)
      await fetchQuote(present, code).catch((again: unknown) => {
        if (!isStale(again)) throw again
        close(outdated)
      })
      throw failure
    })
  const agree = async (feedback: string) => {
    const amounts = { dueNow: quote?.dueNow ?? null, dueNext: quote?.next?.amount ?? null }
    const { revision } = account
    const result = await act({ ...amounts, revision, promotionCode, feedback }, account)
    if (result?.status === 'refused') throw result
    if (result?.status === 'pending') return close({ text: texts.done.pending })
    if (result?.status !== 'needs_payment') return close({ text: done, tone: 'good' })
    close()
    leave(result)
  }
  return {
    account,
    quote,
    load: (code?: string) => orAskAgain(fetchQuote(account, code), code),
    confirm: (feedback: string) => orAskAgain(agree(feedback), promotionCode),
  }
}

function Confirmation({
  question,
  opened,
  onClose,
}: {
  question: Question
  opened: Account
  onClose(): void
}) {
  const { title, text, quoted, cause } = question
  const [{ statement }] = useState(client.snapshot)
  const [feedback, setFeedback] = useState('')
  const { run, error, code, isBusy } = useRun()
  const announce = useContext(Announce)
  const dialog = useRef<HTMLDialogElement>(null)
  const terms = useRef<HTMLDivElement>(null)
  const heading = useId()
  const isCancel = question === cancellation
  const { account, quote, load, confirm } = useTerms(question, opened, (outcome) => {
    dialog.current?.close('finished')
    if (outcome) announce({ ...outcome })
  })
  useEffect(() => {
    if (dialog.current?.open) return
    dialog.current?.showModal()
    terms.current?.focus()
    void run(load)
    // eslint-disable-next-line react-hooks/exhaustive-deps -- It runs once, when the dialog opens.
  }, [])
  // The button is disabled while new terms load, which would drop the focus.
  useEffect(() => {
    if (code === 'HKL_BUYER_STALE' || (code && !quote)) terms.current?.focus()
  }, [code, quote])
  const closed = () => {
    const hasChanged = client.snapshot().account?.revision !== opened.revision
    if (hasChanged && !dialog.current?.returnValue) announce({ ...outdated })
    onClose()
  }
  return (
    <dialog
      ref={dialog}
      aria-labelledby={heading}
      onClose={closed}
      onCancel={(event) => isBusy && event.preventDefault()}
    >
      <div className="hl-card">
        <h2 id={heading}>{title}</h2>
        <div ref={terms} className="hl-terms" aria-live="polite" tabIndex={-1}>
          {text && <p>{text}</p>}
          {quoted && !quote && !error && <p>{texts.loading}</p>}
          {cause && quote?.when === 'period_end' && <p>{texts.waits(cause(account))}</p>}
          {quote && <Terms quote={quote} account={account} isCancel={isCancel} />}
        </div>
        {statement?.takesPromotionCode && !isCancel && quote?.when === 'now' && (
          <CodeField apply={(typed) => run(() => load(typed || undefined))} />
        )}
        {isCancel && (
          <label>
            {texts.feedback}
            <textarea
              maxLength={500}
              rows={2}
              value={feedback}
              onChange={({ target }) => setFeedback(target.value)}
            />
          </label>
        )}
        {error && (
          <Note
            tone="bad"
            action={
              /declined|no_payment/.test(code) ? (
                <Leave to={() => client.portal({ flow: 'payment_method' })}>{texts.card}</Leave>
              ) : (
                /UNSUPPORTED|unpaid/.test(code) && (
                  <Leave to={() => client.portal()}>{texts.portal}</Leave>
                )
              )
            }
          >
            {error}
          </Note>
        )}
        <div className="hl-row hl-end">
          <button onClick={() => dialog.current?.close()}>{texts.back}</button>
          <button
            className="hl-primary"
            disabled={quoted && !quote}
            aria-busy={isBusy}
            onClick={() => run(() => confirm(feedback))}
          >
            {isCancel
              ? texts.cancel
              : quote?.dueNow
                ? texts.confirmPay(money(quote.dueNow, quote))
                : texts.confirm}
          </button>
        </div>
      </div>
    </dialog>
  )
}

function CodeField({ apply }: { apply(code: string): void }) {
  const [code, setCode] = useState('')
  return (
    <div className="hl-row">
      <input
        type="text"
        aria-label={texts.code}
        placeholder={texts.code}
        maxLength={100}
        value={code}
        onChange={({ target }) => setCode(target.value)}
        onKeyDown={({ key }) => key === 'Enter' && apply(code.trim())}
      />
      <button onClick={() => apply(code.trim())}>{texts.apply}</button>
    </div>
  )
}

function Terms({
  quote,
  account,
  isCancel,
}: {
  quote: Quote
  account: Account
  isCancel: boolean
}) {
  const { labelOf } = useNames()
  const { dueNow, credited, effectiveAt, next } = quote
  const charge = next && next.amount !== null && money(next.amount, quote)
  const unknown = isCancel ? texts.unbilled : next?.at ? texts.prorated : texts.newPeriod
  const rows = [
    [texts.dueToday, dueNow === null ? unknown : money(dueNow, quote)],
    [texts.credited, credited && money(credited, quote)],
    [
      isCancel ? texts.accessEnds : texts.applies,
      quote.when === 'now' ? texts.now : effectiveAt && date(effectiveAt),
    ],
    ...Object.entries(quote.balances).map(([credit, after]) => {
      const added = after - (account.balances[credit] ?? 0)
      const arrives = quote.changesItems && quote.when === 'now' && added > 0
      return arrives ? [texts.arriving(labelOf(credit)), texts.about(added)] : []
    }),
    !next
      ? []
      : quote.renews || !next.at
        ? [
            texts.next(next.at && date(next.at)),
            charge ? texts.withTax(charge, texts.tax(quote.tax)) : texts.onInvoice,
          ]
        : [texts.stillCharged(date(next.at)), (next.amount && charge) || texts.unbilled],
  ].filter(([, value]) => value)
  const notes = [
    quote.resumes && texts.resumes,
    quote.needsPaymentMethod && texts.withoutCard.ends,
    account.scheduled && (quote.keepsSchedule ? texts.stays : texts.replaces),
    Object.values(account.usage).some(({ billable }) => billable) && texts.usageGrows,
    ...Object.entries(quote.balances).map(
      ([credit, after]) => after < 0 && texts.negative(labelOf(credit)),
    ),
    ...quote.losses.map(({ kind }) => texts.losses[kind]),
  ].filter(Boolean)
  return (
    <>
      <dl>
        {rows.map(([label, value]) => (
          <div key={label}>
            <dt>{label}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      {notes.length > 0 && <p className="hl-muted">{notes.join(' ')}</p>}
    </>
  )
}
