-- Takings: what Stripe took, read apart from routing. The view `takings` gives each line its outcome.

-- What the configuration says about a source, and what its last run counted.
create table /* schema */takings_sources (
  source text collate "C" not null,
  -- The apps whose tags are ours. Billing's is `billing:NAME`.
  apps text[] not null,
  catalogue_ids text[] not null,
  -- Two sources can read one account, so its payment may be recorded under any of these.
  own_ids integer[] not null,
  creates_from timestamptz,
  orders_from timestamptz,
  billing_from timestamptz,
  grace interval not null,
  -- The inbox has been searched for the events of merchants up to this time.
  news_through timestamptz,
  counts jsonb,
  counted_at timestamptz,
  problem text,
  -- The catalogue's ids whose products have entitlements, and since when the catalogue is as it is.
  access_ids text[] not null default '{}',
  catalogue_from timestamptz not null default now(),
  constraint takings_sources_pkey primary key (source)
);

create table /* schema */takings_accounts (
  source_id integer not null,
  source text collate "C" not null,
  -- Null for the source's own.
  account text,
  -- Earlier sales were never Hookledger's.
  started_at timestamptz not null,
  -- For a merchant, the arrival of its latest event.
  news_at timestamptz,
  constraint takings_accounts_pkey primary key (source_id)
);

-- Each list has been read from `read_from` to `through`. An unfinished window has been read down to its cursor.
create table /* schema */takings_positions (
  source_id integer not null,
  kind text collate "C" not null,
  read_from timestamptz,
  through timestamptz,
  window_from timestamptz,
  window_to timestamptz,
  cursor text,
  due_at timestamptz not null,
  problem text,
  constraint takings_positions_pkey primary key (source_id, kind)
);

create table /* schema */takings_lines (
  source_id integer not null,
  id text collate "C" not null,
  kind text not null,
  -- A sale can have several. Null for an invoice whose payments have not been fetched.
  payments text[] collate "C",
  subscription text collate "C",
  amount bigint not null,
  currency text not null,
  -- `pending`, `paid`, `refunded` or `failed`, and for a dispute `open`, `won` or `lost`.
  status text not null,
  -- It pays a part of an invoice that is still open.
  is_deposit boolean not null default false,
  occurred_at timestamptz not null,
  -- When it was first read in this status.
  seen_at timestamptz not null default now(),
  fetched_at timestamptz,
  -- The outcome at the last run, for its counts. Null until then, and after a change.
  outcome text,
  wants_fetch boolean not null default false,
  -- Its `unexplained_money`.
  finding_id uuid,
  constraint takings_lines_pkey primary key (source_id, id)
);
create index takings_lines_occurred_idx on /* schema */takings_lines (occurred_at desc, source_id, id);
create index takings_lines_payment_idx on /* schema */takings_lines (source_id, (payments[1]));
create index takings_lines_unsettled_idx on /* schema */takings_lines (source_id, id)
  where outcome is null or outcome in ('waiting', 'unexplained', 'reported', 'dismissed') or wants_fetch;

-- What a session, an invoice or a payment says about its owner, and which others it belongs with.
create table /* schema */takings_objects (
  source_id integer not null,
  object_id text collate "C" not null,
  session text collate "C",
  invoice text collate "C",
  -- The event that reported it as paid.
  event_id text collate "C",
  -- The app of its tag. `?` means that no app claims it.
  app text,
  -- The id of our row, as it is written and as a number or a UUID would be stored.
  order_ids text[] collate "C",
  seen_at timestamptz not null default now(),
  -- It has a price from the catalogue.
  is_listed boolean,
  -- Billing has served another subject than this checkout names. The subject itself is not stored.
  has_other_subject boolean,
  constraint takings_objects_pkey primary key (source_id, object_id)
);
create index takings_objects_seen_idx on /* schema */takings_objects (seen_at);

-- What `orders.creates` answered, under the id of each object that it was shown. While a provider's lists lag, one
-- object can be shown in two sales, so the sale is part of the key.
create table /* schema */creates_answers (
  source_id integer not null,
  object_id text collate "C" not null,
  sale text collate "C" not null,
  accepted boolean not null,
  -- The prices, products and quantities of a declined sale, in the row of the sale's own id.
  items jsonb,
  answered_at timestamptz not null default now(),
  constraint creates_answers_pkey primary key (source_id, object_id, sale)
);
create index creates_answers_answered_idx on /* schema */creates_answers (answered_at);
