/** `hookledger billing refund|cancel`. Both only preview unless `--apply` is given. */
import type { CommandDef } from 'citty'
import type { Action } from '../../../billing/calls/action-operations.ts'
import { planCancel } from '../../../billing/calls/actions.ts'
import { refundableOf } from '../../../billing/calls/refunds.ts'
import { billingOf } from '../../../billing/calls/sellers.ts'
import { chooseOrder } from '../../../billing/calls/commands/subscription-commands.ts'
import { cancelLeftBehind, readLeftBehind } from '../../../billing/repairs/cancel-left-behind.ts'
import { lossesField } from '../../../billing/rules/commands/losses.ts'
import { formatMoney, money } from '../../../base/core/money.ts'
import { readPlans } from '../../../operator/customers/account.ts'
import { outcomeOf, requireAllowed } from '../../../operator/customers/money-actions.ts'
import { flag, option, positional } from '../../args.ts'
import { command, usageError, type CommandInput } from '../../command.ts'
import type { ExitCode } from '../../exit-codes.ts'
import { moment } from '../../format/table.ts'
import { withDatabase, type Parts } from '../../project.ts'
import { actorOf, byArgs } from '../../actor.ts'

const actionArgs = {
  apply: flag('Send it to the provider (default: preview only)'),
  key: option('Do nothing more if this key is repeated (required with --apply)'),
  reason: option('Reason for the audit log (required with --apply)'),
  actor: byArgs.actor,
}

/** The command `billing refund`. */
export const refundCommand: CommandDef = command(
  'Refund a sale, if billing.operatorActions allows it',
  {
    order: positional("The sale's order id"),
    amount: option('Refund this many minor units, such as cents (default: all that is left)', 'N'),
    ...actionArgs,
  },
  (input) => {
    const { order, amount: typed } = input.args
    if (typed !== undefined && !/^[1-9]\d{0,14}$/.test(typed))
      throw usageError('--amount must be a positive whole number of minor units: 500 for 5.00 USD')
    const amount = typed === undefined ? undefined : Number(typed)
    return run(input, 'refund', {
      apply: (parts, by) => requireAllowed(parts, 'refund')({ order, amount, ...by }),
      async preview(parts) {
        const { amount: left, currency } = await refundableOf(parts, order)
        const shown = (units: number): string => formatMoney(money(units, currency))
        if (left < (amount ?? 1)) throw usageError(`only ${shown(left)} is left to refund`)
        const text = `Would refund ${shown(amount ?? left)} of the ${shown(left)} that is left of ${order}. A subscription continues.`
        return { order_id: order, amount: amount ?? left, refundable: left, currency, text }
      },
    })
  },
)

const onlyHere =
  'in Hookledger alone, with the credits of its later months, because no source can read it. Cancel it at its provider if it still renews. The credits that have arrived stay, unless you run "hookledger credits take-back".'

/** The command `billing cancel`. */
export const cancelCommand: CommandDef = command(
  'Cancel a subscription, if billing.operatorActions allows it',
  {
    subject: positional('The customer, such as user:42'),
    subscription: option('Cancel this subscription (default: the only one that is running)', 'ID'),
    now: flag(
      "End it at once; at a retired source, only in Hookledger and with its later months' credits (default: at the period's end)",
    ),
    ...actionArgs,
  },
  (input) => {
    const { subject, subscription, now } = input.args
    const when = now === true ? 'now' : 'period_end'
    return run(input, 'cancel', {
      async apply(parts, by) {
        const request = { subject, subscription, ...by }
        const ended = now === true ? await cancelLeftBehind(parts, request) : undefined
        if (ended === undefined) return requireAllowed(parts, 'cancel')({ ...request, when })
        return { order_id: ended, status: 'done', text: `Ended ${ended} ${onlyHere}` }
      },
      async preview(parts) {
        const order = await chooseOrder(parts, { subject, subscription }, undefined)
        if (now === true && (await readLeftBehind(parts, order)) !== undefined)
          return { order_id: order, when, text: `Would end ${order} now ${onlyHere}` }
        const plans = await readPlans(parts.database(), billingOf(parts.config).catalogue, subject)
        const plan = plans.find((each) => each.order_id === order)
        const end = plan?.period_end ? ` (${moment(plan.period_end)})` : ''
        const products = plan?.items.map(({ product }) => product).join(' + ')
        const isUnpaid =
          now !== true && ['past_due', 'unpaid', 'paused'].includes(plan?.state ?? '')
        const early = isUnpaid ? ' It can end at once instead, because it is unpaid or paused.' : ''
        const text = `Would cancel ${order} (${products}, ${plan?.state}) ${now === true ? 'now' : `at the period's end${end}`}.${early} Nothing is refunded.`
        const preview = { ...plan, when }
        try {
          const { losses } = (await planCancel(parts, { subject, subscription }, when)).reading
          return { ...preview, ...lossesField(losses), text: text + lossText('would lose', losses) }
        } catch (error) {
          const { message } = error as Error
          return { ...preview, text: `${text} What it would lose is unknown: ${message}` }
        }
      },
    })
  },
)

function lossText(verb: string, losses: readonly { readonly detail: string }[] = []): string {
  return losses.map(({ detail }) => ` It ${verb} ${detail}.`).join('')
}

/** What was done without a provider. */
interface LocalResult {
  readonly order_id: string
  readonly status: 'done'
  readonly text: string
}

interface Steps {
  preview(parts: Parts): Promise<{ readonly text: string }>
  apply(parts: Parts, by: Record<'key' | 'reason' | 'actor', string>): Promise<Action | LocalResult>
}

const exitCodes = { done: 0, refused: 1, pending: 3 } as const

function run(
  { args, out, world }: CommandInput<typeof actionArgs>,
  name: 'refund' | 'cancel',
  steps: Steps,
): Promise<ExitCode> {
  const { key = '', reason = '', actor = actorOf(world) } = args
  if (args.apply === true && (key.trim() === '' || reason.trim() === ''))
    throw usageError('--apply needs --key, which makes it safe to repeat, and --reason')
  return withDatabase(world, args.config, async (_, { parts }) => {
    requireAllowed(parts, name)
    if (args.apply !== true) {
      out.result(
        { applied: false, ...(await steps.preview(parts)) },
        (safe) => `${safe.text}\nThis was a preview. Add --apply, --key and --reason to do it.`,
      )
      return 0
    }
    const result = await steps.apply(parts, { key, reason, actor })
    if ('text' in result) {
      out.result({ applied: true, ...result }, (safe) => safe.text)
      return 0
    }
    const outcome = outcomeOf(result)
    out.result({ applied: true, ...outcome }, (safe) => {
      const operation = `operation ${safe.operation_id}`
      if (outcome.status === 'done')
        return `The provider accepted it (${operation}).${lossText('lost', safe.losses)}`
      if (outcome.detail === 'superseded')
        return `It was not sent, because a later action or a change at the provider replaced it (${operation}).`
      return outcome.status === 'refused'
        ? `The provider refused it: ${safe.detail} (${operation}).`
        : `Not finished: ${operation} is queued. Repeat this command with the same key to see its status.`
    })
    return exitCodes[outcome.status]
  })
}
