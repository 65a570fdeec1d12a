/**
 * An invoice line does not say that it bills a trial offer. Only its item's `current_trial` does, and the item loses
 * that and the offer's price when the offer ends. The offer itself stays, so an invoice that is read later asks for it.
 */
import type Stripe from 'stripe'
import { listIn, recordIn, type Json } from '../records/json-fields.ts'
import { unlessRefused } from '../subscription/pages.ts'
import { isCreditLine, priceIdOf } from '../subscription/prices.ts'
import { isMetered } from './line-amounts.ts'

const firstVersion = '2026-09-30'

/** Returns the id of an offer whose trial has this price. */
export type OfferFinder = (api: Stripe, price: string) => Promise<string | undefined>

/**
 * The list includes archived offers, and older SDKs have no method for it. A refusal counts as no offer, because a shop
 * with a free plan and a restricted key must not need this permission.
 */
export const findOffer: OfferFinder = async (api, price) => {
  if (api.getApiField('version') < firstVersion) return undefined
  const query = new URLSearchParams({ 'prices[0]': price, limit: '1' })
  const request = api.rawRequest('GET', `/v1/product_catalog/trial_offers?${query}`)
  const offers = await unlessRefused<Stripe.ApiList<{ id: string }>>(request)
  return offers?.data[0]?.id
}

/** Adds `trial_offer` to each line whose free price is an offer's, and is no longer on a running item. */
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
    const offer = isFree && isLeft && !isCreditLine(line) && (await find(api, String(price['id'])))
    marked.push(offer ? { ...line, trial_offer: offer } : line)
  }
  return marked
}
