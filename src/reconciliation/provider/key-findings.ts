/** Findings about a source's API key. Each closes when the step that was refused succeeds again. */
import { finding } from '../../workflow/finding-kinds.ts'
import type { KeyRefused } from '../../workflow/records.ts'
import { writeFindings } from '../findings/write.ts'
import { openFindings, type OpenFinding } from '../findings/read.ts'
import type { PassContext } from '../pass-context.ts'
import type { Discrepancy } from '../ports.ts'

/** The step of a finding about the key as a whole. */
export const everyRequest: string = 'every request'

/** Collects the refusals of one run over one source. */
export class KeyFindings {
  readonly #context: PassContext
  readonly #source: string
  readonly #found = new Map<string, Discrepancy>()
  readonly #succeeded = new Set<unknown>()

  constructor(context: PassContext, source: string) {
    this.#context = context
    this.#source = source
  }

  /** The findings that earlier runs left open. */
  async open(): Promise<OpenFinding[]> {
    const open: OpenFinding[] = []
    for await (const page of openFindings(this.#context.db, ['key_refused']))
      open.push(...page.filter(({ evidence }) => evidence['source'] === this.#source))
    return open
  }

  succeeded(step: string): void {
    this.#succeeded.add(step)
  }

  /** Steps that have the same fix share a finding. */
  refused(step: string, { scope, fix }: KeyRefused): void {
    const source = this.#source
    const id = this.#context.findings.id('key_refused', source, fix)
    if (this.#found.has(id)) return
    const figures = { source, step: scope === 'key' ? everyRequest : step, fix }
    const draft = finding('key_refused', fix, figures)
    this.#found.set(id, {
      draft,
      source,
      orderId: null,
      eventKey: null,
      sourceId: null,
      reference: null,
    })
  }

  async write(): Promise<{ readonly opened: number; readonly closed: number }> {
    const agreed = (await this.open())
      .filter(({ id, evidence }) => !this.#found.has(id) && this.#succeeded.has(evidence['step']))
      .map(({ id }) => ({ id, because: 'the API key works again' }))
    return writeFindings(this.#context, [...this.#found.values()], { agreed, differing: [] })
  }
}
