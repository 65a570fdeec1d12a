/**
 * `hookledger outbox retry|resolve|discard`: what a person decides about an operation. Who and why are
 * recorded in the commit of what it changes.
 */
import type { CommandDef } from 'citty'
import type { OutboxActs } from '../../outbox/outbox.ts'
import { HookledgerError } from '../../core/errors.ts'
import type { Database } from '../../postgres/executor.ts'
import { requireDestination } from '../../operator/outbox/controls.ts'
import { listOperations } from '../../operator/outbox/list.ts'
import { noneInSequence } from '../../operator/outbox/operations.ts'
import { nextStep } from '../../operator/outbox/story.ts'
import { command, usageError, type CommandWorld } from '../command.ts'
import type { ExitCode } from '../exit-codes.ts'
import { requireOperation } from '../named-operation.ts'
import type { Output } from '../format/output.ts'
import { withDatabase } from '../project.ts'
import { plural } from '../format/table.ts'
import { byArgs, requireBy } from '../actor.ts'

/** The argument that names an operation. */
export const idArg = {
  type: 'positional',
  description: 'Its id or its first six characters, its key, or the key of outbox.add',
} as const

type By = Parameters<OutboxActs['discard']>[1]
type Report = Awaited<ReturnType<OutboxActs['discard']>>

/** What an act needs beside the operation. */
interface Acting {
  readonly db: Database
  readonly acts: OutboxActs
  readonly by: By
}

/** The command that sends an operation again. */
export const retryCommand: CommandDef = command(
  { name: 'retry', description: 'Retry a dead or uncertain operation' },
  {
    id: { ...idArg, required: false },
    destination: {
      type: 'string',
      description: "Retry all of this destination's operations that need attention",
      valueHint: 'NAME',
    },
    ...byArgs,
  },
  async ({ args, out, world }) => {
    const { id, destination } = args
    if ((id === undefined) === (destination === undefined))
      throw usageError('specify what to retry: one operation, or --destination NAME')
    return acting(world, args, async (context) =>
      destination === undefined
        ? actOnOne(context, out, id ?? '', (each) => context.acts.retry(each, context.by))
        : retryAll(context, out, destination),
    )
  },
)

/** The command that records what a person found out. */
export const resolveCommand: CommandDef = command(
  {
    name: 'resolve',
    description: 'Record whether an operation was done, after checking its destination',
  },
  {
    id: { ...idArg, required: true },
    as: {
      type: 'enum',
      description: 'Mark it as sent, or as not-done to send it again',
      options: ['sent', 'not-done'],
    },
    ...byArgs,
  },
  async ({ args, out, world }) => {
    if (args.as === undefined) throw usageError('--as is missing: sent, or not-done')
    const resolution = { as: args.as === 'sent' ? 'sent' : 'not_done' } as const
    return acting(world, args, async (context) =>
      actOnOne(context, out, args.id, (id) => context.acts.resolve(id, resolution, context.by)),
    )
  },
)

/** The command that ends an operation without sending it. */
export const discardCommand: CommandDef = command(
  { name: 'discard', description: 'Discard a dead or uncertain operation' },
  { id: { ...idArg, required: true }, ...byArgs },
  async ({ args, out, world }) =>
    acting(world, args, async (context) =>
      actOnOne(context, out, args.id, (id) => context.acts.discard(id, context.by)),
    ),
)

/** @throws HookledgerError HKL_CLI_USAGE without a reason: an act that nobody can explain later is none */
async function acting(
  world: CommandWorld,
  args: {
    readonly config?: string | undefined
    readonly destination?: string | undefined
    readonly reason?: string | undefined
    readonly actor?: string | undefined
  },
  work: (context: Acting) => Promise<ExitCode>,
): Promise<ExitCode> {
  const by = requireBy(world, args)
  return withDatabase(world, args.config, async (db, { parts }) => {
    if (args.destination !== undefined)
      await requireDestination(db, parts.config.destinations, args.destination)
    return work({ db, acts: await parts.outboxActs(), by })
  })
}

async function actOnOne(
  { db }: Acting,
  out: Output,
  named: string,
  act: (id: string) => Promise<Report>,
): Promise<ExitCode> {
  const { operation_id: id } = await requireOperation(db, named)
  const report = await act(id)
  out.result(
    {
      operation_id: id,
      destination: report.destination,
      order_id: report.orderId,
      from: report.from,
      to: report.to,
      key_generation: report.keyGeneration,
      attempts: report.attempts,
    },
    (safe) =>
      `${id} to ${safe.destination} was ${safe.from} and is ${safe.to}${nextOf(safe.to)}: hookledger outbox show ${id}`,
  )
  return 0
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
async function retryAll(
  { db, acts, by }: Acting,
  out: Output,
  destination: string,
): Promise<ExitCode> {
  const counts = { retried: 0, changed: 0, undecided: 0 }
  for (let after: string | undefined; ;) {
    const states = ['dead', 'uncertain']
    const asking = await listOperations(
      db,
      { states, destination, after, limit: atOnce },
      noneInSequence,
    )
    for (const operation of asking.filter((each) => nextStep(each).asks)) {
      counts[await retryOne(acts, operation.operation_id, by)]++
      out.progress(`${counts.retried} retried`)
    }
    after = asking.at(-1)?.sequence
    if (asking.length < atOnce) break
  }
  out.result({ destination, ...counts }, (safe) =>
    [
      `${plural(safe.retried, 'operation')} to ${safe.destination} queued for retry`,
      ...(safe.changed === 0 ? [] : [`${safe.changed} no longer needed attention`]),
      ...(safe.undecided === 0
        ? []
        : [
            `${safe.undecided} may have been done, and ${safe.destination} can no longer deduplicate them: ` +
              'check there, then "hookledger outbox resolve ID --as sent" (or "--as not-done")',
          ]),
    ].join('\n'),
  )
  return 0
}

async function retryOne(
  acts: OutboxActs,
  id: string,
  by: By,
): Promise<'retried' | 'changed' | 'undecided'> {
  try {
    await acts.retry(id, by)
    return 'retried'
  } catch (error) {
    const code = error instanceof HookledgerError ? error.code : null
    if (code === 'HKL_OUTBOX_NOT_OPEN') return 'changed'
    if (code === 'HKL_OUTBOX_UNDECIDED') return 'undecided'
    throw error
  }
}
