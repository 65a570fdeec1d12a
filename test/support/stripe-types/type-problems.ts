/** Compares JSON, form parameters and expansions with the SDK's types. */
import ts from 'typescript'
import { checker } from './sdk-routes.ts'

const { TypeFlags: Flags } = ts
const membersOf = (type: ts.Type) => (type.isUnion() ? type.types : [type])
const fieldOf = (type: ts.Type, name: string) => {
  const symbol = type.getProperty(name)
  return symbol && checker.getTypeOfSymbol(symbol)
}
const elementOf = (type: ts.Type) =>
  checker.isArrayType(type) ? type.getNumberIndexType() : undefined
const isText = (type: ts.Type): boolean =>
  (type.flags & Flags.String) !== 0 || (type.isIntersection() && type.types.some(isText))

/** One line per place where the value does not have the type. In a form, every value is text. */
export function typeProblems(value: unknown, type: ts.Type, at: string, isForm = false): string[] {
  const members = membersOf(type)
  if (members.some(({ flags }) => flags & (Flags.Any | Flags.Unknown))) return []
  const wrong = [`${at} is ${JSON.stringify(value)?.slice(0, 40)}, not ${nameOf(type)}`]
  if (typeof value !== 'object' || value === null) {
    // An enum also admits any other text, for values that Stripe adds later. Those do not count.
    const isEnum = members.some((each) => each.isStringLiteral() && each.value !== '')
    const fits = members.some((each) => !(isEnum && isText(each)) && isScalar(value, each, isForm))
    return fits ? [] : wrong
  }
  let fewest = wrong
  for (const member of members.filter((each) => fitsRoughly(value, each))) {
    const element = elementOf(member)
    const problems = Array.isArray(value)
      ? value.flatMap((each) => typeProblems(each, element!, `${at}[]`, isForm))
      : objectProblems(value, member, at, isForm)
    if (fewest === wrong || problems.length < fewest.length) fewest = problems
  }
  return fewest
}

/** Why a path of `expand` is not valid on a response, if it is not. */
export function expansionProblems(path: string, response: ts.Type, at: string): string[] {
  const steps = path.split('.')
  if (steps.length > 4) return [`${at} expands ${path}, which is deeper than four levels`]
  let types = [response]
  for (const step of steps) {
    types = types
      .flatMap(membersOf)
      .flatMap((each) => membersOf(elementOf(each) ?? each))
      .flatMap((each) => fieldOf(each, step) ?? [])
  }
  // A field is expandable if it is an id or an object, or if it is absent until it is requested.
  const last = types.flatMap(membersOf).flatMap((each) => membersOf(elementOf(each) ?? each))
  const isExpandable =
    last.some(({ flags }) => flags & Flags.Object) &&
    last.some(({ flags }) => flags & (Flags.String | Flags.Undefined))
  return isExpandable ? [] : [`${at} cannot expand ${path}`]
}

function nameOf(type: ts.Type) {
  return checker.typeToString(type).slice(0, 80)
}

function isScalar(value: unknown, type: ts.Type, isForm: boolean): boolean {
  if (value === null) return (type.flags & Flags.Null) !== 0
  if (type.isStringLiteral()) return value === type.value
  if (type.flags & Flags.BooleanLiteral)
    return String(value) === nameOf(type) && (isForm || typeof value === 'boolean')
  if (type.flags & Flags.Number)
    return isForm ? /^-?[\d.]+$/.test(String(value)) : typeof value === 'number'
  // Decimals are text on the wire.
  return typeof value === 'string' && (isText(type) || nameOf(type).includes('Decimal'))
}

/** Narrows a union by the fields that tell Stripe's objects and events apart. */
function fitsRoughly(value: object, type: ts.Type): boolean {
  if (!(type.flags & (Flags.Object | Flags.Intersection)) || isText(type)) return false
  if (Array.isArray(value) !== checker.isArrayType(type)) return false
  return ['object', 'type'].every((name) => {
    const tag = fieldOf(type, name)
    return !(name in value) || !tag?.isStringLiteral() || tag.value === value[name]
  })
}

function objectProblems(value: object, type: ts.Type, at: string, isForm: boolean): string[] {
  const missing = type
    .getProperties()
    .filter(({ name, flags }) => !(name in value) && !(flags & ts.SymbolFlags.Optional))
    // The SDK adds this field itself.
    .filter(({ name }) => name !== 'lastResponse')
    .map(({ name }) => `${at}.${name} is missing`)
  // What changed can be any part of the object.
  const given = Object.entries(value).filter(([name]) => name !== 'previous_attributes')
  return missing.concat(
    given.flatMap(([name, each]) => {
      const field = fieldOf(type, name) ?? type.getStringIndexType()
      return field === undefined
        ? `${at}.${name} is unknown`
        : typeProblems(each, field, `${at}.${name}`, isForm)
    }),
  )
}
