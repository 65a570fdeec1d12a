/** Reads what an interface declares from its source, since a type is gone when code runs. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'
import { root } from './pages.ts'

/** The names of an interface's own members, or of the fields or strings in a union, in their order. */
export function membersOf(file: string, name: string): string[] {
  const source = ts.createSourceFile(
    file,
    readFileSync(join(root, file), 'utf8'),
    ts.ScriptTarget.Latest,
  )
  const found = source.statements.find(
    (each) =>
      (ts.isInterfaceDeclaration(each) || ts.isTypeAliasDeclaration(each)) &&
      each.name.text === name,
  )
  if (found === undefined) throw new Error(`${file} declares no type ${name}`)
  return namesIn(found)
}

function namesIn(node: ts.Node): string[] {
  if (ts.isTypeAliasDeclaration(node)) return namesIn(node.type)
  if (ts.isUnionTypeNode(node)) return node.types.flatMap(namesIn)
  if (ts.isLiteralTypeNode(node)) return namesIn(node.literal)
  if (ts.isInterfaceDeclaration(node) || ts.isTypeLiteralNode(node))
    return node.members.flatMap(({ name }) => (name === undefined ? [] : namesIn(name)))
  return ts.isIdentifier(node) || ts.isStringLiteral(node) ? [node.text] : []
}
