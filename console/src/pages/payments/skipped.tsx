/** The buyers whom no code took, by price, and the owner's answers. */
import type { ReactNode } from 'react'
import type { Answer } from '../../api.ts'
import { Acts, type Act } from '../../components/acts.tsx'
import { ConfirmDialog } from '../../components/confirm-dialog.tsx'
import { Amounts } from '../../components/money.tsx'
import { ProblemBanner } from '../../components/problem.tsx'
import { countOf, shortCount } from '../../figures.ts'
import { useMay } from '../../session.tsx'
import { useAct, useGet } from '../../use-api.ts'
import { visibleText } from '../../visible-text.ts'
import { MarkDelivered } from './delivered.tsx'
import { OfferAgain } from './offer-again.tsx'

type Group = Answer<'GET /takings/skipped'>['groups'][number]

const states = {
  open: 'Are these your sales?',
  earlier: 'Earlier sales, which raise no alarm',
  other_app: 'Marked as another app’s',
  processed: 'Left to your handler',
}

const marks = {
  handler: {
    name: 'My handler serves them',
    effect:
      'These sales, and later ones like them for which a handler runs, will raise no alarm. You can take this back.',
  },
  other_app: {
    name: 'Another app’s',
    effect:
      'These sales, and later ones like them, will raise no alarm, and nothing is delivered for them. You can take this back.',
  },
  unanswered: { name: 'Take back', effect: 'These sales will need an answer again.' },
}

export function SkippedSales(): ReactNode {
  const { data, error } = useGet('GET /takings/skipped', {}, { refresh: 15 })
  const mayOperate = useMay('operate')
  if (!data?.groups.length) return <ProblemBanner problem={error} />
  return (
    <ul aria-label="Skipped sales">
      {data.groups.map((group) => (
        <li
          key={`${group.group} ${group.state} ${group.handler_ran}`}
          className="cause"
          data-tone={group.state === 'open' ? 'warn' : 'calm'}
        >
          <span className="cause-count">{shortCount(group.count)}</span>
          <div className="cause-about">
            {visibleText(group.title)} <span className="cause-purchase">{states[group.state]}</span>
          </div>
          <Amounts of={group.money} />
          <div className="cause-answers">{mayOperate && <Acts of={answersTo(group)} />}</div>
        </li>
      ))}
    </ul>
  )
}

function answersTo(group: Group): (Act | false)[] {
  const mark = (as: keyof typeof marks): Act => ({
    name: marks[as].name,
    open: (close) => <MarkDialog group={group} as={as} close={close} />,
  })
  if (group.state === 'other_app' || group.state === 'processed') return [mark('unanswered')]
  const name = `Offer ${countOf(group.sales.length, 'sale')} again`
  return [
    group.may_confirm && {
      name,
      primary: group.state === 'open' && !group.handler_ran,
      open: (close) => (
        <OfferAgain title={name} sales={async () => [...group.sales]} close={close} />
      ),
    },
    group.handler_ran && mark('handler'),
    {
      name: 'Already delivered',
      open: (close) => <MarkDelivered sales={group.sales} outcome={group.outcome} close={close} />,
    },
    mark('other_app'),
  ]
}

function MarkDialog({
  group,
  as,
  close,
}: {
  group: Group
  as: keyof typeof marks
  close(): void
}): ReactNode {
  const mark = useAct('POST /takings/mark')
  const act = async ({ reason }: { reason: string }): Promise<string> => {
    const { changed } = await mark.mutateAsync({ body: { group: group.group, as, reason } })
    return changed ? 'Your answer is recorded.' : 'This was the answer already.'
  }
  return (
    <ConfirmDialog title={marks[as].name} verb="Confirm" close={close} act={act}>
      <p>{visibleText(group.title)}.</p>
      <p>{marks[as].effect}</p>
      {as !== 'unanswered' && group.price === null && (
        <p>
          They have no price in common, so this would also hide a sale of yours that has lost its
          tag.
        </p>
      )}
    </ConfirmDialog>
  )
}
