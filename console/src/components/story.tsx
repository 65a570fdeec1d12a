/** The story that the API tells (of an order, an event, an operation) as a timeline with links and amounts. */
import { useState, type ReactNode } from 'react'
import { Link } from 'wouter'
import { briefStep, mainSteps } from '../../../src/base/core/outline.ts'
import { linkOf } from '../links.ts'
import { visibleText } from '../visible-text.ts'
import { plainText, wordsOf, type Tone } from '../words.ts'
import { Money } from './money.tsx'
import { Section } from './page.tsx'
import { Timeline, type TimelineItem } from './timeline.tsx'

/** An entry as the API tells it. */
export interface StoryEntry {
  readonly at: string
  readonly what: string
  readonly tone?: Tone
  readonly text: string
  readonly plain_text?: string
  readonly brief_text?: string
  readonly event_id: string | null
  readonly details: readonly string[]
  readonly decision_id: string | null
  readonly links: readonly { readonly kind: string; readonly id: string }[]
  readonly figures: readonly {
    readonly name: string
    readonly amount: string
    readonly currency: string
  }[]
}

const tones: Readonly<Record<string, Tone>> = {
  decided: 'good',
  found: 'bad',
  repaired: 'busy',
  verified: 'good',
  closed: 'good',
  acted: 'busy',
}

/** The section Timeline, oldest first. Effects, ids and evidence open on demand. */
export function Story({
  entries,
  label,
  own,
  note,
  evidenceOf,
}: {
  entries: readonly StoryEntry[]
  label: string
  /** What the page itself is about: it is not linked to itself. */
  own: { readonly kind: string; readonly id: string }
  note?: string | undefined
  /** What is unfolded below an entry; undefined: nothing. */
  evidenceOf?(entry: StoryEntry): ReactNode
}): ReactNode {
  const [isFull, setFull] = useState(false)
  // On an event's own page, its arrivals are main steps too.
  const main =
    own.kind === 'event' ? entries.filter(({ what }) => what !== 'looked') : mainSteps(entries)
  const shown = isFull
    ? entries
    : main.map((entry) => ({ ...briefStep(entry), links: entry.links.slice(0, 1), figures: [] }))
  return (
    <Section
      title="Timeline"
      note={note}
      aside={
        <button type="button" className="button plain small" onClick={() => setFull(!isFull)}>
          {isFull ? 'Show less' : 'Show every step'}
        </button>
      }
    >
      <Timeline
        label={label}
        items={shown.map((entry, index) => {
          const links = entry.links.filter(({ kind, id }) => kind !== own.kind || id !== own.id)
          const item = itemOf(entry, links, index)
          if (!isFull) return plainItem(item, entry)
          const more = evidenceOf?.(entry)
          return more === undefined ? item : { ...item, more, moreLabel: 'Evidence' }
        })}
      />
    </Section>
  )
}

/** A step has a tone of its own if it has failed or waits. Its reason is then a developer's, and opens on demand. */
function plainItem(item: TimelineItem, { text, tone, details }: StoryEntry): TimelineItem {
  const plain = { ...item, title: plainText(text) }
  return tone === undefined || details.length === 0
    ? plain
    : { ...plain, details: [], more: visibleText(details.join(' ')), moreLabel: 'Details' }
}

/** The first thing that a line is about is where its text leads. */
function itemOf(entry: StoryEntry, links: StoryEntry['links'], index: number): TimelineItem {
  const { at, what, text, details, figures } = entry
  const [first, ...others] = links
  // what a detail names is told by it already
  const left = figures.filter(({ name }) => !details.some((detail) => detail.includes(name)))
  return {
    key: `${at} ${index}`,
    at,
    kind: wordsOf(what),
    tone: entry.tone ?? tones[what] ?? 'calm',
    title: visibleText(entry.plain_text ?? text),
    to: first === undefined ? null : linkOf(first.kind, first.id),
    details: [
      ...details.map((detail) => visibleText(detail)),
      ...left.map(({ name, amount, currency }) => (
        <>
          {visibleText(name)} <Money amount={amount} currency={currency} />
        </>
      )),
      ...(others.length === 0 ? [] : [<StoryLinks key="links" links={others} />]),
    ],
  }
}

function StoryLinks({ links }: { links: StoryEntry['links'] }): ReactNode {
  return (
    <span className="story-links">
      {links.map(({ kind, id }) => {
        const to = linkOf(kind, id)
        return to === null ? null : (
          <Link key={`${kind} ${id}`} to={to} title={`${kind} ${visibleText(id)}`}>
            <>{wordsOf(kind)}</>
          </Link>
        )
      })}
    </span>
  )
}
