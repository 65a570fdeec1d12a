/** An app that accepts a server which can lose commits. */
import { createHookledger } from 'hookledger'
import { options } from './redecide.config.ts'

export const hookledger = createHookledger({ ...options, acceptDurability: 'a battery' })
