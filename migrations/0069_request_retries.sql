-- The key of the failed request that this one makes again.
alter table /* schema */order_requests add column retries text collate "C";
