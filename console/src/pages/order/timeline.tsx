/** What happened to an order, with the evidence of each decision. */
import type { ReactNode } from 'react'
import { JsonView } from '../../components/json-view.tsx'
import { Story, type StoryEntry } from '../../components/story.tsx'
import type { OrderRecord } from '../types.ts'

export function OrderTimeline({ record }: { record: OrderRecord }): ReactNode {
  const { order_id: id, timeline, decisions, omitted_decisions: omitted } = record
  const evidenceOf = ({ what, decision_id: decision }: StoryEntry): ReactNode => {
    const evidence = decisions.find((each) => each.decision_id === decision)?.evidence
    const isShown = what === 'decided' && Object.keys(evidence ?? {}).length > 0
    return isShown ? <JsonView value={evidence} label="evidence" open={3} /> : undefined
  }
  return (
    <Story
      label="Timeline of this order"
      entries={timeline}
      own={{ kind: 'order', id }}
      note={omitted > 0 ? `${omitted} older decisions are left out.` : undefined}
      evidenceOf={evidenceOf}
    />
  )
}
