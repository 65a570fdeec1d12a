import { homedir } from 'node:os'
import { join } from 'node:path'

/** The folder into which `.ci/setup` installs programs. */
export const tools =
  process.env['HOOKLEDGER_TOOLS'] ||
  (process.getuid?.() === 0 ? '/opt/hookledger' : join(homedir(), '.cache/hookledger'))
