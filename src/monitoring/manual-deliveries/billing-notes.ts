/** Says what billing has done, or will not do, after an answer. It reads the ledger, so it reports only what has happened. */
import { phrases } from '../../base/core/stored-phrases.ts'
import {
  readAnsweredSale,
  readTakenBack,
  type TakenBack,
} from '../../billing/calls/answered-sale.ts'
import type { AnswerParts } from './answer-parts.ts'
import type { RecordedDelivery } from './ledger.ts'

export async function billingNotes(
  parts: AnswerParts,
  answer: RecordedDelivery,
): Promise<string[]> {
  const { sale, given } = answer
  const { order, isGranted, gives, credits, manualGrants } = await readAnsweredSale(
    parts,
    [answer],
    false,
  )
  const taken = order && (await readTakenBack(parts.database(), order))
  // A worker may have granted the rest just before the owner changed that choice.
  if (given === null && !taken) {
    if (gives?.length === 0 || order?.state === 'refunded' || order?.state === 'lost') return []
    const lost =
      gives?.join(', ') ?? 'its credits, including those of later months, or its one-time access'
    return [
      `Billing gives nothing for ${sale}, so its buyer will not get ${lost}. To have billing give what you have not, run "${restCommand(sale, credits)}".`,
    ]
  }
  const access = manualGrants?.filter((each) => each.startsWith(phrases.accessTo)) ?? []
  return [
    ...(taken
      ? [`Billing has granted ${sale} without its paid hook.`, ...takenBackNotes(taken)]
      : []),
    ...(isGranted ? [] : [pendingNote(sale, order !== undefined && gives === null)]),
    'Credits that you give from now on are a gift, and are not taken back.',
    ...access.map((each) => `The buyer also has manual ${each}, which a refund does not end.`),
  ]
}

export function restCommand(sale: string, credits: readonly string[]): string {
  const numbers = credits.map((credit) => `${credit}=NUMBER`).join()
  return `hookledger payments delivered ${sale} --rest${numbers && ` --given ${numbers}`}`
}

function pendingNote(sale: string, isUnlisted: boolean): string {
  const when = isUnlisted
    ? 'A price of it is not in the catalogue. Once it is, the next reconciliation grants that'
    : 'It may wait for its user, a worker, the provider or the end of a dispute, which "hookledger explain" shows. Billing then grants it'
  return `Billing has not granted all of ${sale} yet. ${when}, and takes back what you have given.`
}

export function takenBackNotes(taken: readonly TakenBack[]): string[] {
  return taken.map(({ credit, taken: amount, remainder }) =>
    remainder === 0
      ? `It has taken back the ${amount} ${credit} that were given in advance.`
      : `It has taken back ${amount} of the ${amount + remainder} ${credit} that were given in advance. The other ${remainder} were not taken, because the buyer had too few left, or they or the sale's own had expired.`,
  )
}
