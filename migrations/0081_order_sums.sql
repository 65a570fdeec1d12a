-- What the rules of orders and billing store about sums and debts.

-- The shop's own sources, which a platform must find among thousands of connected accounts.
create index sources_named_idx on /* schema */sources (provider)
  where provider in ('stripe', 'mollie', 'paypal') and provider_account !~ '^acct_| ';

-- Until now, an invoice without a tag paid no row. An owner may have served those by hand, so they are only reported.
insert into /* schema */check_rotations (name, after_order)
select 'untagged-invoices', (floor(extract(epoch from now())) * 1000)::bigint::text from /* schema */earlier_paid_rows where bucket = -1;
