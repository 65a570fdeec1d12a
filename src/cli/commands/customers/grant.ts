/**
 * `hookledger grant`: gives something away, and ends what was given. Who and why are recorded in the commit
 * of what it changes.
 */
import type { CommandDef } from 'citty'
import { endGiven, giveAway } from '../../../library/calls/subjects/doors.ts'
import { printable } from '../../../base/telemetry/printable.ts'
import { option, optionalPositional } from '../../args.ts'
import { command, usageError } from '../../command.ts'
import { withDatabase } from '../../project.ts'
import { moment } from '../../format/table.ts'
import { timeOption } from '../../time-option.ts'
import { grantWarnings } from '../../../library/calls/subjects/suggestions.ts'
import { byArgs, requireBy } from '../../actor.ts'

type GrantedEntitlement = Parameters<typeof giveAway>[2]['entitlements'][number]

/** The command. */
export const grantCommand: CommandDef = command(
  'Grant an entitlement manually, or end a grant',
  {
    subject: optionalPositional('The customer, such as user:42'),
    entitlement: option(
      'Grant this entitlement; NAME=N sets a quantity (repeat, or separate with commas)',
      'NAME',
    ),
    until: option('End it at this time, such as 30d, or never (required)', 'TIME'),
    id: option('Use this order id, which makes the grant idempotent (default: random)', 'ID'),
    end: option('End this grant instead', 'ID'),
    ...byArgs,
  },
  async ({ args, list, out, world }) => {
    const { subject, end } = args
    const by = requireBy(world, args, 'it is recorded with the grant')
    const terms = [subject, args.entitlement, args.until, args.id]
    if (end !== undefined) {
      if (terms.some((each) => each !== undefined))
        throw usageError('--end cannot be combined with a customer, --entitlement, --until or --id')
      return withDatabase(world, args.config, async (db) => {
        const outcome = await db.transaction((tx) => endGiven(db, tx, { id: end, ...by }))
        const told = outcome === 'ended' ? 'has ended' : 'had already ended; nothing changed'
        out.result({ order_id: end, outcome }, (safe) => `grant ${safe.order_id} ${told}`)
      })
    }
    const grouped = /=\d{1,3},\d{3}(?=,|$)/.exec(list('entitlement').join(','))
    if (grouped)
      throw usageError(`commas separate entitlements: write ${grouped[0].slice(1)} without one`)
    const entitlements = list('entitlement').map(entitlementOf)
    if (subject === undefined)
      throw usageError('SUBJECT is missing, or --end with the id of a grant')
    if (entitlements.length === 0) throw usageError('--entitlement is missing: name what to grant')
    if (args.until === undefined)
      throw usageError(
        '--until is missing: give a time such as 30d, or never. A refund does not end a grant',
      )
    const until = args.until === 'never' ? null : timeOption('until', args.until, 'future')
    return withDatabase(world, args.config, async (db, { parts }) => {
      const request = { subject, entitlements, until, id: args.id, ...by }
      const names = entitlements.map((each) => (typeof each === 'string' ? each : each.entitlement))
      const warnings = await grantWarnings(db, subject, names, parts.config.billing?.catalogue)
      const id = await db.transaction((tx) => giveAway(db, tx, request))
      for (const warning of warnings) out.warn(printable(warning))
      out.result(
        { order_id: id, subject, entitlements: list('entitlement'), until },
        (safe) =>
          `${safe.subject} has ${safe.entitlements.join(', ')}${until === null ? '' : ` until ${moment(until.toISOString())}`}: grant ${safe.order_id}; to end it: hookledger grant --end ${safe.order_id} --reason '…'`,
      )
    })
  },
)

/**
 * What is before "=" is the name and what is behind it the quantity. A name that has a "=" itself can be given in
 * code; here it would be a mistyped quantity taken for a name.
 *
 * @throws HookledgerError HKL_CLI_USAGE
 */
function entitlementOf(text: string): GrantedEntitlement {
  const at = text.indexOf('=')
  if (at === -1) return text
  const [entitlement, quantity] = [text.slice(0, at), Number(text.slice(at + 1))]
  const isQuantity = /^=[1-9]\d{0,15}$/.test(text.slice(at)) && Number.isSafeInteger(quantity)
  if (entitlement !== '' && isQuantity) return { entitlement, quantity }
  throw usageError(
    `--entitlement must be NAME, or NAME=N with N a positive whole number, not "${text.slice(0, 80)}"`,
  )
}
