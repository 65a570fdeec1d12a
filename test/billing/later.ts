/** Moves the open operations into the past, and lets a worker continue them. */
export async function later(store, minutes = 0) {
  await (store.bench ?? store).rows(
    `set local session_replication_role = replica;
    update outbox_operations set created_at = created_at - interval '${minutes} min',
      first_attempt_at = first_attempt_at - interval '${minutes} min', next_attempt_at = now()
    where next_attempt_at is not null`,
  )
  await store.work()
}
