/** Small parts that every section uses. */
import type { BillingClientError } from 'hookledger/client'
import { createContext, useEffect, useRef, useState, type ReactNode } from 'react'
import { Copy, type PageProps } from './state'
import { styles } from './styles'
import { texts } from './texts'

export const leave = ({ url }: { url: string }) => window.location.assign(url)

/** Runs one request at a time, and turns its failure into a text. */
export function useRun() {
  const running = useRef(false)
  const [state, setState] = useState({ isBusy: false, code: '', error: '' })
  const run = async (work: () => Promise<unknown>) => {
    if (running.current) return
    running.current = true
    setState({ isBusy: true, code: '', error: '' })
    const failure = await work().then(
      () => ({ code: '', error: '' }),
      ({ code, message }: BillingClientError) => ({
        code,
        error: code === 'HKL_BUYER_REFUSED' ? message : (texts.problems[code] ?? texts.problem),
      }),
    )
    running.current = false
    setState({ isBusy: false, ...failure })
  }
  return { run, ...state }
}

/** A button that leads to a page of the provider. */
export function Leave({
  to,
  primary,
  children,
}: {
  to(): Promise<{ url: string }>
  primary?: boolean
  children: string
}) {
  const { run, error, isBusy } = useRun()
  return (
    <>
      <button
        className={primary ? 'hl-primary' : ''}
        aria-busy={isBusy}
        onClick={() => run(() => to().then(leave))}
      >
        {children}
      </button>
      {error && <span role="alert">{error}</span>}
    </>
  )
}

export function Note({
  tone,
  action,
  children,
}: {
  tone?: 'good' | 'bad' | undefined
  action?: ReactNode
  children: string
}) {
  return (
    <div className={`hl-note hl-row ${tone ? `hl-${tone}` : ''}`}>
      <p role={tone === 'bad' ? 'alert' : 'status'}>{children}</p>
      {action}
    </div>
  )
}

/** What became of a dialog. */
export interface Outcome {
  text: string
  tone?: 'good' | 'bad'
}

/** Shows an outcome at the top of the page. It takes the focus, because the dialog's button has often gone. */
export const Announce = createContext<(outcome: Outcome) => void>(() => {})

export function Frame({ children, ...copy }: PageProps & { children: ReactNode }) {
  const [outcome, announce] = useState<Outcome>()
  const shown = useRef<HTMLDivElement>(null)
  useEffect(() => {
    shown.current?.focus({ preventScroll: true })
    shown.current?.scrollIntoView({ block: 'center' })
  }, [outcome])
  return (
    <Copy.Provider value={copy}>
      <div className="hl">
        <style>{styles}</style>
        {outcome && (
          <div ref={shown} tabIndex={-1}>
            <Note tone={outcome.tone}>{outcome.text}</Note>
          </div>
        )}
        <Announce.Provider value={announce}>{children}</Announce.Provider>
      </div>
    </Copy.Provider>
  )
}
