/** One module owns the states of problems, so that their rules can be read in one place. */
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'

const root = join(import.meta.dirname, '../../..')

function filesWith(pattern) {
  return globSync(['src/**/*.ts', 'console/src/**/*.{ts,tsx}', 'sql/**/*.sql'], { cwd: root })
    .filter((path) => !path.includes('.generated.'))
    .filter((path) => pattern.test(readFileSync(join(root, path), 'utf8')))
    .sort()
}

const owner = 'src/base/core/finding-states.ts'

it('changes the state of a problem in no other module', () => {
  const assigns =
    /(?:update|into) (?:\S*|\/\* schema \*\/)findings\b(?:(?!\bwhere\b)[^`])*\b(?:state|dismissed_until|closed_at) =/
  // An erasure is one function in the database. It closes the problems of the events that it gives up.
  expect(filesWith(assigns)).toEqual(['sql/erasure/erase.sql', owner])
})

it('has the special dates of a dismissal in no other module', () => {
  expect(filesWith(/2222-|acceptedYears|interval '(?:9|10) years'/)).toEqual([owner])
})
