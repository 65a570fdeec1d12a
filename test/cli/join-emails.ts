/** Makes `dev` sell ORDERS licenses while the mail service fails, and print how its log differs from the ledger. */
import { reportMail } from '../../demo/simulate-mail.ts'
import { demoChances } from '../../demo/simulation/delivery-plan.ts'
import { runSimulation } from '../../demo/simulation/run-simulation.ts'
import { reconciled, settled } from '../../demo/waits.ts'
import { demoSlot } from '../../src/cli/dev/demo-slot.ts'
import { seededMailFaults } from '../../src/testing/simulators/mail/mail-faults.ts'

demoSlot.play = async (stage) => {
  const {
    provider: { double },
    sender,
    signal,
    mail,
    db,
    out,
  } = stage
  const seed = `emails ${double.log.entries('event').length}`
  const orders = Number(process.env['ORDERS'])
  const organizations = Math.ceil(orders / 10)
  mail.double?.misbehave(seededMailFaults(seed, 0.2))
  const { outcomes } = await runSimulation({
    double,
    sender,
    signal,
    seed,
    orders,
    organizations,
    chances: demoChances,
  })
  for (const wait of [settled, reconciled, settled]) await wait(stage)
  const { differences } = await reportMail(db, [...outcomes.keys()], mail.double)
  out.text(`differences: ${JSON.stringify(differences)}\nsimulation finished`)
}
