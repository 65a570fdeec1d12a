/**
 * A retry that starts just before a fixture's process is killed would take its row out of the state
 * that it stands for, and a fetch would keep its lease for longer than a test waits.
 * Workers skip locked rows, and these locks end with the process.
 */
export async function holdRetries(pool) {
  const holder = await pool.connect()
  await holder.query(`begin;
    select from hookledger.outbox_operations where state in ('pending', 'uncertain') for no key update;
    select from hookledger.fetches for no key update;
    select from hookledger.inbox_delayed for update`)
}
