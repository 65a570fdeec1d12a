/** `hookledger export`: streams CSV to stdout. */
import { once, EventEmitter } from 'node:events'
import type { CommandDef } from 'citty'
import { requireKnown } from '../../../base/core/config-problem.ts'
import {
  bookedDates,
  exportCsv,
  exportNames,
  type ExportName,
} from '../../../operator/ledger/export.ts'
import { requireSubject } from '../../../operator/customers/find-customer.ts'
import { actorOf } from '../../actor.ts'
import { flag, option, positional } from '../../args.ts'
import { command, usageError } from '../../command.ts'
import { plural } from '../../format/table.ts'
import { withDatabase } from '../../project.ts'
import { timeRange } from '../../time-option.ts'

const incomplete = 'the export is incomplete: discard the output and run it again'

/** The command. */
export const exportCommand: CommandDef = command(
  'Write payments, refunds, saved-card purchases, entitlements, credits or usage as CSV',
  {
    list: positional(`One of ${exportNames.join(', ')}`),
    since: option('Start at this time (default: the first row)', 'TIME'),
    until: option('End before this time (default: now)', 'TIME'),
    booked: flag('Select by paid_at or refunded_at (the default for payments and refunds)'),
    recorded: flag('Select by recorded_at, so that an incremental export misses no late webhook'),
    customer: option('Export one customer (default: all)', 'ID'),
  },
  async ({ args, out, world }) => {
    requireKnown('export', args.list, exportNames)
    if (out.json) throw usageError('export writes CSV only: remove --json')
    const { since, until } = timeRange(args)
    const { booked, recorded } = args
    if (booked && (recorded || !(args.list in bookedDates)))
      throw usageError('--booked is only for payments and refunds, and excludes --recorded')
    const stream = world.stdout instanceof EventEmitter ? world.stdout : null
    // Other commands treat a closed pipe as success.
    const abort = (): void => {
      out.error(incomplete)
      process.exit(1)
    }
    return withDatabase(world, args.config, async (db) => {
      const customer =
        args.customer === undefined ? undefined : await requireSubject(db, args.customer)
      const filter = { from: since?.toISOString(), to: until?.toISOString(), recorded, customer }
      stream?.prependOnceListener('error', abort)
      try {
        const write = async (text: string): Promise<void> => {
          if (world.stdout.write(text) === false && stream) await once(stream, 'drain')
        }
        const reader = { actor: actorOf(world), roles: ['admin'] } as const
        const rows = await exportCsv(db, args.list as ExportName, filter, write, reader)
        out.note(`exported ${plural(rows, 'row')}`)
        return 0
      } catch (error) {
        out.error(incomplete)
        throw error
      }
    })
  },
)
