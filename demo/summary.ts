/** What `npm start` prints at the end, for someone who sees Hookledger for the first time. */
import type { DemoStage } from '../src/cli/dev/demo-slot.ts'
import type { Style } from '../src/cli/format/output.ts'
import { columns, joinLines, plural } from '../src/cli/format/table.ts'
import { casesOf } from '../src/monitoring/health/summary.ts'
import type { overview } from '../src/operator/status/overview.ts'

/** The keys are what `--json` prints. */
export interface Summary {
  readonly orders: number
  readonly sales: number
  readonly reordered: number
  /** What the console shows, so that the summary has the same figures and names. */
  readonly overview: Pick<Awaited<ReturnType<typeof overview>>, 'prevented' | 'summary' | 'causes'>
  /** Each result that is not the expected one. */
  readonly differences: readonly string[]
}

/** It claims that everything came out right only if there is no difference. */
export function summaryText(result: Summary, stage: DemoStage, style: Style): string {
  if (result.differences.length > 0)
    return joinLines([
      '',
      style.bad(
        'The demo did not end as it should. Unless you have changed its data, report this as a bug:',
      ),
      ...result.differences.map((line) => `  ${line}`),
    ])
  const { prevented, summary, causes } = result.overview
  const prevention = [
    `${plural(prevented.recovered, 'lost webhook')} recovered from Stripe in the last 24 hours`,
    `${plural(prevented.duplicates, 'duplicate')} counted once in the last 24 hours`,
    `${plural(result.reordered, 'webhook')} out of order, with the same result`,
  ]
  const steps = [
    stage.consoleUrl && ['Fix the problems', stage.consoleUrl],
    ['Buy a plan or credits', `${stage.provider.url}/`],
    ['Order tickets', `${stage.printedUrl}/tickets`],
    ['Follow a double payment', `${stage.world.program} explain eva@example.com`],
  ]
  return [
    '',
    style.strong(
      `The demo shop handled ${plural(result.orders, 'ticket order')} and ${plural(result.sales, 'sale')} of plans and credits while things went wrong on purpose:`,
    ),
    ...prevention.map((line) => `  ${style.good(line)}`),
    'Each of those buyers has the right tickets, access and credits.',
    '',
    'It also planted problems for you, and you can finish each of them in the console.',
    style.strong(summary.headline),
    columns(
      causes.map((each) => [
        ' ',
        String(casesOf(each)),
        each.title.replace(/^.* fails/, 'The app fails'),
      ]),
      [1],
    ),
    '',
    columns(steps.filter((step) => Array.isArray(step))),
    'The shop keeps running until you press Ctrl-C.',
  ].join('\n')
}
