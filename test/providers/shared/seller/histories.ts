/** Objects of the three providers for `playSellerCase`, with the fields that the adapters read. */
export const tag = { hookledger: 'app:user:1' }

/** `small` costs 1000 a month, `large` 3000 a month, `annual` 30,000 a year, and `pack` 2000 once. */
export function catalogue(ids) {
  const product = (name, tokens) => ({
    ids: { shop: ids[name] },
    entitlements: { [name]: 1 },
    credits: { tokens },
  })
  return {
    products: {
      small: product('small', { amount: 100, trial: { perUnit: 7 } }),
      large: product('large', 600),
      annual: product('annual', 9000),
      pack: product('pack', 400),
    },
  }
}

/** One step that stores the objects and delivers an event about the last one of a list. */
export function step(api, ...events) {
  return {
    api,
    events: events.map((each) => {
      const [type, list] = each.split(' ')
      return { type, of: `${list}/${api[list].at(-1).id}`, custom_data: tag }
    }),
  }
}
