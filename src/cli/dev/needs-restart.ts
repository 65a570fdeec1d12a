/** Warns of the changes that a reload does not follow, so that `dev` never keeps old variables or packages in silence. */
import { join } from 'node:path'
import type { Closing } from '../closing.ts'
import { envFileNames } from '../env-files.ts'
import type { Output } from '../format/output.ts'
import { stampOf } from './watch-imports.ts'

const lockFiles = ['package-lock.json', 'pnpm-lock.yaml', 'yarn.lock', 'bun.lock']
const names = [...envFileNames, 'package.json', ...lockFiles]
const everyMs = 1000

export function warnOfNeededRestart(cwd: string, closing: Closing, out: Output): void {
  const read = (): string[] => names.map((name) => stampOf(join(cwd, name)))
  let before = read()
  const timer = setInterval(() => {
    const now = read()
    const changed = names.filter((_, index) => now[index] !== before[index])
    before = now
    if (changed.length > 0)
      out.warn(`${changed.join(' and ')} changed: restart dev to use new variables or packages`)
  }, everyMs)
  closing.add('restart check', () => clearInterval(timer))
}
