-- A sale of billing whose hook fails is not recorded, so only its failure can say what was bought.
alter table /* schema */event_failures add column product text;
