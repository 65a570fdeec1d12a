import { handle } from 'hookledger'
import { expect, it } from 'vitest'
import { partsOf } from '../../../src/hookledger.ts'
import { findLastWord } from '../../../src/recovery/repair/redecide/redecide-target.ts'
import { deliver, useScene } from '../../library/inline/scene.ts'
import { credit, signed, sourceWith } from '../../library/inline/sender.ts'

const scene = useScene()

const deploy = (sources) =>
  scene.engine(credit, {
    inlineTable: false,
    sources,
    handlers: Object.keys(sources).map((name) => handle(name, 'paid', credit)),
  })

it('runs an event that one statement stores under two linked accounts', async () => {
  const [former, present] = [sourceWith({ account: 'a' }), sourceWith({ account: 'b' })]
  await deliver(deploy({ pay: former }), signed())
  await deliver(deploy({ pay: present }), signed())
  const request = signed({ id: 'both' })
  // The first requests keep the receiver busy, so that it stores the last two together.
  const requests = [signed(), signed(), signed(), request, { ...request, source: 'other' }]
  await deliver(deploy({ pay: present, other: former }), ...requests)

  const copies = `hookledger.inbox_events e join hookledger.ledger_decisions using (event_key) where event_id = 'both'`
  expect(await scene.column(`select distinct e.xmin::text from ${copies}`)).toHaveLength(1)
  expect(await scene.column(`select kind from ${copies}`)).toContain('handled')
})

it('does not re-evaluate the skipped copy of an event', async () => {
  const request = signed({ id: 'repeated' })
  await deliver(deploy({ pay: sourceWith({ account: 'c' }) }), request)
  const moved = sourceWith({ account: 'd' })
  const app = deploy({ pay: moved })
  await deliver(app, request)
  await expect(
    findLastWord(partsOf(app).database(), { id: 'repeated', source: `${moved.provider}:d` }),
  ).rejects.toThrow('repeated is a copy')
})
