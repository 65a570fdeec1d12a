/**
 * What the simulated mail service received and did, one entry each, appended and never changed: its own
 * testimony, to be compared with what the ledger claims. An email and the answer stored for its key are
 * one entry: a kill leaves both or none.
 */
import { join } from 'node:path'
import { openJournal, type Journal } from '../stripe/state/journal.ts'
import type { MailFault } from './mail-faults.ts'

interface Entry {
  /** Milliseconds since 1970. */
  at: number
  /** Which call this is, from 1. */
  call: number
}

/** An email was accepted: the only entry that means that somebody gets one. */
export interface MailSentEntry extends Entry {
  kind: 'email'
  key: string
  sha256: string
  /** What is answered to this key for as long as it is honored. */
  answer: { id: string }
  /** The email as it was asked for. */
  email: Readonly<Record<string, unknown>>
}

/** Any entry. */
export type MailLogEntry =
  /** A call came in, with its `Idempotency-Key` and its body's hash. Written before anything else is done about it. */
  | (Entry & { kind: 'call'; key: string | null; sha256: string })
  | MailSentEntry
  /** A key was known: no second email, the stored answer instead. */
  | (Entry & { kind: 'absorbed'; key: string })
  /** How a call ended. The status is null if the caller got no answer. */
  | (Entry & { kind: 'answer'; status: number | null; fault: MailFault | null })

/** What is known of one key. */
export interface MailKeyRecord {
  readonly key: string
  calls: number
  /** The emails that were sent under it, oldest first: one, unless it was forgotten in between. */
  readonly emails: MailSentEntry[]
  /** The hashes of all bodies that came with it. */
  readonly sha256: Set<string>
}

/** Figures over the whole log. */
export interface MailCounts {
  readonly calls: number
  readonly emails: number
  /** Calls under a key that was known: duplicates that made no second email. */
  readonly absorbed: number
  /** Calls that met a fault, by fault. */
  readonly faults: Readonly<Partial<Record<MailFault, number>>>
}

/** The log, in memory and (with a data directory) in `mail-log.jsonl`. */
export class MailLog {
  readonly #journal: Journal | undefined
  readonly #keys = new Map<string, MailKeyRecord>()
  /** The emails that were sent, oldest first. */
  readonly emails: MailSentEntry[] = []
  readonly #counts = { calls: 0, emails: 0, absorbed: 0, faults: {} as Record<string, number> }

  constructor(dataDir?: string) {
    if (dataDir === undefined) return
    this.#journal = openJournal(join(dataDir, 'mail-log.jsonl'), (entry) =>
      this.#keep(entry as MailLogEntry),
    )
  }

  /** Writes an entry; returns when it would outlive this process. */
  append(entry: MailLogEntry): void {
    this.#journal?.append(entry)
    this.#keep(entry)
  }

  /** What is known of a key. */
  find(key: string): MailKeyRecord | undefined {
    return this.#keys.get(key)
  }

  /** Every key that ever came. */
  keys(): Iterable<MailKeyRecord> {
    return this.#keys.values()
  }

  counts(): MailCounts {
    return structuredClone(this.#counts)
  }

  close(): void {
    this.#journal?.close()
  }

  #keep(entry: MailLogEntry): void {
    const counts = this.#counts
    if (entry.kind === 'call') {
      counts.calls++
      const { key, sha256 } = entry
      if (key === null) return
      const record = this.#keys.get(key) ?? { key, calls: 0, emails: [], sha256: new Set() }
      record.calls++
      record.sha256.add(sha256)
      this.#keys.set(key, record)
    } else if (entry.kind === 'email') {
      counts.emails = this.emails.push(entry)
      this.#keys.get(entry.key)?.emails.push(entry)
    } else if (entry.kind === 'absorbed') counts.absorbed++
    else if (entry.fault) counts.faults[entry.fault] = (counts.faults[entry.fault] ?? 0) + 1
  }
}
