/** The questions of "Already delivered" about one sale: what was done by hand, and who gives what is left. */
import { useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import type { Answer, Input } from '../../api.ts'
import { Banner } from '../../components/banner.tsx'
import { Choice } from '../../components/choice.tsx'
import { Field } from '../../components/field.tsx'
import { ProblemBanner } from '../../components/problem.tsx'
import { linkTo } from '../../links.ts'
import { useGet } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'

type Question = Answer<'GET /takings/question'>
type Choices = Omit<Input<'POST /takings/delivered'>['body'], 'sales' | 'reason'>
type Done = 'handler' | 'both' | 'sale'

const billingGivesNothing =
  'Billing gives no credits, also in later months, and no one-time access.'

export interface AnswerForm {
  readonly fields: ReactNode
  /** Null until every question is answered. */
  readonly choices: Choices | null
}

/** @param isOfHandler the owner has already said that they did the handler's work */
export function useAnswerForm(sale: string | undefined, isOfHandler = false): AnswerForm {
  const read = useGet(
    'GET /takings/question',
    { query: { sale: sale ?? '' } },
    { enabled: sale !== undefined, refresh: false },
  )
  const [chosen, setDone] = useState<Done>()
  const [givesRest, setGivesRest] = useState(true)
  const [typed, setTyped] = useState(new Map<string, string>())
  const question = read.isPlaceholderData ? undefined : read.data
  if (sale === undefined) return { fields: null, choices: {} }
  if (question === undefined)
    return {
      fields: read.error ? <ProblemBanner problem={read.error} /> : <p>Reading the sale…</p>,
      choices: null,
    }
  const { feature, refusal, granted, credits } = question
  const asksHandler = feature !== 'handlers' && (isOfHandler || question.handlers.length > 0)
  if (refusal !== null)
    return {
      fields: (
        <Banner tone="warn">
          The sale cannot be marked as delivered, because {visibleText(refusal)}.
          {question.unsent_calls.map((call) => (
            <UnsentCall key={call.operation_id} {...call} />
          ))}
        </Banner>
      ),
      choices: asksHandler ? { handler: true } : null,
    }
  const done = asksHandler ? chosen : 'sale'
  const asksBilling = feature === 'billing' && !granted && (done === 'both' || done === 'sale')
  const fields = (
    <>
      {asksHandler && <WhatWasDone {...{ isOfHandler, done, setDone }} />}
      {asksBilling && <WhoGives {...{ question, givesRest, setGivesRest }} />}
      {asksBilling &&
        givesRest &&
        credits.map((credit) => (
          <Field
            key={credit}
            type="number"
            label={`How many ${visibleText(credit)} have you given for it?`}
            value={typed.get(credit) ?? ''}
            set={(value) => setTyped(new Map(typed).set(credit, value))}
          />
        ))}
    </>
  )
  if (done === undefined) return { fields, choices: null }
  if (done === 'handler') return { fields, choices: { handler: true } }
  const handler = done === 'both'
  if (!asksBilling || !givesRest) return { fields, choices: { handler, myself: true } }
  const isStated = credits.every((credit) => /^\d{1,15}$/.test(typed.get(credit) ?? ''))
  const given = Object.fromEntries(credits.map((credit) => [credit, Number(typed.get(credit))]))
  return { fields, choices: isStated ? { handler, rest: true, given } : null }
}

/** Several sales cannot state their own numbers, so billing can only leave all of them to the owner. */
export function useFormOfSeveral(first: string | undefined): AnswerForm {
  const read = useGet(
    'GET /takings/question',
    { query: { sale: first ?? '' } },
    { enabled: first !== undefined, refresh: false },
  )
  const [myself, setMyself] = useState(false)
  if (read.data === undefined)
    return { fields: <ProblemBanner problem={read.error} />, choices: null }
  if (read.data.feature !== 'billing') return { fields: null, choices: {} }
  const fields = (
    <fieldset className="choices">
      <legend>Who gives what is left?</legend>
      <Choice
        group="gives"
        name="I give all of it myself"
        checked={myself}
        choose={() => setMyself(true)}
      >
        {billingGivesNothing} To have billing give the rest, choose one sale at a time.
      </Choice>
    </fieldset>
  )
  return { fields, choices: myself ? { myself } : null }
}

function UnsentCall({ operation_id, dead }: Question['unsent_calls'][number]): ReactNode {
  return (
    <p>
      <Link to={linkTo('operation', { operation_id })}>A message or request of this sale</Link>{' '}
      {dead
        ? 'has failed, and may still be retried. If you have done that work, open it and discard it.'
        : 'will still be sent, so do not do that work by hand.'}
    </p>
  )
}

function WhatWasDone(props: {
  isOfHandler: boolean
  done: Done | undefined
  setDone(done: Done): void
}): ReactNode {
  const option = (value: Done, name: string, text: string): ReactNode => (
    <Choice
      group="done"
      name={name}
      checked={props.done === value}
      choose={() => props.setDone(value)}
    >
      {text}
    </Choice>
  )
  return (
    <fieldset className="choices">
      <legend>
        {props.isOfHandler ? 'Have you also delivered the sale?' : 'What have you done by hand?'}
      </legend>
      {option(
        'handler',
        'Only the handler’s work',
        'The handler is skipped, and the sale is delivered as usual.',
      )}
      {option(
        'both',
        'The handler’s work and the sale',
        'Choose this also if you have given only a part of the sale.',
      )}
      {!props.isOfHandler &&
        option(
          'sale',
          'Only the sale',
          'The handler still runs when its event is retried or replayed.',
        )}
    </fieldset>
  )
}

function WhoGives(props: {
  question: Question
  givesRest: boolean
  setGivesRest(value: boolean): void
}): ReactNode {
  const { gives, manual_grants: manual } = props.question
  return (
    <>
      {gives !== null && gives.length > 0 && <p>The sale gives {visibleText(gives.join(', '))}.</p>}
      {manual !== null && (
        <p>Manual grants since the payment: {visibleText(manual.join('; ') || 'none')}.</p>
      )}
      <fieldset className="choices">
        <legend>Who gives what is left?</legend>
        <Choice
          group="gives"
          name="Give the rest"
          checked={props.givesRest}
          choose={() => props.setGivesRest(true)}
        >
          Billing grants the whole sale without its paid hook, and takes back the credits that you
          state below. Credits that you give afterwards are a gift.
        </Choice>
        <Choice
          group="gives"
          name="I give all of it myself"
          checked={!props.givesRest}
          choose={() => props.setGivesRest(false)}
        >
          {billingGivesNothing}
        </Choice>
      </fieldset>
    </>
  )
}
