/** Formats durations for advice and command output. */

/** A duration in its two largest units: `850 ms`, `12 s`, `3 h 5 min`, `4 d 2 h`. */
export function duration(milliseconds: number): string {
  if (milliseconds < 1000) return `${Math.round(milliseconds)} ms`
  const seconds = Math.round(milliseconds / 1000)
  const units = [
    [86_400, 'd'],
    [3600, 'h'],
    [60, 'min'],
    [1, 's'],
  ] as const
  const first = units.findIndex(([size]) => seconds >= size)
  const parts: string[] = []
  let rest = seconds
  for (const [size, name] of units.slice(first, first + 2)) {
    const amount = Math.floor(rest / size)
    rest -= amount * size
    if (amount > 0) parts.push(`${amount} ${name}`)
  }
  return parts.join(' ')
}

/** How long ago, or how far ahead, a time is. */
export function relative(at: string, now: number = Date.now()): string {
  const difference = Date.parse(at) - now
  return difference > 0 ? `in ${duration(difference)}` : `${duration(-difference)} ago`
}
