/** Loads the code that a first webhook does not need, when something needs it. */
import { HookledgerError } from '../core/errors.ts'

/** @throws HookledgerError HKL_MODULE_UNAVAILABLE, as when a deploy has replaced the package's files under a running process */
export function load<Module>(importing: Promise<Module>): Promise<Module> {
  return importing.catch((cause: unknown) => {
    throw new HookledgerError(
      'HKL_MODULE_UNAVAILABLE',
      `a part of hookledger could not be loaded (${cause instanceof Error ? cause.message : 'no reason given'}): check that all files of the package are deployed, and restart the process; stored events are kept`,
      { cause },
    )
  })
}

type AsyncFunction = (...given: never[]) => Promise<unknown>
type AsyncMembers<Module> = {
  readonly [
    Name in keyof Module as NonNullable<Module[Name]> extends AsyncFunction ? Name : never
  ]-?: Module[Name]
}

/** Destructure the result to get a module's async functions. Each loads the module when it is first called. */
export function lazily<Module>(importing: () => Promise<Module>): AsyncMembers<Module> {
  let loaded: Record<string, AsyncFunction> | undefined
  const get =
    (_: object, name: string) =>
    async (...given: never[]) => {
      loaded ??= (await load(importing())) as Record<string, AsyncFunction>
      return loaded[name]?.(...given)
    }
  return new Proxy({}, { get }) as AsyncMembers<Module>
}
