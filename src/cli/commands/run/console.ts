/**
 * `hookledger console`: the address that opens the console of a server on this machine. Its key is made of what only the
 * database tells, so that whoever may open it is whoever may ask the database.
 */
import type { CommandDef } from 'citty'
import { saysWhoMayEnter } from '../../../library/config/console-options.ts'
import { consoleSecret, keyPath, localKey } from '../../../web/hosts/console/local-key.ts'
import { option } from '../../args.ts'
import { usageError } from '../../command.ts'
import { databaseCommand } from '../../project.ts'

/** The command. */
export const consoleCommand: CommandDef = databaseCommand(
  'Print the console URL of a server on this machine',
  {
    url: option('Use this server (default: http://127.0.0.1:4000, or PORT)'),
  },
  async ({ args, out, world, db, parts, dev }) => {
    const { publicUrl } = parts.config.console
    const given = args.url ?? dev?.url ?? `http://127.0.0.1:${world.environment.port ?? 4000}`
    if (!URL.canParse(given) || !/^https?:$/.test(new URL(given).protocol))
      throw usageError(`--url must be an http or https URL, not "${given}"`)
    const hasOwnDoor = saysWhoMayEnter(parts.config.console)
    const page = `${hasOwnDoor && publicUrl !== null ? publicUrl : new URL(given).origin}/console`
    const url = hasOwnDoor ? page : `${page}/${keyPath}?key=${localKey(await consoleSecret(db))}`
    out.result({ url }, (safe) => safe.url)
  },
)
