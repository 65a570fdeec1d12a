import ts from 'typescript'
import { expect, it } from 'vitest'
import { resolve, signaturesOf } from '../../scripts/api-declarations.ts'
import { publicSurface } from '../../scripts/api-reference.ts'
import { commands } from '../../src/cli/commands.ts'
import { advanced, commandSections, everyday } from '../../src/cli/ranks.ts'

const entries = Object.values(publicSurface()).flatMap((page) => Object.values(page).flat())

it('ranks each export once in src/cli/ranks.ts', () => {
  expect([...everyday, ...advanced].sort()).toEqual([...new Map(entries).keys()].sort())
})

it('ranks each command once', () => {
  const ranked = Object.values(commandSections).flat()
  expect(ranked.sort()).toEqual(
    Object.keys(commands)
      .filter((name) => !name.startsWith('internal-'))
      .sort(),
  )
})

it("exports each type that a public call's arguments or result name", () => {
  const exported = new Set(entries.map(([, node]) => node))
  const missing = new Set()
  const isParameter = (node, name) =>
    ts.findAncestor(
      node,
      ({ typeParameters }) => typeParameters?.some((each) => each.name.text === name) === true,
    )
  function visit(node) {
    const name = ts.isTypeReferenceNode(node) && node.typeName.getText()
    const declared = name && !isParameter(node, name) && resolve(node.getSourceFile(), name)
    if (declared && !exported.has(declared))
      missing.add(`${name} in ${declared.getSourceFile().fileName}`)
    node.forEachChild(visit)
  }
  for (const [name, node] of entries)
    for (const signature of /^[a-z]/.test(name) ? signaturesOf(node) : [])
      for (const { type } of [signature, ...signature.parameters]) if (type) visit(type)
  expect([...missing]).toEqual([])
})
