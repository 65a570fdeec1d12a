/**
 * `hookledger repair plan|apply`: what would be done about a finding, and doing it. Who and why are recorded
 * in the commit of what it changes; a plan is applied once, however often it is asked for.
 */
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import type { CommandDef } from 'citty'
import {
  differences,
  type GivenPlan,
  type Repairs,
} from '../../../recovery/repair/findings/create-repairs.ts'
import { HookledgerError } from '../../../base/core/errors.ts'
import { toJson } from '../../../base/core/json.ts'
import type { FindingView } from '../../../operator/findings/findings.ts'
import { presentWordsOf, withPresentWords } from '../../../operator/findings/present-words.ts'
import { flag, option, positional } from '../../args.ts'
import { command, commandGroup, usageError, type CommandWorld } from '../../command.ts'
import type { Ending } from '../../exit-codes.ts'
import { requireFinding } from '../../named-finding.ts'
import { adviceText } from '../../format/advice-text.ts'
import type { Output } from '../../format/output.ts'
import { withDatabase } from '../../project.ts'
import { offersText, planJson, planText, reportJson, reportText } from '../../format/repair-text.ts'
import { NotUtf8, utf8Text } from '../../../library/import/text-file.ts'
import { paymentLine } from '../../payment-lines.ts'
import { byArgs, requireBy } from '../../actor.ts'
import { ChoiceNeeded } from '../../../recovery/repair/findings/choices.ts'

const findingArg = positional("The problem's id, or the first six characters or more")

const choiceArgs = {
  choice: option(
    'Choose a repair, such as accept (deliver now), delivered (you have served the buyer), keep (change nothing), refund or compensate',
    'CHOICE',
  ),
  to: option('Move the order to this state, regardless of its transitions', 'STATE'),
}

const verbose = flag("Also show the provider's records, the effects and the ids")

const planCommand: CommandDef = command(
  "Preview a problem's repair",
  { problem: findingArg, ...choiceArgs, verbose },
  async ({ args, out, world }) =>
    withRepairs(world, args, out, async (repairs, finding, payment) => {
      const { choice, to } = args
      const plan = await repairs
        .plan(finding.finding_id, { choice, to })
        .catch((error: unknown) => {
          if (finding.state === 'open' && !out.json)
            out.note(`what to do: ${adviceText(finding.advice, finding.finding_id)}`)
          throw error
        })
      const agreed = `the records now match: there is nothing to repair, and hookledger repair apply ${finding.finding_id.slice(0, 8)} closes the problem`
      if (plan === null) out.result({ finding_id: finding.finding_id, plan }, () => agreed)
      else
        out.result(planJson(plan), (_, style) =>
          planText(plan, finding, payment, args.verbose === true, style),
        )
    }),
)

const applyCommand: CommandDef = command(
  'Repair a problem',
  {
    problem: findingArg,
    ...choiceArgs,
    plan: option(
      'Apply this saved "repair plan --json", unless anything changed (default: a new plan)',
      'FILE',
    ),
    ...byArgs,
    verbose,
  },
  async ({ args, out, world }) => {
    const { choice, to } = args
    const by = requireBy(world, args, 'it is recorded with the repair')
    if (args.plan !== undefined && (choice !== undefined || to !== undefined))
      throw usageError('--plan already specifies the repair: leave --choice and --to out')
    const given = args.plan === undefined ? undefined : readPlan(resolve(world.cwd, args.plan))
    return withRepairs(world, args, out, async (repairs, finding) => {
      if (given !== undefined && given.findingId !== finding.finding_id)
        throw usageError(`the plan in ${args.plan} is for problem ${given.findingId}`)
      const report = await repairs.apply(finding.finding_id, by, { choice, to, given })
      out.result(reportJson(report), (_, style) =>
        reportText(report, finding, args.verbose === true, style),
      )
    })
  },
)

/** The commands about repairs. */
export const repairCommand: CommandDef = commandGroup(
  'Preview and apply repairs',
  { plan: planCommand, apply: applyCommand },
  'plan',
)

/** Finds the finding. Where somebody must choose, the choices are the result, and it ends with 2. */
async function withRepairs(
  world: CommandWorld,
  args: { readonly config?: string | undefined; readonly problem: string },
  out: Output,
  work: (repairs: Repairs, finding: FindingView, payment: string | null) => Promise<Ending>,
): Promise<Ending> {
  return withDatabase(world, args.config, async (db, { parts }) => {
    const stored = await requireFinding(db, args.problem)
    const finding = out.json
      ? stored
      : await withPresentWords(db, presentWordsOf(db, parts.config), stored)
    const repairs = await parts.repairs(db)
    const payment = out.json ? null : await paymentLine(db, parts, world, finding.order_id)
    try {
      return await work(repairs, finding, payment)
    } catch (error) {
      if (!(error instanceof ChoiceNeeded) || error.offers.length === 0) throw error
      const why = `${error.why}: select one with --choice or --to`
      const result = { finding_id: finding.finding_id, plan: null, why, choices: error.offers }
      out.result(result, () => offersText(error.offers))
      throw new HookledgerError('HKL_REPAIR_CHOICE', why, { cause: error })
    }
  })
}

/**
 * The plan that somebody has read. Nothing of it is carried out: it is made again, and must come out the same.
 *
 * @throws HookledgerError HKL_CLI_USAGE for a file that holds none
 */
function readPlan(file: string): GivenPlan & { readonly findingId: string } {
  let read: unknown
  try {
    read = JSON.parse(utf8Text(readFileSync(file)))
  } catch (error) {
    if (error instanceof NotUtf8) throw usageError(`${file} cannot be read: ${error.message}`)
    const { code } = error as NodeJS.ErrnoException
    const cause =
      code === 'ENOENT'
        ? 'does not exist'
        : error instanceof SyntaxError
          ? 'is not valid JSON'
          : `cannot be read (${code})`
    throw usageError(`${file} ${cause}: write it with "hookledger repair plan --json"`)
  }
  const fields = (typeof read === 'object' && read !== null ? read : {}) as Record<string, unknown>
  const { plan_id: id, finding_id: findingId, choice } = fields
  if (typeof id !== 'string' || typeof findingId !== 'string' || typeof choice !== 'string')
    throw usageError(`${file} holds no plan: write it with "hookledger repair plan --json"`)
  if (!/^[0-9a-f-]{36}$/.test(id)) throw usageError(`${file}: plan_id is not the id of a plan`)
  return {
    findingId,
    id,
    choice,
    differences: (now) => differences(told(JSON.parse(toJson(planJson(now)))), told(fields)),
  }
}

/** A plan without what only tells of it. */
function told(plan: Readonly<Record<string, unknown>>): object {
  const { plan_id: _, summary: __, choices: ___, ...content } = plan
  return content
}
