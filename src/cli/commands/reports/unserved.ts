/** `hookledger payments unserved`. */
import type { CommandDef } from 'citty'
import { unservedCauses } from '../../../monitoring/manual-deliveries/unserved-sql.ts'
import { listUnserved } from '../../../operator/unserved/list.ts'
import { describeUnserved } from '../../../operator/unserved/sales.ts'
import { oneOf } from '../../args.ts'
import { unservedLines } from '../../format/unserved-text.ts'
import { limitArg, rowLimit } from '../../limit.ts'
import { readerOf } from '../../payment-lines.ts'
import { databaseCommand } from '../../project.ts'

export const unservedCommand: CommandDef = databaseCommand(
  'List the paid sales that are not served, refunded or answered, oldest first',
  { cause: oneOf('Limit to this cause (default: all)', unservedCauses), limit: limitArg },
  async ({ args, out, world, db, parts }) => {
    const limit = rowLimit(args.limit)
    const { items, next } = await listUnserved(db, { cause: args.cause, limit })
    // Each buyer's address is logged as a read. So `--json`, which monitors use, has none.
    const reader = out.json ? undefined : readerOf(world)
    out.rows(await describeUnserved(db, parts.config.orders, items, reader), (sales, style) =>
      sales.length === 0
        ? 'no paid sale is known to be unserved'
        : sales.flatMap((sale) => unservedLines(sale, style)).join('\n'),
    )
    if (next !== null) out.note(`only the first ${limit}: raise --limit to see more`)
  },
)
