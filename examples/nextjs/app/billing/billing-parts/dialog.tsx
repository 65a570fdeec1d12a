/** The dialog in which the buyer agrees to an action and its terms. */
import type { BillingClientError, Choice } from 'hookledger/client'
import { useEffect, useId, useRef, useState, type ReactNode } from 'react'
import { date, money } from './format'
import { client, useNames, type Account } from './state'
import { texts } from './texts'
import { Leave, leave, Note, useRun } from './ui'

type Quote = Awaited<ReturnType<typeof client.quote>>
type Action = Awaited<ReturnType<typeof client.change>>

/** What a dialog asks before an action. */
export interface Question {
  title: string
  text?: string
  quoted?: Choice | { cancel: true }
  act(agreed: {
    revision?: string | undefined
    dueNow: number | null
    dueNext: number | null
    promotionCode?: string | undefined
    feedback: string
  }): Promise<Action | void>
}

export const cancellation: Question = {
  title: texts.cancelTitle,
  quoted: { cancel: true },
  act: ({ revision, feedback }) => client.cancel({ revision, feedback }),
}

export function useQuestion(): [(question: Question) => void, ReactNode] {
  const [question, ask] = useState<Question>()
  return [ask, question && <Confirmation {...question} onClose={() => ask(undefined)} />]
}

function Confirmation({ title, text, quoted, act, onClose }: Question & { onClose(): void }) {
  // The buyer agrees on the account as it was when the dialog opened.
  const [{ account, statement }] = useState(client.snapshot)
  const revision = account?.revision
  const [quote, setQuote] = useState<Quote & { promotionCode?: string | undefined }>()
  const [feedback, setFeedback] = useState('')
  const { run, error, code, isBusy } = useRun()
  const dialog = useRef<HTMLDialogElement>(null)
  const heading = useId()
  const isCancel = quoted !== undefined && 'cancel' in quoted
  const fetchQuote = async (promotionCode?: string) => {
    const fetched = quoted && (await client.quote({ ...quoted, promotionCode, revision }))
    if (fetched?.refusal) throw fetched.refusal
    setQuote(fetched && { ...fetched, promotionCode })
  }
  useEffect(() => {
    if (dialog.current?.open) return
    dialog.current?.showModal()
    void run(fetchQuote)
    // eslint-disable-next-line react-hooks/exhaustive-deps -- It runs once, when the dialog opens.
  }, [])
  const confirm = async () => {
    const { dueNow = null, next, promotionCode } = quote ?? {}
    const dueNext = next?.amount ?? null
    const result = await act({ revision, dueNow, dueNext, promotionCode, feedback }).catch(
      async (failure: BillingClientError) => {
        if (failure.code === 'HKL_BUYER_STALE') {
          setQuote(undefined)
          await fetchQuote(promotionCode)
        }
        throw failure
      },
    )
    if (result?.status === 'refused') throw result
    dialog.current?.close()
    if (result?.status === 'needs_payment') leave(result)
  }
  return (
    <dialog
      ref={dialog}
      aria-labelledby={heading}
      onClose={onClose}
      onCancel={(event) => isBusy && event.preventDefault()}
    >
      <div className="hl-card">
        <h2 id={heading}>{title}</h2>
        <div className="hl-terms" aria-live="polite">
          {text && <p>{text}</p>}
          {quoted && !quote && !error && <p>{texts.loading}</p>}
          {quote && account && <Terms quote={quote} account={account} isCancel={isCancel} />}
        </div>
        {statement?.takesPromotionCode && !isCancel && quote?.when === 'now' && (
          <CodeField apply={(typed) => run(() => fetchQuote(typed || undefined))} />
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
            onClick={() => run(confirm)}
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
