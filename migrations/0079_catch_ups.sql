-- How far each version of a built-in workflow has reconciled a source. Another configuration's runs move the
-- checkpoints but not these rows, so a version that returns after a rollback knows where to read again.
create table /* schema */catch_ups (
  -- the source's name in the configuration
  source text collate "C" not null,
  workflow text collate "C" not null,
  version text collate "C" not null,
  event_types text[] not null,
  -- when its last run began
  listed_at timestamptz not null,
  -- the events that another configuration ignored before this time have been replayed
  replayed_at timestamptz not null,
  -- each checkpoint's `through` at `listed_at`
  checkpoints jsonb not null,
  constraint catch_ups_pkey primary key (source, workflow, version)
);

-- Existing versions start from the time at which they last ran, which is earlier if they are rolled back now.
insert into /* schema */catch_ups
select '', workflow, version, event_types, coalesce(seen_at, now()), coalesce(seen_at, now()), '{}'
from /* schema */workflow_versions where workflow = 'app-orders' or workflow like 'billing-%';
