-- The allowance that is due, for a statement that has just locked the account. This function is volatile, so it sees
-- an allowance that was granted while the statement waited. `due_allowance` alone would count that one again.
create function /* schema */locked_due_allowance(asked text, credit_name text, rule jsonb) returns bigint
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
begin
  return /* schema */due_allowance(asked, credit_name, rule);
end $$;
revoke execute on function /* schema */locked_due_allowance from public;
