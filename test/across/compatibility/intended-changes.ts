/**
 * What differs from the previous release on purpose. Each pattern matches a line that its test would otherwise
 * report. A documented name needs its step in the changelog. Empty these lists when a release becomes `previous`.
 */

/** For `surface.system.test.ts`: lines of `print-surface.ts` that are gone. */
export const changedSurface: RegExp[] = []

/** For `surface.system.test.ts`: the compiler's errors in that release's programs and lists of exports. */
export const changedTypes: RegExp[] = []

/** For `reads.system.test.ts`: lines of `differences.ts`, in the form `READ PATH: BEFORE became AFTER`. */
export const changedResults: RegExp[] = []
