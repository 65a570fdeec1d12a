create table if not exists summaries (
  subject text not null,
  request_id text not null,
  summary text not null,
  created_at timestamptz not null default now(),
  primary key (subject, request_id)
);

create table if not exists members (
  subject text not null,
  name text not null,
  primary key (subject, name)
);

create table if not exists notices (
  id serial primary key,
  subject text not null,
  text text not null
);

create table if not exists keyword_lists (
  subject text not null,
  request_id text not null,
  keywords text not null,
  created_at timestamptz not null default now(),
  primary key (subject, request_id)
);

create table if not exists spending_caps (
  subject text primary key,
  dollars integer not null
);
