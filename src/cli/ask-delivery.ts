/** The questions of "Already delivered" for a person at a terminal. None has a default that gives or withholds anything. */
import { printable } from '../base/telemetry/printable.ts'
import type { AnswerChoices } from '../monitoring/manual-deliveries/answers.ts'
import type { DeliveryQuestion } from '../monitoring/manual-deliveries/question.ts'
import { ask } from './ask.ts'
import { usageError } from './command.ts'
import { HookledgerError } from '../base/core/errors.ts'
import { flag } from './args.ts'

/** Returns the index of the chosen option. @throws HookledgerError HKL_CLI_USAGE for any other input */
export async function choose(
  question: string,
  options: readonly string[],
  fallback?: number,
): Promise<number> {
  const listed = options.map((each, at) => `  ${at + 1}. ${each}`)
  const prompt =
    fallback === undefined ? 'Choose a number: ' : `Choose a number (${fallback + 1}): `
  const typed = await ask([question, ...listed, prompt].join('\n'))
  const index = typed === '' ? fallback : Number(typed) - 1
  if (index !== undefined && options[index] !== undefined) return index
  throw usageError('nothing was changed, because none of the options was chosen')
}

export async function askChoices(sale: string, question: DeliveryQuestion): Promise<AnswerChoices> {
  const { feature, handlers } = question
  const name = printable(sale)
  const handler = feature !== 'handlers' && handlers.length > 0
  if (!handler) return feature === 'billing' ? askBilling(name, question) : {}
  const work = `the work of the handler for ${printable(handlers.join(' and '))}`
  const done = await choose(`What have you done by hand for ${name}?`, [
    `Only ${work}. The sale is then delivered as usual.`,
    'That work, and I have delivered the sale or a part of it.',
    'I have delivered the sale or a part of it, but the handler must still run.',
  ])
  if (done === 0) return { handler }
  const ofSale = feature === 'billing' ? await askBilling(name, question) : { myself: true }
  return { ...ofSale, handler: done === 1 }
}

async function askBilling(name: string, question: DeliveryQuestion): Promise<AnswerChoices> {
  const { gives, manual_grants: manual, credits } = question
  // Billing has granted every line, so the answer is about a credit that the sale lacks.
  if (question.granted) return {}
  const known = [
    gives?.length && `${name} gives ${printable(gives.join(', '))}.`,
    manual &&
      `Its buyer's manual grants since the payment: ${printable(manual.join('; ') || 'none')}.`,
  ]
  const choice = await choose(
    [...known.filter(Boolean), `Who gives what is left of ${name}?`].join('\n'),
    [
      'Give the rest. Billing grants the whole sale without its paid hook, and takes back the credits that you have given.',
      'I give all of it myself. Billing gives no credits, also in later months, and no one-time access.',
    ],
  )
  if (choice === 1) return { myself: true }
  const given: [string, number][] = []
  for (const credit of credits)
    given.push([
      credit,
      numberOf(await ask(`How many ${printable(credit)} have you given for it? `)),
    ])
  return { rest: true, given: Object.fromEntries(given) }
}

export const unrelatedArg: ReturnType<typeof flag> = flag(
  'State that this is not for a sale or refund of the customer that billing has still to record',
)

/** Makes a change of credits. If that is refused because of a failing sale or refund, a person is asked about it. */
export async function askingIfRelated<Result>(
  mayAsk: boolean,
  unrelated: boolean | undefined,
  change: (unrelated: boolean | undefined) => Promise<Result>,
): Promise<Result> {
  return change(unrelated).catch(async (error: unknown) => {
    if (!mayAsk || !(error instanceof HookledgerError) || error.code !== 'HKL_SALE_UNANSWERED')
      throw error
    const chosen = await choose(
      'Billing has still to record a sale or refund of this customer, and then changes their credits by itself. What is your change for?',
      [
        'That sale or refund. Change nothing, and show me what to do.',
        'Something else, such as a gift.',
      ],
    )
    if (chosen === 0) throw error
    return change(true)
  })
}

/** @throws HookledgerError HKL_CLI_USAGE */
export function numberOf(typed: string): number {
  if (/^\d{1,15}$/.test(typed)) return Number(typed)
  throw usageError(
    `nothing was changed, because ${JSON.stringify(typed.slice(0, 40))} is not a number of credits: give a whole number, such as 0 or 500`,
  )
}
