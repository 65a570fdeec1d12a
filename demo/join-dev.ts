/** Makes `hookledger dev` play the demo. `npm start` has Node import this file first. */
import { demoSlot } from '../src/cli/dev/demo-slot.ts'

// The worker's process imports this file too, and does not need the simulation.
demoSlot.play = async (stage) => (await import('./simulate.ts')).simulate(stage)
