/** Everything that Hookledger knows about one kind of finding. */
import type { Figures } from '../decision.ts'
import type { FindingDraft } from '../outcome.ts'

export type Evidence = Readonly<Record<string, unknown>>

/** A value, or a function that chooses it by the finding's evidence. The manual shows the result for no evidence. */
type ByEvidence<T> = T | ((evidence: Evidence) => T)

/** What an operator can choose in a repair. */
export type ChoiceName =
  /** The facts that the provider's records have and this ledger lacks are recorded, as the workflow decides them. */
  | 'provider'
  /** The order and its entitlements become again what their decisions say. */
  | 'restore'
  /** The provider's records are recorded although the workflow's checks of money or transition refused them. */
  | 'accept'
  /** A person has served the buyer. The order is fulfilled without its hook. */
  | 'delivered'
  /** A person names the state. */
  | 'target'
  /** A payment is given back, through the outbox. */
  | 'refund'
  /** A failed refund, capture or cancellation is requested again. */
  | 'retry'
  /** A compensating effect is recorded; its `apply` runs. */
  | 'compensate'
  /** Nothing changes: it is accepted as it is. */
  | 'keep'

export interface KindRepairs {
  /** Applied if the operator names no choice. Null if the operator must choose. */
  readonly plain: 'provider' | 'restore' | null
  readonly others: readonly ChoiceName[]
}

export interface KindRecord {
  /** `lag` means that work is late, and `contradiction` that records disagree. */
  readonly class: 'lag' | 'contradiction'
  readonly severity: 'low' | 'medium' | 'high'
  /** The name in the console. The default is the kind, with spaces for underscores. */
  readonly label?: string
  /** When it opens, as Markdown for the table in `docs/reference/findings.md`. */
  readonly meaning: string
  /** What happened, for support staff. `{name}` stands for that field of the evidence. */
  readonly cause: ByEvidence<string>
  /** Replaces a `cause` with a placeholder in notifications and lists of causes, which never quote evidence. */
  readonly plainCause?: string
  /** How to end it. The console, every command and the manual show this text, so that they cannot disagree. */
  readonly advice: ByEvidence<string>
  /** Null if it ends in another way, which `advice` then names. */
  readonly repairs: KindRepairs | null
  /** The button on a customer's page. The default is `repair` if it has repairs. */
  readonly remedy?: ByEvidence<'accept' | 'repair' | 'grant' | null>
  /** Set if a buyer may have paid without being served. It is the reason that the overview shows. */
  readonly unserved?: string
  /** Set if `unserved` also applies while the order gives access. */
  readonly isUnservedDespiteAccess?: true
  /** Set if it normally closes without a person. The class `lag` does not imply that. */
  readonly resolvesItself?: true
  /**
   * Set if it is about a state that can last or return with the same evidence, such as a key or an endpoint. Its
   * dismissal needs a date, which would otherwise hide the next occurrence. Any other kind can be settled.
   */
  readonly isCondition?: true
  /** Set if it follows from ordinary business. It shows on its customer, and is never announced or overdue. */
  readonly isNote?: true
}

export type KindTable<Kind extends string = string> = Readonly<Record<Kind, KindRecord>>

/** The start of a record. A kind has no repairs unless its record goes on to name some. */
type KindBase = Pick<KindRecord, 'class' | 'severity' | 'repairs'>

export function contradiction(severity: KindRecord['severity']): KindBase {
  return { class: 'contradiction', severity, repairs: null }
}

export function lag(severity: KindRecord['severity']): KindBase {
  return { class: 'lag', severity, repairs: null }
}

/** For a workflow's own kinds, and for doubts about which order an event belongs to. */
export const anyRepair: KindRepairs = {
  plain: null,
  others: ['refund', 'compensate', 'target', 'keep'],
}

/** Undefined for a kind that a workflow flags, or that a later release has added. */
export function recordOf(kinds: KindTable, kind: string): KindRecord | undefined {
  return Object.hasOwn(kinds, kind) ? kinds[kind] : undefined
}

export function noteKindsOf(kinds: KindTable): string[] {
  return Object.keys(kinds).filter((kind) => kinds[kind]?.isNote)
}

export function chosenBy<T extends string | null>(value: ByEvidence<T>, evidence: unknown): T {
  return typeof value === 'function' ? value(Object(evidence) as Evidence) : value
}

/** The last step of advice for a problem that only a dismissal ends. */
export const thenDismiss = 'then dismiss this.'

/** Wherever the advice says "dismiss this", this adds which of the two dismissals it means. */
export function adviceOf(record: KindRecord | undefined, evidence: unknown): string {
  const how = record?.isCondition ? 'with a date' : 'as settled'
  const advice = record?.advice ?? 'Read the evidence, and then repair or dismiss this.'
  return chosenBy(advice, evidence).replace(
    /\b(dismiss) (?:this problem|this|it)\b/gi,
    `$1 this ${how}`,
  )
}

/** Makes a finding of a kind in one table. The compiler rejects any other kind. */
export type FindingMaker<Kind extends string> = (
  kind: Kind,
  about: string,
  figures: Figures,
) => FindingDraft

export function findingMaker<Kind extends string>(kinds: KindTable<Kind>): FindingMaker<Kind> {
  return (kind, about, figures) => {
    const { class: findingClass, severity } = kinds[kind]
    return { kind, class: findingClass, severity, about, figures }
  }
}
