/** The kind of finding that takings open. */
import { findingMaker, type FindingMaker, type KindTable } from '../workflow/kinds/kind.ts'

export const takingsFindingKinds: KindTable<'unexplained_money'> = {
  unexplained_money: {
    class: 'contradiction',
    severity: 'high',
    meaning:
      'Stripe has a payment, sale, refund or dispute that nothing in the ledger explains, `gather.overdueMs` after [takings](takings.md) first read it.',
    cause: (evidence) =>
      /\b(?:payment|sale) /.test(String(evidence['lines']))
        ? 'Stripe took {amount}, and nothing shows that the buyer was served.'
        : 'Stripe has a refund or dispute of {amount} that the ledger lacks.',
    advice:
      'Run `hookledger explain` with its sale or payment. If `creates` should get the sale, run `hookledger takings confirm SALE`. Otherwise serve or refund the buyer yourself, and dismiss this.',
    repairs: null,
    unserved: 'Stripe has money that the ledger does not explain',
    isUnservedDespiteAccess: true,
  },
}

export const finding: FindingMaker<'unexplained_money'> = findingMaker(takingsFindingKinds)
