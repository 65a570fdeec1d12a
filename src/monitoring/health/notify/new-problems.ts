/**
 * Reports new problems to the log, wherever they were opened. It compares each kind's count and latest due time with
 * those of its last turn. These are stored, so that a new instance of a serverless host repeats nothing.
 */
import type { Signals } from '../../../base/core/signals.ts'
import type { Database } from '../../../base/postgres/executor.ts'
import { storedValues } from '../../../base/postgres/stored-values.ts'
import type { Job } from '../../../base/runtime/jobs.ts'

type Kinds = Readonly<Record<string, readonly [count: number, dueSeconds: number]>>

export function newProblemsJob(db: Database, signals: Signals): Job {
  const { loggedProblems } = storedValues
  const present = `(select coalesce(jsonb_object_agg(kind, figures), '{}')::text from (
    select kind, jsonb_build_array(count(*), extract(epoch from max(due_at))) as figures
    from ${db.schema}findings where state in ('open', 'repairing') group by kind) k)`
  const logged = `coalesce(${loggedProblems.sql(db.schema)}, '{}')`
  return {
    name: 'new problems',
    phase: 'periodic',
    condition: `${present} <> ${logged}`,
    async turn() {
      const [row] = await db.query<Record<'present' | 'logged', string>>({
        text: `select ${present} as present, ${logged} as logged`,
      })
      if (row === undefined) return false
      const before = JSON.parse(row.logged) as Kinds
      for (const [kind, [count, due]] of Object.entries(JSON.parse(row.present) as Kinds)) {
        const [earlierCount, earlierDue] = before[kind] ?? [0, 0]
        if (count > earlierCount || due > earlierDue)
          signals.emit('findings.opened', { kind, count })
      }
      await loggedProblems.save(db, row.present)
      return false
    },
  }
}
