/** Findings about a source's API key. Each closes when the step that was refused succeeds again. */
import { callCodeIn } from '../../../base/core/codes-in-text.ts'
import { carriedCode } from '../../../base/core/failure-codes.ts'
import { finding } from '../../../engine/workflow/finding-kinds.ts'
import type { KeyRefused } from '../../../engine/workflow/provider-reads/records.ts'
import { discrepancy, type Discrepancy } from '../findings/discrepancy.ts'
import { openFindings, type OpenFinding } from '../findings/read.ts'
import type { WrittenFindings } from '../findings/write.ts'
import type { RunDeps } from '../run-deps.ts'

/** The step of a finding about the key as a whole. */
export const everyRequest: string = 'every request'

/** Collects the refusals of one run over one source. */
export class KeyFindings {
  readonly #deps: RunDeps
  readonly #source: string
  readonly #found = new Map<string, Discrepancy>()
  readonly #succeeded = new Set<unknown>()

  constructor(deps: RunDeps, source: string) {
    this.#deps = deps
    this.#source = source
  }

  /** The findings that earlier runs left open. */
  async open(): Promise<OpenFinding[]> {
    const open: OpenFinding[] = []
    for await (const page of openFindings(this.#deps.db, ['key_refused']))
      open.push(...page.filter(({ evidence }) => evidence['source'] === this.#source))
    return open
  }

  succeeded(step: string): void {
    this.#succeeded.add(step)
  }

  /** Whether this run was already refused for this reason. */
  hasFix(fix: string): boolean {
    return [...this.#found.values()].some(({ draft }) => draft.about === fix)
  }

  /** Steps that have the same fix share a finding. */
  refused(step: string, error: KeyRefused): void {
    const [source, { scope, fix }] = [this.#source, error]
    const cause = { cause_code: carriedCode(error) ?? callCodeIn(error.message), cause_detail: fix }
    const figures = { source, step: scope === 'key' ? everyRequest : step, ...cause }
    const found = discrepancy(finding('key_refused', fix, figures), { source })
    const id = this.#deps.findings.idOf(found)
    if (!this.#found.has(id)) this.#found.set(id, found)
  }

  async write(): Promise<WrittenFindings> {
    const resolved = (await this.open())
      .filter(({ id, evidence }) => !this.#found.has(id) && this.#succeeded.has(evidence['step']))
      .map(({ id }) => ({ id, because: 'the API key works again' }))
    return this.#deps.findings.write({ found: [...this.#found.values()], resolved })
  }
}
