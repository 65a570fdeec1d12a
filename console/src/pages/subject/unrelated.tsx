/** Asks whether credits that are given or taken by hand are for a sale or refund that still fails. */
import { useState, type ReactNode } from 'react'
import { Choice } from '../../components/choice.tsx'
import { Problem } from '../../problem.ts'

const questions = {
  give: {
    legend: 'This buyer has a sale or refund that is not recorded yet. Are these credits for it?',
    instead:
      'The buyer would get them twice. Cancel, and choose Already delivered on that sale, which can give the credits.',
  },
  take: {
    legend: 'This buyer has a sale or refund that is not recorded yet. Is this for it?',
    instead:
      'The buyer would lose them twice. Cancel, because the refund takes its credits back as soon as it is recorded.',
  },
}

interface Unrelated {
  readonly question: ReactNode
  readonly isReady: boolean
  /** Sends the request. The server's refusal brings up the question. */
  readonly send: <Result>(
    request: (answer: { unrelated?: true }) => Promise<Result>,
  ) => Promise<Result>
}

export function useUnrelated(action: keyof typeof questions): Unrelated {
  const [state, setState] = useState<'unasked' | 'asked' | 'related' | 'unrelated'>('unasked')
  const { legend, instead } = questions[action]
  const option = (value: typeof state, name: string, text: string): ReactNode => (
    <Choice group="related" name={name} checked={state === value} choose={() => setState(value)}>
      {text}
    </Choice>
  )
  return {
    isReady: state === 'unasked' || state === 'unrelated',
    question: state !== 'unasked' && (
      <fieldset className="choices">
        <legend>{legend}</legend>
        {option('related', 'Yes, for that', instead)}
        {option('unrelated', 'No, for something else', 'The sale or refund still counts in full.')}
      </fieldset>
    ),
    send: (request) =>
      request(state === 'unrelated' ? { unrelated: true } : {}).catch((error: unknown) => {
        if (!(error instanceof Problem && error.code === 'HKL_SALE_UNANSWERED')) throw error
        setState('asked')
        throw new Problem(202, '', 'Nothing was changed. Answer the question above.')
      }),
  }
}
