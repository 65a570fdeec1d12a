/** Credits, usage, and the switch for automatic top-up. */
import { useQuestion } from './dialog'
import { date, money, number } from './format'
import { client, useBilling, useNames, type Account } from './state'
import { texts } from './texts'
import { Note, useRun } from './ui'

export function Balances({ account }: { account: Account }) {
  const { shelf } = useBilling()
  const { labelOf } = useNames()
  const credits = Object.keys(account.balances)
  const usage = Object.entries(account.usage).filter(([, { used, billable }]) => used || billable)
  const offered = account.can.topUp ? (shelf?.offers ?? []).filter(({ topUp }) => topUp) : []
  const topUps = new Set([...account.topUps, ...offered].map(({ product }) => product))
  if (credits.length + usage.length === 0) return null
  return (
    <section className="hl-card" aria-label={texts.balances}>
      <h2 className="hl-muted">{texts.balances}</h2>
      <div className="hl-grid">
        {credits.map((credit) => (
          <Balance key={credit} account={account} credit={credit} />
        ))}
        {usage.map(([meter, { used, periodEnd }]) => (
          <p key={meter}>
            <strong className="hl-title">{number(used)}</strong>{' '}
            {texts.used(labelOf(meter), date(periodEnd))}
          </p>
        ))}
      </div>
      {[...topUps].map((product) => (
        <TopUp key={product} account={account} product={product} />
      ))}
    </section>
  )
}

function Balance({ account, credit }: { account: Account; credit: string }) {
  const label = useNames().labelOf(credit)
  const [balance = 0, frozen] = [account.balances[credit], account.frozen[credit]]
  const { total = 0, expiring = 0, expiresAt, refillsAt } = account.credits[credit] ?? {}
  const [expires, refills] = [expiresAt && date(expiresAt), refillsAt && date(refillsAt)]
  // Other credits, such as a pack's, can outlast the reset.
  const resetting = expires === refills ? expiring : 0
  const notes = [
    refills &&
      (resetting === 0
        ? texts.refills(refills)
        : resetting < balance
          ? texts.partResets(resetting, refills)
          : texts.resets(refills)),
    expires && expires !== refills && expiring && texts.expires(expiring, expires),
    balance < 0 && texts.debt,
    frozen && texts.frozen(frozen),
  ].filter(Boolean)
  return (
    <div className="hl-tight">
      <p>
        <strong className="hl-title">{number(balance)}</strong> {texts.left(label, total)}
      </p>
      {total > 0 && <progress aria-label={label} max={total} value={Math.max(0, balance)} />}
      {notes.length > 0 && <p className="hl-muted">{notes.join(' ')}</p>}
    </div>
  )
}

/** The text beside the switch is what the buyer agrees to, so it cannot be turned on without a known cost. */
function TopUp({ account, product }: { account: Account; product: string }) {
  const { shelf, statement } = useBilling()
  const { nameOf, labelOf } = useNames()
  const [ask, dialog] = useQuestion()
  const { run, error } = useRun()
  const stored = account.topUps.find((each) => each.product === product)
  const isOn = stored !== undefined && stored.state !== 'stopped'
  const rule = isOn ? stored : shelf?.offers.find((each) => each.product === product)?.topUp
  const cost = statement?.topUps.find((each) => each.product === product)
  if (!rule) return null
  const name = texts.units(cost?.quantity ?? (isOn ? stored.quantity : 1), nameOf(product))
  const what = cost
    ? texts.topUpCost(name, texts.withTax(money(cost.amount, cost), texts.tax(cost.tax)))
    : name
  const terms = texts.topUpTerms(rule.below, labelOf(rule.credit), what, rule.maxPerMonth)
  const toggle = () =>
    isOn || !cost
      ? run(() => client.topUp({ product, on: false }))
      : ask({
          title: texts.turnOn,
          text: `${terms} ${texts.topUpNow}`,
          done: texts.done.topUp,
          act: async ({ revision }) =>
            void (await client.topUp({ product, on: true, amount: cost.amount, revision })),
        })
  return (
    <>
      <label className="hl-switch">
        <input
          type="checkbox"
          role="switch"
          checked={isOn}
          disabled={!account.canManage || !(isOn || cost)}
          onChange={toggle}
        />
        <span>
          <strong>{texts.topUp}</strong>
          <br />
          <span className="hl-muted">{terms}</span>
        </span>
      </label>
      {stored && stored.state !== 'on' && (
        <Note tone={isOn ? undefined : 'bad'}>{texts.topUpState[stored.state]}</Note>
      )}
      {error && <Note tone="bad">{error}</Note>}
      {dialog}
    </>
  )
}
