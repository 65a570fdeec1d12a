/**
 * Keeps a release off a schema that it cannot run on. A migration names the oldest code that still runs after it, in
 * a line such as `-- runs from migration 102 (release 0.12.0)`.
 *
 * Every release compares its newest migration with that number when it starts. That stops no running process, so
 * the migration is also refused while an older release has a heartbeat. A heartbeat records only its release.
 */
import { HookledgerError } from '../../core/errors.ts'
import { sqlstateOf } from '../sqlstate.ts'

const objectInUse = '55006'

/** The migration that creates `processes`. */
const firstWithHeartbeats = 13

/** The oldest code that runs after this migration, if it names any. */
export function runsFrom(sql: string): { migration: number; release: string } | undefined {
  const [, migration, release] =
    /^-- runs from migration (\d+) \(release (\d+\.\d+\.\d+)\)$/m.exec(sql) ?? []
  return release === undefined ? undefined : { migration: Number(migration), release }
}

/**
 * The statement that fails while a release is running that these migrations shut out, if they shut out any. It is SQL
 * so that `migrate --print` has it too. Each of the migrations begins with it: the first so that a refusal changes
 * nothing, and the others because psql continues after an error.
 */
export function refusalSql(
  schema: string,
  pending: readonly { readonly id: number; readonly sql: string }[],
): string[] {
  const release = pending.flatMap(({ sql }) => runsFrom(sql)?.release ?? []).at(-1)
  if (release === undefined || pending[0]!.id <= firstWithHeartbeats) return []
  return [
    `do $$
declare
  hosts constant text := (select string_agg(distinct host, ', ') from ${schema}processes
    where seen_at > clock_timestamp() - interval '30 seconds'
      and string_to_array(substring(version from '^[0-9]+[.][0-9]+[.][0-9]+'), '.')::integer[] < '{${release.replaceAll('.', ',')}}');
begin
  if hosts is not null then
    raise exception 'a release before ${release} is running on %, and cannot run on the new schema: stop all its processes, or deploy ${release} first, and then migrate again (a killed process counts as running for 30 seconds)', hosts
      using errcode = '${objectInUse}';
  end if;
end $$;`,
  ]
}

/** Rethrows an error of that statement. A refusal becomes HKL_SCHEMA_IN_USE. */
export function explainRefusal(error: unknown): never {
  if (sqlstateOf(error) !== objectInUse) throw error
  throw new HookledgerError('HKL_SCHEMA_IN_USE', (error as Error).message)
}
