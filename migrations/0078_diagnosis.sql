-- The last call of each kind: `worker`, `cron` and `webhook`. The other rows limit how often something happens.
create table /* schema */invocations (
  caller text collate "C" not null,
  first_at timestamptz not null default now(),
  called_at timestamptz not null default now(),
  -- Null if the last call succeeded.
  result text,
  cannot_start boolean not null default false,
  completed_at timestamptz,
  -- The last five gaps between completed calls. Their median is the usual gap, which one outage does not move.
  gaps_ms bigint[] not null default '{}',
  constraint invocations_pkey primary key (caller)
);

-- The causes that a notification has announced. Release 0.7.0 would fail on a new kind in `notified_problems`.
create table /* schema */announced_causes (
  code text collate "C" not null,
  name text collate "C" not null,
  total bigint not null,
  -- Whether every channel got it as the type `problem`. Otherwise only Slack did.
  is_problem boolean not null,
  notified_at timestamptz not null default now(),
  gone_at timestamptz,
  constraint announced_causes_pkey primary key (code, name)
);

-- The user function that failed, if one did.
alter table /* schema */inbox_delayed add column hook text;
alter table /* schema */inbox_dead add column hook text;

create index fulfillment_effects_dispute_idx on /* schema */fulfillment_effects (recorded_at) where effect_type = 'dispute';
