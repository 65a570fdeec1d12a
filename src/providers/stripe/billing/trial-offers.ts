/**
 * An invoice line does not say that it bills a trial offer. Only its item's `current_trial` does, and the item loses
 * that and the offer's price when the offer ends. The offer itself stays, so an invoice that is read later asks for it.
 */
import type Stripe from 'stripe'
import { listIn, recordIn, type Json } from '../records/json-fields.ts'
import { unlessRefused } from '../subscription/pages.ts'
import { isCreditLine, priceIdOf } from '../subscription/prices.ts'
import { isMetered } from './line-amounts.ts'

const firstVersion = '2026-09-30.endive'

/** Returns the fields that a line with this price gains. They are stored, so they must not change. */
export type OfferFinder = (
  api: Stripe,
  price: string,
) => Promise<{ readonly trial_offer?: string; readonly offers_refused?: true }>

/**
 * The list includes archived offers, and older SDKs have no method for it. A missing permission holds no invoice, because
 * a shop with a free plan and a restricted key must not need it.
 */
export const findOffer: OfferFinder = async (api, price) => {
  const options = api.getApiField('version') < firstVersion ? { apiVersion: firstVersion } : {}
  const query = new URLSearchParams({ 'prices[0]': price, limit: '1' })
  const path = `/v1/product_catalog/trial_offers?${query}`
  const request = api.rawRequest('GET', path, undefined, options)
  // An account that lacks the list has no offers.
  const listed = unlessRefused<Stripe.ApiList<{ id: string }>>(request, [400, 404])
  const found = listed
    .then((offers) => offers?.data[0]?.id)
    .then((id) => (id ? { trial_offer: id } : {}))
  return (await unlessRefused(found, [403])) ?? { offers_refused: true }
}

/** Asks for the offer of each line whose free price is no longer on a running item. */
export async function withEndedOffers(
  api: Stripe,
  lines: readonly Json[],
  subscription: Json,
  find: OfferFinder = findOffer,
): Promise<Json[]> {
  const running = subscription['status'] === 'canceled' ? [] : listIn(subscription, 'items')
  const marked: Json[] = []
  for (const line of lines) {
    const price = recordIn(line, 'price') ?? {}
    const isFree = price['unit_amount'] === 0 && price['type'] === 'recurring' && !isMetered(price)
    const isLeft = !running.some((item) => priceIdOf(item) === price['id'])
    const isInDoubt = isFree && isLeft && !isCreditLine(line)
    marked.push(isInDoubt ? { ...line, ...(await find(api, String(price['id']))) } : line)
  }
  return marked
}
