-- Generated from sql/ by "npm run migration". Edit the definitions there.

-- Undoes the reopening of a finding that differs only in its wording. That is what selects its advice, which a worker of
-- 0.12.0 compares too, and the sentence about an error. A dead event is the same problem whatever it died of.
create or replace function /* schema */keep_dismissal() returns trigger language plpgsql
set search_path = pg_catalog, pg_temp as $$
declare
  uncompared constant text[] := case
    when new.kind = 'dead_event' then '{fix,cause_code,reason}'
    when new.kind = 'endpoint_unfit' and old.dismissed_evidence ? 'cause_code' and new.evidence ? 'cause_code' then '{problem}'
    else '{fix,cause_code,cause_detail}' end;
begin
  if old.dismissed_until > now() and old.dismissed_evidence - uncompared = new.evidence - uncompared then
    new.state := old.state;
    new.due_at := old.due_at;
    new.escalations := old.escalations;
    new.closed_at := old.closed_at;
    new.closed_because := old.closed_because;
  end if;
  return new;
end $$;

-- End of the generated section.
