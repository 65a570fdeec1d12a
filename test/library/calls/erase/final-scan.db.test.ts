/** The final scan looks for ids as plain text, which must find the same rows as their pattern. */
import { expect, test } from 'vitest'
import { useStore } from '../../../billing/store.ts'

const open = useStore()

test('the plain search for ids finds what their pattern finds', async () => {
  const { bench } = await open()
  // Each row fills a page, because a page is searched as one text.
  await bench.rows(
    'create table notes (note text, data jsonb, body bytea, pad char(1000)) with (fillfactor = 10)',
  )
  await bench.rows(String.raw`insert into notes (note, data, body, pad) values
    ('for user:42', null, null, ''),
    ('for user:421', null, null, ''),
    ('for team(1)+ü', null, null, ''),
    (repeat('x', 100001) || ' user:42', null, null, ''),
    (null, '{"to": ["user:42"]}', null, ''),
    (null, null, '\xfffe75007300650072003a0034003200'::bytea, ''),
    (null, null, convert_to('{"to": "team(1)+ü"}', 'UTF8'), '')`)
  const names = `'{user:42,team(1)+ü}'`
  const scan = (literals) =>
    bench.rows(`select * from erasure_scan_range('notes'::regclass, 0, 20,
      spelling_pattern(${names}, false), spelling_pattern(${names}, true), ${literals}) order by 1, 2, 3`)
  expect(await scan(names)).toEqual(await scan(`'{}'`))
  expect(await bench.rows(`select place, matches::integer from erasure_scan(${names})`)).toEqual([
    { place: 'notes.body', matches: 2 },
    { place: 'notes.data', matches: 1 },
    { place: 'notes.note', matches: 3 },
  ])
})
