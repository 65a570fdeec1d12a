/** How a copy differs from the sales that were played: by a tag in each id, and by its time. SQL and the mock share this. */
import { createHash } from 'node:crypto'
import { salesPerCopy } from './shop.ts'

/** The usual length of the history. A longer one has no older bodies. */
export const usualDays = 35

const ids =
  /(?<![A-Za-z])(?:cs_test|pi|ch|evt|in|inpay|il|sub|si|cus|re|cart|user)_(?=[A-Za-z0-9]{12})/g
const times = /\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d|\b[12]\d{9}(?=(?:\d{3})?\b)/g
const tags = /(?<=_)[\da-f]{6}Z(\d+)Z/

export class Copies {
  readonly count: number
  /** When the original sales were made. */
  readonly atMs: number
  readonly #days: number
  readonly #times: string[] = []

  constructor(salesPerDay: number, days: number, atMs: number) {
    this.#days = days
    this.count = Math.ceil((days * salesPerDay) / salesPerCopy)
    this.atMs = atMs
  }

  /** Copy 0 is the oldest. */
  secondsBack(n: number): number {
    return 180 + Math.round(((this.count - 1 - n) * this.#days * 86_400) / this.count)
  }

  /** The text as a pattern for SQL's `format`. Make all patterns before you ask for their values. */
  pattern(text: string): string {
    return text
      .replaceAll('%', '%%')
      .replace(times, (time) => {
        if (!this.#times.includes(time)) this.#times.push(time)
        return `%${this.#times.indexOf(time) + 2}$s`
      })
      .replace(ids, (prefix) => `${prefix}%1$s`)
  }

  values(n: number): string[] {
    const seconds = this.secondsBack(n)
    const earlier = (time: string): string =>
      time.includes('T')
        ? new Date(Date.parse(`${time}Z`) - seconds * 1000).toISOString().slice(0, 19)
        : String(Number(time) - seconds)
    // A hash spreads the ids over their indexes, as Stripe's are.
    const hash = createHash('sha256').update(String(n)).digest('hex').slice(0, 6)
    return [`${hash}Z${n}Z`, ...this.#times.map(earlier)]
  }

  format(pattern: string, n: number): string {
    const values = this.values(n)
    return pattern.replace(/%%|%(\d+)\$s/g, (_, at?: string) =>
      at ? values[Number(at) - 1]! : '%',
    )
  }
}

/** For a text with a copy's id: the copy's number, and the text with the original id. */
export function originalOf(text: string): { n: number; text: string } | undefined {
  const found = tags.exec(text)
  return found ? { n: Number(found[1]), text: text.replaceAll(found[0], '') } : undefined
}
