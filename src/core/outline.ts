/** The main steps of a timeline, as the console and `explain` show it by default. */

interface Step {
  readonly what: string
  readonly text: string
  readonly details: readonly string[]
  readonly event_id: string | null
}

/** An event keeps its arrival only until it has a decision. */
export function mainSteps<Entry extends Step>(timeline: readonly Entry[]): Entry[] {
  const decisions = timeline.filter(({ what }) => what === 'decided')
  // A sale's payment can follow in an event of its own, which would read as a second delivery of the same items.
  const isRepeat = (entry: Entry): boolean =>
    entry.text.includes('fulfilled, stays ') &&
    decisions[decisions.indexOf(entry) - 1]?.details[0] === entry.details[0]
  return timeline.filter((entry) => {
    if (entry.what === 'arrived') return !decisions.some((each) => each.event_id === entry.event_id)
    if (entry.what === 'decided') return !isRepeat(entry)
    return entry.what !== 'looked' && entry.what !== 'redelivered'
  })
}
