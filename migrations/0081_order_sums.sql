-- What the rules of orders and billing store about sums and debts.

-- The shop's own sources, which a platform must find among thousands of connected accounts.
create index sources_named_idx on /* schema */sources (provider)
  where provider in ('stripe', 'mollie', 'paypal') and provider_account !~ '^acct_| ';
