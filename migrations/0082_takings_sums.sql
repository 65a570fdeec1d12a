-- What takings store to check sums, and to count the payments of every provider.

alter table /* schema */takings_sources
  -- The kinds of line that have a list of their own.
  add column lists text[] not null default '{payment,sale,refund,dispute}',
  -- The ids of earlier names of the provider's sources, under which a payment may be recorded too.
  add column former_ids integer[] not null default '{}',
  -- The settled lines before this time are still to be judged again. Null if none are.
  add column review_before timestamptz default 'infinity',
  -- That review covers all of them, or else the newest and the seventh whose turn it is.
  add column reviews_all boolean not null default true,
  add column review_turn integer not null default 0,
  -- When the daily work last began. An unsettled line that was fetched earlier is fetched again.
  add column day_began_at timestamptz,
  -- The lines of the orders that were decided up to this decision have been judged again.
  add column judged_decision bigint;

-- The list is still to be read as far back as a deep run reads.
alter table /* schema */takings_positions add column is_deep_due boolean not null default false;

alter table /* schema */takings_lines
  -- For a payment, what the provider has refunded or is refunding. For a lost dispute, what the bank has given back.
  -- Null if that is unknown.
  add column refunded bigint,
  -- The last fetch that stored `refunded`. One that failed, or one by release 0.8, sets only `fetched_at`.
  add column summed_at timestamptz,
  -- Nothing explained it at the last run, although it may still have been waiting.
  add column lacks_verdict boolean not null default false,
  -- `owed` for a refund that failed and was not canceled, `as_refund` for a dispute whose money the provider also
  -- reports as a refund, and `no_credit` for an invoice that took nothing from the customer's balance.
  add column detail text;

-- What the items of a checkout or invoice can add up to.
alter table /* schema */takings_objects add column items_total int8range;

-- For the skipped sales of migration 84, which locks the queues and so must not read a large table.
create index takings_lines_skipped_idx on /* schema */takings_lines (occurred_at) where outcome in ('declined', 'unclaimed');
