/**
 * Writes console/src/api.generated.ts: what each route of the operator API takes and answers, as types, from
 * the same table that the server runs and that openapi.json is made of. With `--check`: only says whether it is
 * current.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { compile, type JSONSchema } from 'json-schema-to-typescript'
import { z } from 'zod'
import { apiRoutes } from '../src/operator/api/routes.ts'
import { allKinds, conditionKinds, noteKinds } from '../src/monitoring/registry/finding-kinds.ts'

const file = new URL('../console/src/api.generated.ts', import.meta.url)
const text = await render()
if (process.argv.includes('--check')) {
  if (!isCurrent()) {
    console.error('console/src/api.generated.ts is out of date: node scripts/make-console-types.ts')
    process.exitCode = 1
  }
} else if (!isCurrent()) {
  writeFileSync(file, text)
  console.log(`console/src/api.generated.ts: ${apiRoutes.length} routes`)
}

function isCurrent(): boolean {
  try {
    return readFileSync(file, 'utf8') === text
  } catch {
    return false
  }
}

async function render(): Promise<string> {
  const typed = (tsType: string): z.ZodType => z.null().meta({ tsType })
  return [
    '/** Made by scripts/make-console-types.ts from the table of routes. */',
    `export const findingLabels = new Map([\n${Object.entries(allKinds)
      .flatMap(([kind, { label }]) => (label ? `  ${JSON.stringify([kind, label])},\n` : []))
      .join('')}])`,
    `export const noteKinds: readonly string[] = ${JSON.stringify(noteKinds)}`,
    `export const conditionKinds: readonly string[] = ${JSON.stringify(conditionKinds)}`,
    'export type Api = { [Name in keyof Requests]: Requests[Name] & Responses[Name] }',
    await routeTypes('Requests', ({ params, query, body }) => ({
      params: params ?? typed('Record<string, never>'),
      query: query ?? typed('Record<string, never>'),
      body: body ?? typed('undefined'),
    })),
    await routeTypes('Responses', ({ answer }) => ({ answer: answer ?? z.unknown() })),
  ].join('\n')
}

/** Renders an interface with one property per route. */
async function routeTypes(
  name: string,
  partsOf: (shape: (typeof apiRoutes)[number]['shape']) => Record<string, z.ZodType>,
): Promise<string> {
  const routes = apiRoutes
    .map(({ method, path, shape }) => [`${method} ${path}`, z.object(partsOf(shape))] as const)
    .sort(([a], [b]) => (a < b ? -1 : 1))
  const schema = z.toJSONSchema(z.object(Object.fromEntries(routes)), {
    io: 'input',
    target: 'draft-7',
    unrepresentable: 'any',
  })
  const types = await compile(schema as JSONSchema, name, {
    additionalProperties: false,
    bannerComment: '',
    ignoreMinAndMaxItems: true,
    style: { semi: false, singleQuote: true },
  })
  return types.replaceAll(/^export /gm, '')
}
