/** The verdicts on a fetched sale, and the form in which a fetch stores them. */
import type { CreatesAnswer } from '../../../engine/ledger/creates-answers.ts'
import type { ProviderPayment } from '../options/payments.ts'
import type { Sale } from '../options/sale.ts'
import type { OrdersOptions } from '../options/options.ts'
import { paymentJson } from '../route/read-report.ts'
import type { DeclinedRenewal, SaleParts, Terms } from './events.ts'

/**
 * Whose a sale is. Only `order` can create one, unless `taken-payments.ts` or `open.ts` refuses it. For the others,
 * the announcement's decision has the reason, and `hookledger payments` lists a sale that took money.
 */
export type SaleVerdict =
  /** `creates` accepted it. If the terms have a refusal or a doubt, the order is held. */
  | {
      readonly kind: 'order'
      readonly answer: CreatesAnswer
      readonly terms: Terms
      readonly sale: Sale
      readonly payments: readonly ProviderPayment[]
    }
  /** A tag or `idOf` names rows of the app. `payments` are those whose own events cannot find their row, in the order of `rows`. */
  | {
      readonly kind: 'row'
      readonly rows: readonly [string, ...string[]]
      readonly sale: Sale
      readonly payments: readonly ProviderPayment[]
      /** Why some of its money cannot be recorded. */
      readonly untracked: string | undefined
      /** It has a price, and was settled from credit, by a credit note or outside the provider. */
      readonly hasNoPayment: boolean
      /** As in `SaleParts`. */
      readonly inferred?: { readonly paidMs: number; readonly otherwise: SaleVerdict }
    }
  /** `creates` accepted it for another seller than the one who was paid. It opens `foreign_account`. */
  | {
      readonly kind: 'other_account'
      readonly answer: CreatesAnswer
      readonly terms: Terms
      readonly payment: string | undefined
    }
  | {
      readonly kind: 'declined'
      readonly answer: CreatesAnswer
      readonly renewal: DeclinedRenewal | undefined
    }
  | { readonly kind: keyof typeof reasons }

/** The verdicts that need nothing but a reason. */
const reasons = {
  other_app: "the sale has another app's tag",
  other_merchant: 'creates names another merchant who has the same account at the provider',
  billing: 'the sale belongs to billing',
  no_row: 'the sale names no row',
  too_early: 'the sale was paid before createsFrom',
  buys_nothing: 'the invoice buys nothing',
  incomplete: 'the sale is not complete, and a later event announces it',
} as const

/** Whether billing must leave the sale alone. */
export function isForOrders(verdict: SaleVerdict): boolean {
  if (verdict.kind === 'row') return verdict.payments.length > 0
  return ['order', 'other_account', 'buys_nothing'].includes(verdict.kind)
}

/** The verdict as plain data. Each part becomes a sale event, which its order decides. */
export function partsOf(verdict: SaleVerdict, options: OrdersOptions): SaleParts {
  switch (verdict.kind) {
    case 'order': {
      const { answer, terms, sale, payments } = verdict
      // The metadata stays in the sale, which only `fulfill` receives.
      const parts = payments.map((each) => ({
        terms,
        payment: paymentJson({ ...each, metadata: undefined }),
      }))
      return {
        reason: `creates accepted sale ${sale.id}`,
        answer,
        sale: paymentJson(sale),
        // A free sale has no payment, and still needs one event.
        parts: parts.length > 0 ? parts : [{ terms }],
      }
    }
    case 'row': {
      const { rows, sale, payments, untracked, hasNoPayment, inferred } = verdict
      return {
        reason: 'a tag or idOf names the order of the sale',
        parts: payments.map((each, index) => {
          const together = payments.filter((_, other) => rows[other] === rows[index])
          return {
            payment: paymentJson(each),
            ...(together.length > 1 && { together: together.map(({ id }) => id) }),
          }
        }),
        tagged: { sale: sale.id, rows, hasNoPayment },
        ...(inferred && {
          inferred: { ...inferred, otherwise: partsOf(inferred.otherwise, options) },
        }),
        ...(payments.length > 0 && options.fetchSale && { sale: paymentJson(sale) }),
        ...(untracked && { uncounted: { row: rows[0], sale: sale.id, reason: untracked } }),
      }
    }
    case 'other_account': {
      // A stranger's payment is only named, so that its refunds never reach `changed`.
      const { answer, terms, payment: id } = verdict
      const payment = id && paymentJson({ id })
      return { reason: 'creates names another account', answer, parts: [{ terms, payment }] }
    }
    case 'declined':
      return {
        reason: `creates declined sale ${verdict.answer.sale}`,
        answer: verdict.answer,
        renewal: verdict.renewal,
        parts: [],
      }
    default:
      return { reason: reasons[verdict.kind], parts: [] }
  }
}
