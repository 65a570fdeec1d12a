/** What can be done with an event: the same path again, decided anew, and its body looked at. */
import type { ReactNode } from 'react'
import { Acts } from '../../components/acts.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { PaymentLine } from '../../components/payment-line.tsx'
import { RevealDialog } from '../../components/reveal-dialog.tsx'
import { useMay } from '../../session.tsx'
import { useAct } from '../../use-api.ts'
import { handlerAnswer, hookAnswer } from '../payments/answer.tsx'
import type { EventRecord } from '../types.ts'
import { RedecideDialog } from './redecide.tsx'
import type { ActedEvent } from '../types.ts'

/** An event whose hook failed has no order yet, but its problem names one. */
export function orderOf({ head, findings, retrying }: EventRecord): string | null {
  const problem = retrying ?? findings.find(({ kind }) => kind === 'dead_event')
  return head.order_id ?? problem?.order_id ?? null
}

/** The buttons that the reader may press, and what they open. */
export function EventActs({ record }: { record: EventRecord }): ReactNode {
  const { event, head, decisions } = record
  const mayOperate = useMay('operate')
  const decided = (record.redecided ?? decisions.find(({ final }) => final))?.kind
  return (
    <Acts
      of={[
        useMay('reveal') &&
          head.has_body && {
            name: 'Reveal body',
            icon: 'eye',
            open: (close) => <RevealEvent event={event} close={close} />,
          },
        mayOperate &&
          (decided === 'skipped' || decided === 'contradicted') && {
            name: 'Re-evaluate',
            open: (close) => <RedecideDialog event={event} close={close} />,
          },
        mayOperate && record.handler_fails && handlerAnswer(event),
        mayOperate && record.hook_fails && hookAnswer(event),
        mayOperate &&
          head.has_body &&
          event.state !== 'processed' && {
            name: 'Replay',
            icon: 'refresh',
            primary: true,
            open: (close) => <ReplayDialog event={event} order={orderOf(record)} close={close} />,
          },
      ]}
    />
  )
}

/** Replays one event. */
export function ReplayDialog({
  event,
  order,
  close,
}: {
  event: ActedEvent
  order: string | null
  close(): void
}): ReactNode {
  const replay = useAct('POST /events/{source}/{event_id}/replay')
  const { source, event_id } = event
  return (
    <ConfirmDialog
      title="Replay this event"
      verb="Replay"
      close={close}
      act={async ({ reason }) => {
        const answer = await replay.mutateAsync({ params: { source, event_id }, body: { reason } })
        switch (answer.outcome) {
          case 'replayed':
            return 'Queued for processing'
          case 'pending':
            return 'Already queued'
          case 'recorded':
            return 'Already processed; nothing changed'
        }
      }}
    >
      {order !== null && <PaymentLine order={order} />}
      <p>
        The event is processed again by the current code, even if its problem is settled. If you
        have served its buyer by hand, that can serve them again.
      </p>
    </ConfirmDialog>
  )
}

function RevealEvent({ event, close }: { event: ActedEvent; close(): void }): ReactNode {
  const reveal = useAct('POST /reveal/event')
  const { source, event_id } = event
  return (
    <RevealDialog
      title="Reveal the body"
      close={close}
      read={async (reason) => {
        const answer = await reveal.mutateAsync({ body: { source, event_id, reason } })
        return [{ name: 'Body', ...answer }]
      }}
    />
  )
}
