/** Makes `dev` play the demo with a small crowd. */
import { simulate } from '../../demo/simulate.ts'
import { demoSlot } from '../../src/cli/dev/demo-slot.ts'

demoSlot.play = (stage) => simulate(stage, 10)
