/** The kinds of finding about events for which a handler has not run. */
import { contradiction, type KindTable } from './kind.ts'

export const handlerKinds: KindTable<'handler_removed' | 'sale_unhandled'> = {
  handler_removed: {
    ...contradiction('high'),
    label: 'webhooks no longer processed',
    meaning:
      'Events were ignored or lost whose type had a handler. See [adding and removing handlers](../guides/handlers.md#adding-and-removing-handlers).',
    cause:
      'The handler for {type} of {source} was removed, and events of that type were ignored or lost. Was that intended?',
    plainCause: 'Events are ignored whose type used to have a handler.',
    advice: ({ type = 'TYPE', provider = 'SOURCE', since = 'TIME', accounts }) =>
      `If these events were served in another way or are not needed, dismiss this, and it does not return. Otherwise have a developer deploy the handler again, and then run hookledger replay --state ignored --source ${String(provider)} --type ${String(type)} --since ${String(since)} to serve them.${typeof accounts === 'number' ? ` This advice then names the next of ${accounts} accounts.` : ''}`,
  },
  sale_unhandled: {
    ...contradiction('high'),
    label: 'payment without its webhook',
    meaning:
      'The provider has a paid sale whose handled event never arrived and [cannot be recovered](../guides/handlers.md#lost-webhooks).',
    cause:
      'The payment {sale} at {source} succeeded, but its {type} never arrived, so your handler has not run.',
    plainCause: 'A buyer has paid, but the webhook never arrived, so your handler has not run.',
    advice:
      'Check the webhook’s URL and secret, and resend the event from the provider’s dashboard. On Mollie, post the payment’s id to your webhook. This closes after it arrives. If the buyer was served in another way, dismiss this. The handler then never runs for this sale, even if its webhook arrives later.',
  },
}
