/** One line of a timeline. */
import { z } from 'zod'
import { digits, text, time, type View } from '../shared/columns.ts'
import { reference } from '../shared/reference.ts'

export const timelineEntry = z.strictObject({
  at: time,
  what: z.enum([
    'arrived',
    'redelivered',
    'decided',
    'recorded',
    'called',
    'looked',
    'found',
    'repaired',
    'verified',
    'closed',
    'acted',
  ]),
  text: text,
  details: z.array(text),
  event_id: text.nullable(),
  decision_id: text.nullable(),
  /** The pages of what it is about, other than the order itself. */
  links: z.array(reference),
  /** The money that it moved. */
  figures: z.array(z.strictObject({ name: text, amount: digits, currency: text })),
})
export type TimelineEntry = View<typeof timelineEntry>
