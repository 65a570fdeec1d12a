/** Findings about a source's API key. Each closes when the step that was refused succeeds again. */
import { callCodeIn } from '../../../base/core/codes-in-text.ts'
import { carriedCode } from '../../../base/core/failure-codes.ts'
import { finding } from '../../../engine/workflow/finding-kinds.ts'
import { presentEvidence } from '../../../engine/workflow/kinds/causes.ts'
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

  /**
   * A finding's id follows the wording of its fix. So that new words change nothing, a step whose refusal is dismissed
   * gets no second finding, and a new finding replaces the open one of its step.
   */
  async write(): Promise<WrittenFindings> {
    const dismissed = await this.#dismissed()
    const found = [...this.#found]
      .filter(
        ([id, { draft }]) =>
          !dismissed.some((each) => each.id !== id && isSame(each.evidence, draft.figures)),
      )
      .map(([, each]) => each)
    const resolved = (await this.open())
      .filter(({ id }) => !this.#found.has(id))
      .flatMap(({ id, evidence }) => {
        if (this.#succeeded.has(evidence['step'])) return { id, because: 'the API key works again' }
        const isReplaced = found.some(({ draft }) => isSame(evidence, draft.figures))
        return isReplaced ? { id, because: 'a newer problem reports this refusal' } : []
      })
    return this.#deps.findings.write({ found, resolved })
  }

  async #dismissed(): Promise<readonly Pick<OpenFinding, 'id' | 'evidence'>[]> {
    if (this.#found.size === 0) return []
    const { db } = this.#deps
    return db.query({
      text: `select finding_id::text as id, evidence from ${db.schema}findings
        where kind = 'key_refused' and state = 'dismissed' and dismissed_until > now() and evidence ->> 'source' = $1`,
      values: [this.#source],
    })
  }
}

/** Whether a stored finding reports the same step and code as these figures. */
function isSame(stored: unknown, figures: OpenFinding['evidence']): boolean {
  const { step, cause_code: code } = presentEvidence('key_refused', stored)
  return code != null && code === figures['cause_code'] && step === figures['step']
}
