/** Seeded random programs of an app that was written for an ordinary client. */
import { seededRandom } from '../support/seeded-random.ts'

export const features = [
  'settings',
  'policies',
  'context',
  'lock waits',
  'advisory locks',
  'roles',
  'beside',
] as const
export type Feature = (typeof features)[number]

export type Step =
  | { op: 'sql'; text: string; isCaught?: boolean }
  /** A statement of the shared client, in a transaction's callback. */
  | { op: 'beside'; text: string }
  | { op: 'transaction' | 'nested' | 'transactional'; steps: Step[]; fails: boolean }
  | { op: 'together'; steps: Step[] }
  | { op: 'wait' | 'mutex' }

export interface Script {
  readonly steps: Step[]
  /** It writes beside a transaction that may roll back, which no savepoint can imitate. */
  mayBeRefused: boolean
}

interface Options {
  readonly uses: readonly Feature[]
  readonly role: string
  /** In a transaction's callback, the shared client belongs to that transaction. This difference is documented. */
  readonly nestsInCallback: boolean
}

/** The scripts of three events. Their rows do not depend on the order in which they run. */
export function programOf(seed: number, { uses, role, nestsInCallback }: Options): Script[] {
  const random = seededRandom(seed)
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random() * choices.length)] as T
  const some = (make: () => Step[]) => Array.from({ length: pick([1, 2, 3]) }, make).flat()
  const using = <T>(feature: Feature, ...choices: T[]) => (uses.includes(feature) ? choices : [])
  const sql = (text: string, isCaught = false): Step => ({ op: 'sql', text, isCaught })
  let count = 0
  const mark = () =>
    `insert into marks values (${++count}, concat_ws(' ', nullif(current_setting('app.tenant', true), ''), to_char('2026-01-01Z'::timestamptz, 'HH24')))`
  const credit = () => sql(`update public.accounts set credits = credits + ${++count * 1000 + 1}`)
  const duplicate = `insert into public.marks values (0, '')`
  const local = ([name, value]: string[]) =>
    sql(
      name === 'role' || random() < 0.5
        ? `select set_config('${name}', '${value}', true)`
        : `set local ${name} = '${value}'`,
    )
  const settings = [
    ...using('settings', ['app.tenant', 'c'], ['search_path', 'clinic']),
    ...using('settings', ['timezone', 'Asia/Tokyo']),
    ...using('policies', ['app.tenant', 'a'], ['app.tenant', 'b'], ['app.staff', 'on']),
    ...using('roles', ['role', role]),
  ]
  const once = [
    ...using('lock waits', 'wait' as const),
    ...using('advisory locks', 'mutex' as const),
  ]

  function scriptOf(): Script {
    const script: Script = { steps: [], mayBeRefused: false }
    const inside = (mayFail: boolean, isSafe: boolean, depth: number): Step[] =>
      pick<() => Step[]>([
        () => [sql(mark())],
        ...settings.map((each) => () => [local(each), sql(mark())]),
        ...using('policies', () => [credit()]),
        ...(mayFail ? [() => [sql(duplicate, random() < 0.5)]] : []),
        ...using('beside', 1, 2).flatMap(() =>
          nestsInCallback && !isSafe ? [] : () => [{ op: 'beside' as const, text: mark() }],
        ),
        ...(depth < 2 ? [() => [block('nested', isSafe, depth + 1)]] : []),
      ])()
    function block(op: 'transaction' | 'nested', isOuterSafe = true, depth = 0): Step {
      const mayFail = random() < 0.5
      const isSafe = isOuterSafe && (op === 'nested' || !mayFail)
      const steps = some(() => inside(mayFail, isSafe, depth))
      script.mayBeRefused ||= mayFail && JSON.stringify(steps).includes('beside')
      return { op, steps, fails: mayFail && random() < 0.6 }
    }
    const plain = (fails: boolean): Step => ({ op: 'transaction', steps: [sql(mark())], fails })
    const outside = (): Step[] =>
      pick<() => Step[]>([
        () => [sql(mark())],
        () => [sql(duplicate, true)],
        () => [{ op: 'together', steps: [plain(random() < 0.5), plain(random() < 0.5)] }],
        ...[1, 2, 3].map(() => () => [block('transaction'), sql(mark())]),
        ...using('policies', () => [credit()]),
        ...using('settings', () => [
          sql(`set app.tenant = 'd'`),
          sql(mark()),
          sql('reset app.tenant'),
        ]),
        ...using('settings', () => [local(['app.tenant', 'e']), sql(mark())]),
        ...using('context', () => [
          { op: 'transactional' as const, steps: [sql(mark())], fails: false },
        ]),
        () => once.splice(Math.floor(random() * once.length), 1).map((op) => ({ op })),
      ])()
    // The request of a mutex would also write in a script that is refused.
    script.steps.push(...some(outside).filter(({ op }) => op !== 'mutex' || !script.mayBeRefused))
    return script
  }
  return [scriptOf(), scriptOf(), scriptOf()]
}
