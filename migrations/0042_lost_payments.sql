-- Whether the provider was asked for the payment that this event waits for.
alter table /* schema */inbox_deferred add column is_searched boolean not null default false;
