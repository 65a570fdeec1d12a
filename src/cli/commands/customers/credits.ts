/** `hookledger credits grant`. */
import type { CommandDef } from 'citty'
import { giveCredits } from '../../../operator/customers/credits.ts'
import { printable } from '../../../base/telemetry/printable.ts'
import { option, positional } from '../../args.ts'
import { command, commandGroup, usageError } from '../../command.ts'
import { withDatabase } from '../../project.ts'
import { optionalTime } from '../../time-option.ts'
import { takeBackCommand } from './corrections.ts'
import { byArgs, requireBy } from '../../actor.ts'
import { askingIfRelated, unrelatedArg } from '../../ask-delivery.ts'
import { canAsk } from '../../ask.ts'

const grantCommand: CommandDef = command(
  'Give credits without a sale, once per key',
  {
    subject: positional('The customer, such as user:42'),
    credit: positional('A credit of the catalogue'),
    amount: positional('How many to give'),
    key: option('Give nothing more if this key is repeated, such as a ticket number (required)'),
    expires: option('Let them expire at this time, such as 30d (default: never)', 'TIME'),
    unrelated: unrelatedArg,
    ...byArgs,
  },
  async ({ args, out, world }) => {
    const { subject, credit, key } = args
    if (!/^[1-9]\d{0,15}$/.test(args.amount))
      throw usageError(`AMOUNT must be a positive whole number, not "${args.amount.slice(0, 80)}"`)
    if (!key?.trim()) throw usageError('--key is missing: it makes the command safe to repeat')
    const by = requireBy(world, args, 'it is recorded with the grant')
    const terms = { subject, credit, amount: Number(args.amount), key }
    const expiresAt = optionalTime('expires', args.expires, 'future')
    const grant = { ...terms, expiresAt, ...by }
    return withDatabase(world, args.config, async (db, { parts }) => {
      const { balance, replayed, warnings } = await askingIfRelated(
        !out.json && canAsk(world),
        args.unrelated,
        (unrelated) => giveCredits(db, parts.config, { ...grant, unrelated }),
      )
      for (const warning of warnings) out.warn(printable(warning))
      out.result({ ...terms, balance: Number(balance), replayed }, (safe) =>
        replayed
          ? `key ${safe.key} was used before, so nothing was added; ${safe.subject} has ${balance} ${safe.credit}`
          : `gave ${safe.amount} ${safe.credit} to ${safe.subject}, who now has ${balance}`,
      )
    })
  },
)

/** The commands about credits. */
export const creditsCommand: CommandDef = commandGroup(
  'Give credits to a customer, or take them back',
  { grant: grantCommand, 'take-back': takeBackCommand },
)
