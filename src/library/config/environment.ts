/** The one place where the library reads the environment. */

/** A variable's value; an empty one counts as unset. */
export function environmentVariable(
  name:
    | 'DATABASE_URL'
    | 'HOOKLEDGER_SCHEMA'
    | 'HOOKLEDGER_FENCE_FILE'
    | 'HOOKLEDGER_ENVIRONMENT'
    | 'HOOKLEDGER_SIMULATED_API',
): string | undefined {
  const value = process.env[name]
  return value === undefined || value === '' ? undefined : value
}

/** Next.js substitutes this exact expression at build time, and may not set the variable at run time. */
export function isInNextJs(): boolean {
  return Boolean(process.env.NEXT_RUNTIME)
}

/** All variables, for a configuration that is a function of its environment. */
export function processEnvironment(): NodeJS.ProcessEnv {
  return process.env
}
