-- Suspects that were returned to the ready list. One that is in another crash runs alone.
create table /* schema */inbox_requeued (
  event_key bigint not null,
  requeued_at timestamptz not null default now(),
  constraint inbox_requeued_pkey primary key (event_key)
);
