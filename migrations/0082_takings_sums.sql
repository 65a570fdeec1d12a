-- What takings store to check sums, and to count the payments of every provider.

alter table /* schema */takings_sources
  -- The kinds of line that have a list of their own.
  add column lists text[] not null default '{payment,sale,refund,dispute}',
  -- The ids of earlier names of the provider's sources, under which a payment may be recorded too.
  add column former_ids integer[] not null default '{}',
  -- The settled lines before this time are still to be judged again. Null if none are.
  add column review_before timestamptz;

alter table /* schema */takings_lines
  -- For a payment, what the provider has refunded or is refunding. Null if that is unknown.
  add column refunded bigint,
  -- `owed` for a refund that failed and was not canceled, `as_refund` for a dispute whose money the provider also
  -- reports as a refund, and `no_credit` for an invoice that took nothing from the customer's balance.
  add column detail text;

-- What the items of a checkout or invoice can add up to.
alter table /* schema */takings_objects add column items_total int8range;
