/** Copies every table, and returns the function that puts the copies back. Sequences are not rewound. */
export async function backUp(shop, except = '') {
  const tables = await shop.rows(`select c.oid::regclass::text as name,
      (select string_agg(quote_ident(attname), ',') from pg_attribute
        where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = '') as columns
    from pg_class c where relkind = 'r' and relnamespace::regnamespace::text in ('hookledger', 'shop')
      and relname not in ('outbox_destinations', '${except}')`)
  const each = (sql) =>
    tables.map(({ name, columns }, at) => sql(name, columns, `backup.t${at}`)).join(';')
  await shop.pool.query(`create schema if not exists backup;
    ${each((name, columns, copy) => `drop table if exists ${copy}; create unlogged table ${copy} as select ${columns} from ${name}`)}`)
  return () =>
    shop.pool.query(`set local session_replication_role = replica;
      ${each((name, columns, copy) => `delete from ${name}; insert into ${name} (${columns}) overriding system value table ${copy}`)}`)
}
