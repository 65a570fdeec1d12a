/** `dev --before-move`: the app as it is in production before its first deploy with Hookledger. */
import { schemaVersion } from '../../base/postgres/schema/migrate.ts'
import type { Closing } from '../closing.ts'
import { usageError, type CommandWorld } from '../command.ts'
import type { Style } from '../format/output.ts'
import { withConnection, type Project } from '../project.ts'
import { serveRelayed } from './relay.ts'

/** The keys are what `--json` prints. */
type BeforeMoveWhere = Readonly<
  Record<'old_webhook' | 'database_url' | 'provider_url' | 'env_file', string>
>

const notStarted = 'Hookledger has not started. Restart "hookledger dev" without --before-move.\n'

/**
 * Runs the configuration's `setup`, but neither migrates nor registers, because the first registration is the
 * cutover. Returns the address that answers in place of Hookledger.
 *
 * @throws HookledgerError HKL_CLI_USAGE if the cutover has passed, since every sale would then count as new
 */
export async function serveBeforeMove(
  world: CommandWorld,
  project: Project,
  closing: Closing,
): Promise<string> {
  await withConnection(world, project, async (db) => {
    const registered = { text: `select from ${db.schema}workflow_versions limit 1` }
    if ((await schemaVersion(db)) > 0 && (await db.query(registered)).length > 0)
      throw usageError(
        `Hookledger has already started on this database, so new sales would not count as earlier ones. To go on with the move, leave out --before-move. To start over, delete ${world.environment.dataDir}, and if you have set DATABASE_URL, also run "${world.program} reset --drop"`,
      )
    await project.loaded.setup?.({ query: (text) => db.query({ text }) })
  })
  const served = await serveRelayed(
    (_request, response) =>
      void response.writeHead(503, { 'content-type': 'text/plain' }).end(notStarted),
  )
  closing.add('server', () => served.close())
  return served.url
}

export function beforeMoveText(safe: BeforeMoveWhere, style: Style): string {
  return [
    `${style.strong('before the move')}: Hookledger has not started, and gets no events`,
    `  old webhook POST ${safe.old_webhook}`,
    `  database    ${safe.database_url}`,
    `  provider    ${safe.provider_url} (simulated)`,
    `  variables   ${safe.env_file} (for your app)`,
    'Sell through your old code. To begin the move, restart without --before-move.',
  ].join('\n')
}
