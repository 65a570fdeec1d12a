-- What the console and the exports store about buyers.

-- With `orders.keepBuyers`, the buyer's email address, name and country. It is null until they were looked for, and an
-- empty object if the payload was gone by then or the buyer was erased.
alter table /* schema */sale_items add column buyer jsonb;
create index sale_items_unread_buyer_idx on /* schema */sale_items (event_key) where buyer is null;
