/** `hookledger.billing`. Its first call loads the code, so that a webhook's route starts without it. */
import type { Confirm } from '../../library/calls/confirm/create-confirm.ts'
import { load } from '../../base/runtime/load.ts'
import type { AsyncBilling, Billing } from './billing-api.ts'
import { billingOf, type BillingParts } from './sellers.ts'
import { tagOf } from './tag.ts'

export function lazyBilling(parts: BillingParts, confirm: Confirm): Billing {
  let loaded: AsyncBilling | undefined
  const loadOnce = async (): Promise<AsyncBilling> => {
    const { createBilling } = await load(import('./billing-api.ts'))
    return (loaded ??= createBilling(parts, confirm))
  }
  const call = <Name extends keyof AsyncBilling>(name: Name): AsyncBilling[Name] =>
    (async (...input: unknown[]) =>
      Reflect.apply((loaded ?? (await loadOnce()))[name], undefined, input)) as AsyncBilling[Name]
  return Object.freeze<Billing>({
    tag: (subject) => tagOf(parts, subject),
    isProduct: (value): value is string =>
      billingOf(parts.config).catalogue.products.has(value as string),
    change: call('change'),
    cancel: call('cancel'),
    resume: call('resume'),
    refund: call('refund'),
    buy: call('buy'),
    setTopUp: call('setTopUp'),
    removeTopUp: call('removeTopUp'),
    account: call('account'),
    statement: call('statement'),
    invoices: call('invoices'),
    quote: call('quote'),
    prices: call('prices'),
    checkout: call('checkout'),
    confirm: call('confirm'),
    portal: call('portal'),
    overview: call('overview'),
    has: call('has'),
    limit: call('limit'),
    access: call('access'),
    history: call('history'),
    balance: call('balance'),
    spend: call('spend'),
    reserve: call('reserve'),
    settle: call('settle'),
    unspend: call('unspend'),
    grantCredits: call('grantCredits'),
    report: call('report'),
    usage: call('usage'),
    takeBackCredits: call('takeBackCredits'),
    previewTakeBack: call('previewTakeBack'),
    moveSubscription: call('moveSubscription'),
    previewMove: call('previewMove'),
  })
}
