/** What happened to an order. Arrivals, fetches and evidence open on demand. */
import { useState, type ReactNode } from 'react'
import { mainSteps } from '../../../../src/core/outline.ts'
import { JsonView } from '../../components/json-view.tsx'
import { Section } from '../../components/page.tsx'
import { Story, type StoryEntry } from '../../components/story.tsx'
import type { OrderRecord } from '../types.ts'

/** A decision keeps its reason and its event. */
function outline(timeline: OrderRecord['timeline']): StoryEntry[] {
  return mainSteps(timeline).map((entry) =>
    entry.what === 'decided'
      ? {
          ...entry,
          details: entry.details.slice(0, 1),
          links: entry.links.slice(0, 1),
          figures: [],
        }
      : entry,
  )
}

export function OrderTimeline({ record }: { record: OrderRecord }): ReactNode {
  const { order_id: id, timeline, decisions, omitted_decisions: omitted } = record
  const [isFull, setFull] = useState(false)
  const evidenceOf = ({ what, decision_id: decision }: StoryEntry): ReactNode => {
    const evidence = decisions.find((each) => each.decision_id === decision)?.evidence
    const isShown = isFull && what === 'decided' && Object.keys(evidence ?? {}).length > 0
    return isShown ? <JsonView value={evidence} label="evidence" open={3} /> : undefined
  }
  return (
    <Section
      title="Timeline"
      note={omitted > 0 ? `${omitted} older decisions are left out.` : undefined}
      aside={
        <button type="button" className="button plain small" onClick={() => setFull(!isFull)}>
          {isFull ? 'Show less' : 'Show every step'}
        </button>
      }
    >
      <Story
        label="Timeline of this order"
        entries={isFull ? timeline : outline(timeline)}
        own={{ kind: 'order', id }}
        evidenceOf={evidenceOf}
      />
    </Section>
  )
}
