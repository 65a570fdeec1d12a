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
