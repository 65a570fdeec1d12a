/** Questions for a person at a terminal. A script is never asked. */
import { createInterface } from 'node:readline/promises'
import type { CommandWorld } from './command.ts'

export function canAsk(world: CommandWorld): boolean {
  return world.stderr.isTTY === true && process.stdin.isTTY
}

/** The answer is empty if the input ends first. */
export async function ask(question: string): Promise<string> {
  const terminal = createInterface({ input: process.stdin, output: process.stderr })
  const closed = new Promise<string>((resolve) => terminal.once('close', () => resolve('')))
  const answer = await Promise.race([terminal.question(question).catch(() => ''), closed])
  terminal.close()
  return answer.trim()
}
