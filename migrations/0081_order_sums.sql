-- What the rules of orders and billing store about sums and debts.

-- The shop's own sources, which a platform must find among thousands of connected accounts.
create index sources_named_idx on /* schema */sources (provider)
  where provider in ('stripe', 'mollie', 'paypal') and provider_account !~ '^acct_| ';

-- Until now, an invoice without a tag paid no row. An owner may have served those by hand, so they are only reported.
insert into /* schema */check_rotations (name, after_order)
select 'untagged-invoices', (floor(extract(epoch from now())) * 1000)::bigint::text from /* schema */earlier_paid_rows where bucket = -1;

-- Mollie's events are copies of a payment, and their ids cover its metadata. A webhook and a recovery of the same
-- state agree on one id here, even if the metadata is edited between their fetches. Only `claim_copy` uses it.
create table /* schema */copy_claims (
  source_id integer not null,
  state text collate "C" not null,
  event_id text collate "C" not null,
  is_recovered boolean not null,
  expires_at timestamptz not null,
  constraint copy_claims_pkey primary key (source_id, state)
);
create index copy_claims_expiry_idx on /* schema */copy_claims (expires_at);
