-- An erasure's time is compared with the times of the provider's objects, which follow billing's clock in a test.
alter table /* schema */erasures alter erased_at set default /* schema */billing_time();

-- The entitlements that an erasure reports as active end by that clock too. The rest of the function stays as it is.
do $$ begin
  execute replace(pg_get_functiondef('/* schema */erase_subject'::regproc), 't.valid_until > now()', 't.valid_until > /* schema */billing_time()');
end $$;
