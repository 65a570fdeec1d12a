/** SQL for whether a restore is still being looked into. Slow retries wait then, because it may have lost an owner's answer. */
export function isRestoreOpenSql(s: string): string {
  return `exists (select from ${s}findings where kind = 'database_went_back' and state in ('open', 'repairing'))`
}
