/**
 * `hookledger outbox retry|resolve|discard`: what a person decides about an operation. Who and why are
 * recorded in the commit of what it changes.
 */
import type { CommandDef } from 'citty'
import type { OutboxActs } from '../../../engine/outbox/outbox.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { actAnswer, requireDestination } from '../../../operator/outbox/controls.ts'
import { listOperations } from '../../../operator/outbox/list.ts'
import { noneInSequence } from '../../../operator/outbox/operations.ts'
import { nextStep } from '../../../operator/outbox/story.ts'
import { endBackoff } from '../../../engine/outbox/acts.ts'
import { flag, oneOf, option, positional, type Positional } from '../../args.ts'
import { command, usageError, type CommandInput } from '../../command.ts'
import type { Ending } from '../../exit-codes.ts'
import { requireOperation } from '../../named-operation.ts'
import { withDatabase } from '../../project.ts'
import { joinLines, plural } from '../../format/table.ts'
import { byArgs, requireBy } from '../../actor.ts'

/** The argument that names an operation. */
export const idArg: Positional = positional(
  'Its id or its first six characters, its key, or the key of outbox.add',
)

type Input = CommandInput<typeof byArgs>
type By = Parameters<OutboxActs['discard']>[1]
type Report = Awaited<ReturnType<OutboxActs['discard']>>

/** The command that sends an operation again. */
export const retryCommand: CommandDef = command(
  'Retry a dead or uncertain operation',
  {
    id: { ...idArg, required: false },
    destination: option("Retry all of this destination's operations that need attention", 'NAME'),
    now: flag('With --destination, also retry those that wait for their next attempt'),
    ...byArgs,
  },
  async (input) => {
    const { id, destination, now = false } = input.args
    if ((id === undefined) === (destination === undefined))
      throw usageError('specify what to retry: one operation, or --destination NAME')
    if (id !== undefined && now) throw usageError('--now needs --destination NAME')
    if (id !== undefined)
      return actOnOne(input, id, (acts, each, by) => acts.retry(each, by, { overrules: true }))
    return retryAll(input, destination ?? '', now)
  },
)

/** The command that records what a person found out. */
export const resolveCommand: CommandDef = command(
  'Record whether an operation was done, after checking its destination',
  {
    id: idArg,
    as: oneOf('Mark it as sent, or as not-done to send it again', ['sent', 'not-done']),
    ...byArgs,
  },
  async (input) => {
    const { args } = input
    if (args.as === undefined) throw usageError('--as is missing: sent, or not-done')
    const resolution = { as: args.as === 'sent' ? 'sent' : 'not_done' } as const
    return actOnOne(input, args.id, (acts, id, by) => acts.resolve(id, resolution, by))
  },
)

/** The command that ends an operation without sending it. */
export const discardCommand: CommandDef = command(
  'Discard a dead or uncertain operation',
  { id: idArg, ...byArgs },
  (input) => actOnOne(input, input.args.id, (acts, id, by) => acts.discard(id, by)),
)

function actOnOne(
  { args, out, world }: Input,
  named: string,
  act: (acts: OutboxActs, id: string, by: By) => Promise<Report>,
): Promise<Ending> {
  const by = requireBy(world, args)
  return withDatabase(world, args.config, async (db, { parts }) => {
    const acts = await parts.outboxActs()
    const { operation_id: id } = await requireOperation(db, named)
    const { outcome: _outcome, ...report } = actAnswer(await act(acts, id, by))
    out.result(
      report,
      (safe) =>
        `${id} to ${safe.destination} was ${safe.from} and is ${safe.to}${nextOf(safe.to)}: hookledger outbox show ${id}`,
    )
  })
}

function nextOf(state: Report['to']): string {
  if (state === 'pending') return ', due now'
  return state === 'uncertain' ? ', queued for retry' : ''
}

const atOnce = 500

/**
 * All that wait for a person, each in a commit of its own, with its own record. What changed meanwhile is left
 * alone, and so is what nobody but a person can tell the outcome of.
 */
function retryAll({ args, out, world }: Input, destination: string, now: boolean): Promise<Ending> {
  const by = requireBy(world, args)
  return withDatabase(world, args.config, async (db, { parts }) => {
    await requireDestination(db, parts.config.destinations, destination)
    const acts = await parts.outboxActs()
    const counts = {
      retried: now ? await endBackoff(db, destination, by) : 0,
      changed: 0,
      undecided: 0,
    }
    for (let after: string | undefined; ;) {
      const filter = { states: ['dead', 'uncertain'], destination, after, limit: atOnce }
      const asking = await listOperations(db, filter, noneInSequence)
      for (const operation of asking.filter((each) => now || nextStep(each).asks)) {
        const retried = acts.retry(operation.operation_id, by)
        counts[await retried.then(() => 'retried' as const, whyNotRetried)]++
        out.progress(`${counts.retried} retried`)
      }
      after = asking.at(-1)?.sequence
      if (asking.length < atOnce) break
    }
    out.result({ destination, ...counts }, (safe) =>
      joinLines([
        `${plural(safe.retried, 'operation')} to ${safe.destination} queued for retry`,
        safe.changed !== 0 && `${safe.changed} no longer needed attention`,
        safe.undecided !== 0 &&
          `${safe.undecided} may have been done, and ${safe.destination} can no longer deduplicate them: ` +
            'check there, then "hookledger outbox resolve ID --as sent" (or "--as not-done")',
      ]),
    )
  })
}

function whyNotRetried(error: unknown): 'changed' | 'undecided' {
  const code = error instanceof HookledgerError ? error.code : null
  if (code === 'HKL_OUTBOX_NOT_OPEN') return 'changed'
  if (code === 'HKL_OUTBOX_UNDECIDED') return 'undecided'
  throw error
}
