/** The routes and types of the installed Stripe SDK, which is generated from Stripe's specification. */
import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import ts from 'typescript'

const resources = join(dirname(createRequire(import.meta.url).resolve('stripe')), 'resources')
const files = readdirSync(resources, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.js'))
  .map((file) => join(resources, file))
const declarationOf = (file: string) => file.replace(/js$/, 'd.ts')
const program = ts.createProgram(files.map(declarationOf), {
  strict: true,
  types: [],
  lib: ['lib.es2022.d.ts'],
  module: ts.ModuleKind.NodeNext,
})

export const checker = program.getTypeChecker()

const request = /^ {4}(\w+)\([^)]*\) \{\s+return this\._makeRequest\('(\w+)', ['`]([^'`]+)/gm
const routes = files
  .flatMap((file) =>
    [...readFileSync(file, 'utf8').matchAll(request)].map(([, name, method, path]) => ({
      file: declarationOf(file),
      name,
      method,
      path: path.replaceAll(/\$\{[^}]+\}/g, ':id'),
    })),
  )
  // `/v1/invoices/search` must win over `/v1/invoices/:id`.
  .sort((a, b) => Number(a.path.includes(':id')) - Number(b.path.includes(':id')))

/** The types of the SDK's method for a request, or undefined if it has none. */
export function routeOf(method: string, path: string) {
  const route = routes.find(
    (each) =>
      each.method === method && new RegExp(`^${each.path.replaceAll(':id', '[^/]+')}$`).test(path),
  )
  if (route === undefined) return undefined
  const declared = program
    .getSourceFile(route.file)!
    .statements.filter(ts.isClassDeclaration)
    .flatMap(({ members }) => members.filter(ts.isMethodDeclaration))
    .find(({ name }) => name.getText() === route.name)!
  const params = declared.parameters.find(({ name }) => name.getText() === 'params')!
  return {
    name: `${method} ${route.path}`,
    params: checker.getTypeAtLocation(params).getNonNullableType(),
    response: checker.getAwaitedType(checker.getTypeFromTypeNode(declared.type!))!,
  }
}
