/**
 * Counts what each buyer received, from any code or by hand. It knows only the life's purchases, and the problems that
 * the owner can see: findings, groups of skipped sales and the causes of `status`.
 */
import { demand } from '../oracle/history.ts'

const describe = ({ ids, product, received }) => ({ ids, product, received })

/** Whether a problem has one of the purchase's ids. */
export function names(problem, { ids, subscription, customer }) {
  const words = JSON.stringify(problem.about).match(/[\w-]+/g) ?? []
  return [...ids, subscription, customer].some((id) => words.includes(id))
}

/** A cause with a count names nobody, so it covers the purchases that the life has exposed to its kind. */
export const covers = (problem, purchase) =>
  names(problem, purchase) || purchase.countedBy.has(problem.kind)

const isOwed = ({ due, received, lacks }) => received.length < due || lacks !== undefined

const isJustified = ({ kind, about }, purchase) =>
  isOwed(purchase) ||
  purchase.isInDoubt ||
  (kind === 'wait_overdue' && purchase.awaitsRest) ||
  // The row of a delivery by hand is open until the owner marks it.
  (kind === 'row_differs' && JSON.stringify(about).includes('its row is still open'))

export function checkOnce(purchases) {
  for (const purchase of purchases) {
    const { due, received } = purchase
    const rule = due === 0 ? 'served without a payment' : 'served twice'
    demand(received.length <= due, `${rule} (${received.join(', ')})`, describe(purchase))
  }
}

export function checkCovered(purchases, problems) {
  for (const purchase of purchases.filter(isOwed))
    demand(
      problems.some((problem) => covers(problem, purchase)),
      `no problem covers a buyer who lacks ${purchase.lacks ?? 'the goods'}`,
      { ...describe(purchase), problems },
    )
}

/**
 * A problem must be about a buyer who is owed something, or of whom Hookledger cannot know that. `expected` has the
 * kinds that the life has caused for the whole shop.
 */
export function checkProblems(purchases, problems, expected) {
  for (const problem of problems.filter(({ kind }) => !expected.has(kind)))
    demand(
      purchases.some((each) => covers(problem, each) && isJustified(problem, each)),
      `false alarm (${problem.kind})`,
      problem,
    )
}

/** After the owner has followed all advice. */
export function checkSettled(purchases, problems) {
  const owed = purchases.filter(isOwed).map(describe)
  demand(owed.length === 0, 'the advice leaves a buyer unserved', { owed, problems })
  demand(problems.length === 0, `the advice does not end ${problems[0]?.kind}`, problems)
}
