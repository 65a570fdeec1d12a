/** A test event from a file, signed by any configured source. */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { configuredSources } from '../../../library/config/sources.ts'
import { utf8Text } from '../../../library/import/text-file.ts'
import { requireKnown } from '../../../base/core/config-problem.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { fingerprint } from '../../../base/core/fingerprint.ts'
import type { SignedRequest, Source } from '../../../providers/shared/source/provider.ts'
import {
  unreachableHandlers,
  whyNeverSent,
} from '../../../providers/shared/source/unreachable-handlers.ts'
import { eventsOf } from '../../../testing/kit/source-conformance.ts'
import { usageError, type CommandWorld } from '../../command.ts'
import { openAnyProject } from '../../project.ts'

/** What `send` delivers. Each delivery is signed when it is sent. */
export interface TestEvent {
  readonly id: string
  readonly type: string
  sign(): SignedRequest
}

async function sourceOf(
  world: CommandWorld,
  args: { provider: string; config: string | undefined },
): Promise<Source> {
  const project = await openAnyProject(world, args.config)
  const sources =
    'inline' in project
      ? configuredSources(project.options.sources, 'test')
      : project.parts.config.sources
  requireKnown('source', args.provider, sources.keys())
  return sources.get(args.provider)?.source as Source
}

/** What would make this test mislead: a type that the provider never sends, or a handler of such a type. */
export async function typeWarnings(
  world: CommandWorld,
  args: Record<'provider' | 'type', string> & { config: string | undefined },
): Promise<string[]> {
  // A built-in event needs no configuration.
  const project = await openAnyProject(world, args.config).catch(() => undefined)
  if (project === undefined) return []
  const { provider: name, type } = args
  const { sources, handlers } =
    'inline' in project
      ? // `createInline` has just warned of its handlers.
        { sources: configuredSources(project.options.sources, 'test'), handlers: [] }
      : project.parts.config
  const ofSource = handlers.filter(({ source }) => source === name)
  const warnings = unreachableHandlers(ofSource, sources)
  const why = whyNeverSent(name, sources.get(name)?.source, type)
  return why === undefined || warnings.some((each) => each.endsWith(why))
    ? warnings
    : [why, ...warnings]
}

/** The source of the merchant that `--account` names. Undefined if it names a connected account, or is not given. */
export async function merchantOf(
  world: CommandWorld,
  args: { provider: string } & Record<'config' | 'account' | 'secret' | 'body', string | undefined>,
): Promise<Source | undefined> {
  const { provider, account } = args
  if (account === undefined || args.secret !== undefined) return undefined
  const { forAccount } = await sourceOf(world, args)
  if (forAccount === undefined && args.body !== undefined)
    throw usageError('--body is sent as it is: put the account in the file, and remove --account')
  const merchant = await forAccount?.(account, 'recent').catch((error: Error) => {
    throw new HookledgerError('HKL_CONFIG_INVALID', error.message)
  })
  if (merchant === null) throw usageError(`source "${provider}" has no account "${account}"`)
  return merchant
}

/** The id and type are those under which the source will store the file's first event. */
export async function fileEvent(
  world: CommandWorld,
  args: Record<'provider' | 'type' | 'body', string> &
    Record<'config' | 'event-id' | 'secret', string | undefined>,
  merchant: Source | undefined,
): Promise<TestEvent> {
  if (args.secret)
    throw usageError("--body is signed with the source's own secret: remove --secret")
  const source = merchant ?? (await sourceOf(world, args))
  if (source.forAccount) throw usageError(`source "${args.provider}" needs --account`)
  if (source.problem) throw source.problem
  const signer = source.sign
  if (!signer)
    throw usageError(`only the provider can sign for "${args.provider}": use its test deliveries`)
  let body: string
  try {
    body = utf8Text(readFileSync(resolve(world.cwd, args.body)))
  } catch (error) {
    throw usageError(`--body cannot be read: ${(error as Error).message}`)
  }
  const { type, 'event-id': id = `msg_${fingerprint(body)}` } = args
  const sign = (): SignedRequest => signer({ id, type, body }, Date.now())
  const [named] = await eventsOf(source, sign())
  return { id: named?.eventId ?? id, type: named?.eventType ?? type, sign }
}
