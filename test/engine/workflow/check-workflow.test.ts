import { describe, expect, test } from 'vitest'
import { checkWorkflow } from '../../../src/engine/workflow/define/check-workflow.ts'
import { fulfill, move, reverse } from '../../../src/engine/workflow/decision.ts'
import type { WorkflowOptions } from '../../../src/engine/workflow/define/define-workflow.ts'
import type { History, Workflow } from '../../../src/engine/workflow/workflow.ts'
import { playOutbox } from '../../../src/engine/workflow/play/play-outbox.ts'
import { defineLoosely, definePay, pay, usd } from '../../support/pay-events.ts'
import { scripted } from '../../support/scripted-workflow.ts'

type Options = Partial<WorkflowOptions<never, string, string, string, 'app' | 'event'>>

function shop(options: Options = {}): ReturnType<typeof defineLoosely> {
  return defineLoosely('shop', {
    sources: ['pay'],
    initial: 'pending',
    opens: 'event',
    accepts: () => true,
    states: { pending: {}, paid: { entitles: true }, refunded: {} },
    transitions: { pending: ['paid', 'refunded'], paid: ['refunded'], refunded: ['paid'] },
    effects: { license: {}, refund: {} },
    ...options,
  })
    .on('paid', {
      order: ({ event }) => event.order,
      decide: ({ effects }) =>
        fulfill({
          to: effects.some((each) => each.type === 'refund') ? 'refunded' : 'paid',
          payment: { id: 'pi_1', money: usd(4900) },
          effects: [{ type: 'license' }],
        }),
    })
    .on('refunded', {
      order: ({ event }) => event.order,
      decide: () => move({ to: 'refunded', once: { type: 'refund' } }),
    })
}

const events = [pay('paid', { order: '1' }), pay('refunded', { order: '1' })]
const histories: readonly History[] = [{ name: 'refunded', events }]
const sends = new Map([['pay', ['paid', 'refunded']]])

function messages(workflow: Workflow, sent: Parameters<typeof checkWorkflow>[1] = sends): string[] {
  return checkWorkflow(workflow, sent)
}

describe('checkWorkflow', () => {
  test('says nothing of a sound workflow', () => {
    expect(messages(shop({ histories }))).toEqual([])
  })

  test('names states that no transitions lead to', () => {
    const states = { pending: {}, paid: { entitles: true }, refunded: {}, island: {} }
    expect(messages(shop({ histories, states }))).toEqual([
      'workflow "shop": no transitions lead from "pending" to state "island"',
    ])
  })

  test.each([[[]], [['paid']]])(
    'names an entitling state with no way out (transitions %j)',
    (paid) => {
      const transitions = { pending: ['refunded', 'paid'], paid, refunded: ['paid'] }
      expect(
        messages(shop({ histories, transitions })).filter((each) =>
          each.includes('no outgoing transition'),
        ),
      ).toEqual([
        'workflow "shop": state "paid" entitles but has no outgoing transition, so its access can never be revoked',
      ])
    },
  )

  test('a state that does not entitle needs no way out', () => {
    const transitions = { pending: ['paid', 'refunded'], paid: ['refunded'], refunded: [] }
    expect(messages(shop({ histories, transitions }))).toEqual([])
  })

  test('names a declared effect that no history makes', () => {
    const effects = { license: {}, refund: {}, dispute: {} }
    expect(messages(shop({ histories, effects }))).toEqual([
      'workflow "shop": no history produces the declared effect "dispute"',
    ])
  })

  test('a reversal alone does not make its effect', () => {
    const reversing = shop({ effects: { license: {}, refund: {}, lost: {} } }).on('found', {
      order: ({ event }) => event.order,
      decide: () => reverse({ of: { type: 'lost' } }),
    })
    const played = {
      ...reversing,
      histories: [{ name: 'all', events: [...events, pay('found', { order: '1' })] }],
    }
    expect(messages(played, new Map()).join()).toContain('declared effect "lost"')
  })

  test('names handled types that no source sends, and the nearest that one does', () => {
    const sent = new Map([['pay', ['paid', 'refund', 'canceled']]])
    expect(messages(shop({ histories }), sent)).toEqual([
      'workflow "shop": none of its sources sends "refunded", did you mean "refund"?',
    ])
  })

  test('says nothing of types where a source may send anything', () => {
    expect(messages(shop({ histories }), new Map([['pay', undefined]]))).toEqual([])
    expect(messages(shop({ histories }), new Map())).toEqual([])
  })

  test.each([[undefined], [[]]])('says "not checked" of a workflow with histories %j', (none) => {
    expect(messages(shop({ histories: none }))).toEqual([
      expect.stringContaining('workflow "shop": not checked'),
    ])
  })

  test('names a workflow that handles nothing', () => {
    const idle = definePay('idle', {
      sources: ['pay'],
      initial: 'pending',
      states: { pending: {} },
      transitions: {},
      effects: {},
    })
    expect(checkWorkflow(idle, sends)).toEqual([
      'workflow "idle": it handles no events: add .on(…)',
      expect.stringContaining('workflow "idle": not checked'),
    ])
  })

  test('names a history of which nothing is handled: it would prove nothing', () => {
    const other = [...histories, { name: 'strange', events: [pay('charge.failed')] }]
    expect(messages(shop({ histories: other }))).toEqual([
      'workflow "shop": nothing in history "strange" concerns it: nothing handles charge.failed',
    ])
  })

  test('names a history in which an event ends dead', () => {
    const bad = [...histories, { name: 'bad', events: [pay('paid', { order: 'x'.repeat(300) })] }]
    expect(messages(shop({ histories: bad })).join()).toContain(
      'in history "bad", paid ends dead: the order id is longer than 255 bytes',
    )
  })

  test('names a workflow whose history ends differently in another order', () => {
    const careless = shop({ histories }).on('reopened', {
      order: ({ event }) => event.order,
      decide: ({ event }) => move({ to: 'paid', once: { type: 'license', reference: event.id } }),
    })
    const played = {
      ...careless,
      histories: [
        { name: 'reopened', events: [...events, pay('reopened', { id: 'evt_re', order: '1' })] },
      ],
    }
    const [warning] = checkWorkflow(played, new Map())
    expect(warning).toContain('workflow "shop": event order matters: history "reopened"')
  })

  test('names a history that sends to what the configuration does not know', () => {
    const sender = scripted({
      paid: ({ event }) =>
        fulfill({ effects: [{ type: 'license', send: [{ to: 'email', body: event.order }] }] }),
    })
    const played = { ...sender, histories: [{ name: 'paid', events: events.slice(0, 1) }] }
    const destinations = { emails: { encode: () => new Uint8Array() } }
    const known = new Map([['pay', ['paid']]])
    const warned = (outbox: ReturnType<typeof playOutbox>): string[] =>
      checkWorkflow(played, known, outbox).filter((each) => each.includes('ends dead'))
    expect(warned(playOutbox(destinations))).toEqual([
      'workflow "scripted": in history "paid", paid ends dead: workflow scripted, paid: send of effect license: no destination is named "email", did you mean "emails"?',
    ])
    expect(warned(playOutbox())).toEqual([])
  })
})
