/**
 * Refuses a write of a handler or hook through a postgres.js client that is not joinable, such as the one that
 * `joinable` was given. That write would commit at once, and repeat on each retry.
 */
import { unsupportedClient } from '../../core/errors.ts'
import { AppCode, type ReadCatalog } from '../../postgres/app-code.ts'
import type { CallScope } from '../../runtime/call-scope.ts'
import { follow, reachOf, type Reach } from '../db/reach.ts'
import { codeOf, mayCallOwnFunction } from '../db/user-sql.ts'

const otherWrites = /(?:^|;)\s*(?:create|alter|drop|refresh|copy\b[^;]*\bfrom\s+stdin)\b/i
const writes = (reach: Reach): boolean => reach.writes.size > 0 || reach.isOpenEnded === true

/** Statements that are known only to read. */
const reads = new Set<string>()

/** Fails the event and rejects if `text` writes. An empty text, as of `sql.file`, is not known yet and may write. */
export async function refuseWrite(
  call: CallScope['call'],
  text: string,
  read: ReadCatalog,
): Promise<void> {
  if (reads.has(text)) return
  const code = new AppCode()
  const isWrite =
    text === '' ||
    otherWrites.test(codeOf(text)) ||
    // Only the catalog tells `select add_credits(1)` from `select balance(1)`.
    writes(mayCallOwnFunction(text) ? await reachOf(code, text, read) : follow(code, text))
  if (isWrite)
    throw call.fail(
      unsupportedClient(
        `${call.name} tried to write through a postgres.js client that is outside the event's transaction, where each retry would repeat it. Use only the result of joinable(postgres(url)), and give it to Drizzle before you prepare a query. In a hook, use db. If the write may repeat, wrap it in outsideTransaction.`,
      ),
    )
  if (reads.size === 500) reads.clear()
  reads.add(text)
}
