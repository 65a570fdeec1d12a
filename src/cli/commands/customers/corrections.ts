/** `hookledger credits take-back` and `billing move`. Both only preview unless `--apply` is given. */
import type { CommandDef } from 'citty'
import { move, takeBack } from '../../../operator/customers/corrections.ts'
import { flag, option, positional } from '../../args.ts'
import { command, usageError } from '../../command.ts'
import { withDatabase } from '../../project.ts'
import { printable } from '../../../base/telemetry/printable.ts'
import { byArgs, requireBy } from '../../actor.ts'
import { askingIfRelated, unrelatedArg } from '../../ask-delivery.ts'
import { canAsk } from '../../ask.ts'

const applyArgs = {
  apply: flag('Make the change (default: preview only)'),
  reason: option('Reason for the audit log (required with --apply)'),
  actor: byArgs.actor,
}

const whyReason = 'it is recorded with the change'
const previewNote = '\nThis was a preview. Add --apply to make the change.'

/** The command `credits take-back`. */
export const takeBackCommand: CommandDef = command(
  'Take unspent credits back, once per key',
  {
    subject: positional('The customer, such as user:42'),
    credit: positional('A credit of the catalogue'),
    amount: positional('How many to take'),
    key: option('Take nothing more if this key is repeated (required with --apply)'),
    unrelated: unrelatedArg,
    ...applyArgs,
  },
  ({ args, out, world }) => {
    const { subject, credit, key } = args
    if (!/^[1-9]\d{0,14}$/.test(args.amount))
      throw usageError(`AMOUNT must be a positive whole number, not "${args.amount.slice(0, 80)}"`)
    const by = args.apply ? requireBy(world, args, whyReason) : undefined
    if (by !== undefined && !key?.trim())
      throw usageError('--key is missing: it makes the command safe to repeat')
    const terms = { subject, credit, amount: Number(args.amount), key }
    return withDatabase(world, args.config, async (_, { parts }) => {
      const taken = await askingIfRelated(!out.json && canAsk(world), args.unrelated, (unrelated) =>
        takeBack(parts, { ...terms, unrelated }, by && { ...by, key: key ?? '' }),
      )
      out.result({ applied: by !== undefined, ...terms, ...taken }, (safe) => {
        const what = `${safe.amount} ${safe.credit} back from ${safe.subject}`
        if (safe.replayed)
          return `Key ${safe.key} was used before, so nothing is taken. The balance is ${safe.balance}.`
        return safe.applied
          ? `Took ${what}, who now has ${safe.balance}.`
          : `Would take ${what}, who would have ${safe.balance}.${previewNote}`
      })
    })
  },
)

/** The command `billing move`. */
export const moveCommand: CommandDef = command(
  'Move a subscription and its unspent credits to another customer',
  {
    subscription: positional('Its id or order id'),
    to: positional('The new customer, such as team:7'),
    'keep-customer': flag(
      "Leave the provider's customer linked with the old owner (default: false)",
    ),
    ...applyArgs,
  },
  ({ args, out, world }) => {
    const { subscription, to, 'keep-customer': keepCustomer } = args
    const by = args.apply ? requireBy(world, args, whyReason) : undefined
    return withDatabase(world, args.config, async (_, { parts }) => {
      const moved = await move(parts, { subscription, to, keepCustomer }, by)
      for (const warning of moved.warnings) out.warn(printable(warning))
      out.result({ applied: by !== undefined, ...moved }, (safe) => {
        if (safe.replayed) return `${safe.order_id} already belongs to ${safe.to}.`
        const credits = safe.credits.map(({ amount, credit }) => `${amount} ${credit}`).join(', ')
        const link =
          safe.customer === null
            ? 'The link of its customer stays as it is.'
            : `Customer ${safe.customer} goes with it, and so do the portal and the saved card.`
        return `${safe.applied ? 'Moved' : 'Would move'} ${safe.order_id} from ${safe.from} to ${safe.to}, with ${credits || 'no credits'}.\n${link}${safe.applied ? '' : previewNote}`
      })
    })
  },
)
