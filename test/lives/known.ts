/** Short lives that an earlier version got wrong. Add each shrunk failure here once it is fixed. */
import type { Script, Shop, Step } from './script.ts'

const life = (shop: Shop, ...steps: (string | Step)[]): Script => ({
  shop,
  steps: ['subscribe', ...steps].map((step) => (typeof step === 'string' ? { do: step } : step)),
})
const change = (fields: Omit<Step, 'do'>): Step => ({ do: 'change', ...fields })
const deferred = (fields: Omit<Step, 'do'>): Step => change({ ...fields, prorate: 'next_invoice' })
const cancelNow: Step = { do: 'cancel', when: 'now' }
const stripe: Shop = { provider: 'flexible', credits: true }
const polar: Shop = { provider: 'polar', credits: true }
const metered: Shop = { ...stripe, meter: 'pro' }

export const known: Record<string, Script> = {
  'canceling a year with monthly usage': life(metered, change({ interval: 'year' }), 'cancel'),
  'going yearly in classic mode': life(
    { ...metered, provider: 'classic' },
    change({ interval: 'year', when: 'period_end' }),
    'renewal',
  ),
  'a top-up after a refund': life(
    stripe,
    'setTopUp',
    { do: 'spend', share: 0.9 },
    'refund',
    'spend',
  ),
  'a move to a team with a card': life(stripe, { do: 'pack', byTeam: true }, 'move', 'buy'),
  'canceling after a deferred change': life(stripe, deferred({ quantity: 3 }), cancelNow),
  'leaving a meter with a deferred change': life(metered, 'report', deferred({ plan: 'max' })),
  'canceling with unpaid usage': life(metered, 'report', 'declineCard', 'renewal', 'cancel'),
  'a seat before a negotiated renewal': life(stripe, 'dashboardSchedule', change({ quantity: 2 })),
  'a declined change after a scheduled one': life(
    stripe,
    change({ plan: 'basic', when: 'period_end' }),
    'declineCard',
    change({ plan: 'max' }),
  ),
  'a deferred upgrade of expiring credits': life(
    { ...stripe, expires: 'renewal' },
    'wait',
    deferred({ plan: 'max' }),
    'renewal',
  ),
  "a coupon beside the customer's discount": life(
    stripe,
    'discountCustomer',
    change({ coupon: 'tenth' }),
  ),
  'a move after an upgrade that left debt': life(
    stripe,
    { do: 'spend', share: 0.9 },
    change({ plan: 'max' }),
    'move',
    'unspend',
    'move',
  ),
  'a move after going yearly': life(
    { ...stripe, provider: 'classic', expires: 'period' },
    change({ interval: 'year' }),
    { do: 'wait', hours: 900 },
    'move',
  ),
  'two changes of monthly credits on one invoice': life(
    { provider: 'paddle', credits: true, monthlyCredits: true },
    change({ interval: 'year' }),
    deferred({ quantity: 8 }),
    change({ quantity: 3 }),
  ),
  'the present seats in place of a negotiated renewal': life(
    stripe,
    'dashboardSchedule',
    change({ quantity: 1, when: 'period_end', insists: true }),
  ),
  'a scheduled change without usage on Polar': life(
    { ...polar, meter: 'own' },
    change({ plan: 'max', when: 'period_end', insists: true }),
  ),
  'an extended trial': life({ ...stripe, trial: true, expires: 'period' }, 'extendTrial', {
    do: 'wait',
    hours: 500,
  }),
  'canceling in the draft hour': life(
    stripe,
    'declineCard',
    { do: 'renewal', hours: 0.4 },
    'cancel',
    'wait',
  ),
  'canceling after a deferred change on Polar': life(polar, deferred({ plan: 'max' }), cancelNow),

  'fewer seats in a year of monthly credits on Polar': life(
    { ...polar, monthlyCredits: true },
    change({ quantity: 5 }),
    change({ interval: 'year' }),
    change({ quantity: 3 }),
  ),
  'going yearly while set to cancel on Paddle': life(
    { provider: 'paddle' },
    'cancel',
    change({ interval: 'year' }),
  ),
  'canceling a pause on Lemon Squeezy': life({ provider: 'lemon' }, 'pause', 'renewal', 'cancel'),
  'a deferred upgrade while set to cancel on Lemon Squeezy': life(
    { provider: 'lemon' },
    'cancel',
    deferred({ plan: 'max' }),
    'renewal',
  ),
  "the end of a trial's credits on Lemon Squeezy": life(
    { provider: 'lemon', credits: true, expires: 'renewal', trial: true },
    'renewal',
  ),
  'a refund in a pause on Lemon Squeezy': life({ provider: 'lemon' }, 'pause', 'dashboardRefund'),
  'a return to the metered plan on Polar': life(
    { ...polar, meter: 'pro' },
    'report',
    change({ plan: 'max', insists: true }),
    change({ plan: 'pro' }),
  ),
  'an end after a month without the meter on Polar': life(
    { ...polar, meter: 'pro' },
    'report',
    { do: 'portalChange', plan: 'basic' },
    'renewal',
    change({ plan: 'pro' }),
    'wait',
    cancelNow,
  ),
  'a renewal after a month without the meter on Polar': life(
    { ...polar, meter: 'pro' },
    'report',
    { do: 'portalChange', plan: 'basic' },
    'renewal',
    change({ plan: 'pro' }),
    'report',
  ),
  'going yearly with usage in classic mode': life(
    { ...metered, provider: 'classic' },
    'report',
    change({ interval: 'year', insists: true }),
  ),
  'a quote under a full discount': life(stripe, change({ servers: 3, coupon: 'first' })),
  'more seats in a refunded year of monthly credits': life(
    { provider: 'paddle', credits: true, expires: 'period', monthlyCredits: true },
    change({ interval: 'year' }),
    'renewal',
    'refund',
    change({ quantity: 5 }),
    { do: 'wait', hours: 8400 },
  ),
  'a revocation after a deferred change on Polar': life(
    polar,
    deferred({ plan: 'max' }),
    'dashboardEnd',
  ),
  'a change that bills a forfeited proration on Paddle': life(
    { provider: 'paddle' },
    deferred({ plan: 'max' }),
    'cancel',
    change({ quantity: 2 }),
  ),
  'one seat in a trial of eight on Lemon Squeezy': {
    shop: { provider: 'lemon', trial: true },
    steps: [{ do: 'subscribe', quantity: 8 }, change({ quantity: 1 })],
  },
  'a deferred seat in a year of expiring monthly credits': life(
    { provider: 'paddle', credits: true, expires: 'period', monthlyCredits: true },
    change({ interval: 'year' }),
    'wait',
    deferred({ quantity: 2 }),
    'renewal',
  ),
  'withdrawing a schedule after a seat from the portal on Polar': life(
    polar,
    change({ interval: 'year', when: 'period_end' }),
    { do: 'portalChange', quantity: 2 },
    change({ plan: 'pro', when: 'period_end' }),
  ),
  'a merge during a debit': life(
    { ...stripe, paysBy: 'debit' },
    { do: 'pack', byTeam: true },
    'renewal',
    { do: 'merge', byTeam: true },
    'pack',
  ),
  'a deferred seat after lowering a refunded period on Paddle': life(
    { provider: 'paddle' },
    'refund',
    deferred({ plan: 'basic' }),
    deferred({ quantity: 2 }),
    'dashboardEnd',
  ),
  'paid changes after free ones in flexible mode': life(
    stripe,
    change({ quantity: 4, prorate: 'none' }),
    deferred({ quantity: 5 }),
    change({ plan: 'basic', prorate: 'none' }),
    change({ plan: 'max' }),
  ),
  'an end after a free upgrade in the dashboard': life(
    stripe,
    { do: 'portalChange', quantity: 4, prorate: 'none' },
    'wait',
    'dashboardEnd',
    'wait',
    'reconcile',
    { do: 'wait', hours: 400 },
  ),
  'an end after a deferred seat in an unpaid period': life(
    stripe,
    'declineCard',
    'renewal',
    { do: 'portalChange', quantity: 4, prorate: 'next_invoice' },
    'dashboardEnd',
  ),
  'an end after a deferred seat during a debit': life(
    { ...stripe, paysBy: 'debit' },
    { do: 'portalChange', quantity: 2 },
    change({ quantity: 3, prorate: 'none' }),
    { do: 'portalChange', quantity: 4, prorate: 'next_invoice' },
    'dashboardEnd',
  ),
  'an end while a debit collects a deferred seat': life(
    { ...stripe, paysBy: 'debit' },
    deferred({ quantity: 3 }),
    'renewal',
    'dashboardEnd',
    'reconcile',
  ),
  'an end in a paid month, after the debit for a year has failed': life(
    { ...stripe, meter: 'own', paysBy: 'debit' },
    change({ interval: 'year' }),
    { do: 'portalChange', quantity: 5, prorate: 'next_invoice' },
    'declineCard',
    'renewal',
  ),
  'a year that begins before a scheduled pause on Polar': life(
    { provider: 'polar', credits: true, expires: 'period', monthlyCredits: true },
    'pause',
    { do: 'portalChange', interval: 'year' },
    'renewal',
  ),
  'an end after a year that was paid before the drafted month': life(
    { ...stripe, meter: 'shared' },
    { do: 'renewal', hours: 0.4 },
    change({ interval: 'year' }),
    'renewal',
    { do: 'cancel', when: 'now' },
  ),
  'a partial refund of a renewal with deferred seats': life(
    { ...stripe, credits: true, expires: 'renewal' },
    deferred({ quantity: 3 }),
    'renewal',
    { do: 'dashboardRefund', nth: 0, share: 0.25 },
  ),
  'an end after lowering free seats in flexible mode': life(
    stripe,
    change({ quantity: 4, prorate: 'none' }),
    { do: 'portalChange', quantity: 3, prorate: 'next_invoice' },
    'dashboardEnd',
  ),
  'a change in a trial on Lemon Squeezy': life(
    { provider: 'lemon', trial: true },
    change({ plan: 'max', prorate: 'none' }),
  ),
}
