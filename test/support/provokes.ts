import { TestRunner } from 'vitest'

/** Call it at the top of a file that causes this warning on purpose. Any other warning is still reported. */
export function provokes(partOfWarning: string): void {
  const { meta } = TestRunner.getCurrentSuite().file
  meta.provoked = [...(meta.provoked ?? []), partOfWarning]
}
