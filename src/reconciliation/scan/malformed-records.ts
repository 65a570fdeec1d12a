/**
 * Records of an unexpected shape. Each gets a finding in the commit that moves the checkpoint past it. Later
 * runs fetch it again through that finding, so it blocks no other record and is not lost.
 */
import { finding } from '../../workflow/finding-kinds.ts'
import {
  MalformedRecord,
  type ProviderRecord,
  type RecordReference,
} from '../../workflow/records.ts'
import { writeFindings } from '../findings/write.ts'
import { openFindings } from '../findings/read.ts'
import { retryTransient } from '../retry-transient.ts'
import type { PassContext, SourceRun, WalkTarget } from '../pass-context.ts'
import type { Discrepancy } from '../ports.ts'
import type { PreparePage } from './read-list.ts'

/** The malformed records of one run over one source. */
export class MalformedRecords {
  /** By kind of record: what was wrong with the last one that was skipped. */
  readonly problems: Map<string, string> = new Map()
  readonly #context: PassContext
  readonly #run: SourceRun
  readonly #counts: { opened: number; closed: number }
  readonly #seen = new Set<string>()

  constructor(context: PassContext, run: SourceRun, counts: { opened: number; closed: number }) {
    this.#context = context
    this.#run = run
    this.#counts = counts
  }

  /** Adds the findings to the commit of each page. */
  reporting(account: string, prepare: PreparePage): PreparePage {
    return async (records, malformed = []) => {
      const work = await prepare(records)
      const found = malformed.map((error) => this.#skip(account, error))
      let opened = 0
      return {
        write: async (tx) => {
          await work.write(tx)
          opened = (await this.#context.findings.found(tx, found)).opened
        },
        stored: () => {
          this.#counts.opened += opened
          return work.stored()
        },
      }
    }
  }

  /** Fetches a record. For a malformed one it writes the finding, then rejects. */
  async fetch(reference: RecordReference): Promise<ProviderRecord | null> {
    try {
      return await this.#run.asker.fetch(reference)
    } catch (error) {
      if (!(error instanceof MalformedRecord)) throw error
      const found = [this.#skip(reference.account, error)]
      const { opened } = await writeFindings(this.#context, found, { agreed: [], differing: [] })
      this.#counts.opened += opened
      throw error
    }
  }

  /** Processes the records that earlier runs skipped and that can be read now. */
  async retry({ account, kind }: WalkTarget, prepare: PreparePage): Promise<void> {
    for await (const page of openFindings(this.#context.db, ['malformed_record'])) {
      for (const { id, reference, evidence } of page) {
        if (evidence['source'] !== this.#run.source.name || reference?.account !== account) continue
        if (reference.kind !== kind || this.#seen.has(reference.id)) continue
        try {
          await this.#recover(id, await this.fetch(reference), prepare)
        } catch (error) {
          if (!(error instanceof MalformedRecord)) throw error
        }
      }
    }
  }

  async #recover(id: string, record: ProviderRecord | null, prepare: PreparePage): Promise<void> {
    // A record that expired at the provider was never processed: an operator has to dismiss it.
    if (record === null) return
    const { db, findings, lockTimeoutMs } = this.#context
    const work = await prepare([record])
    const closed = await retryTransient(() =>
      db.transaction(
        async (tx) => {
          await work.write(tx)
          return findings.close(tx, [id], 'the record can be read now')
        },
        { setup: `set local lock_timeout = ${lockTimeoutMs}` },
      ),
    )
    this.#counts.closed += closed
    work.stored()
  }

  #skip(account: string, { kind, id, message }: MalformedRecord): Discrepancy {
    const source = this.#run.source.name
    this.#seen.add(id)
    this.problems.set(kind, message)
    const figures = { source, record: `${kind} ${id}`, problem: message }
    return {
      draft: finding('malformed_record', `${account}:${kind}:${id}`, figures),
      source,
      orderId: null,
      eventKey: null,
      sourceId: null,
      reference: { kind, id, account },
    }
  }
}
