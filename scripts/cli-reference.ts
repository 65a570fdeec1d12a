/** Renders the CLI reference from the command definitions. */
import type { ArgDef, ArgsDef, CommandDef } from 'citty'
import { sharedArgs } from '../src/cli/command.ts'
import { commands } from '../src/cli/commands.ts'
import { commandSections } from '../src/cli/ranks.ts'

/** A command that users can run. A default subcommand has its group's name as `alias`. */
export interface ListedCommand {
  readonly name: string
  readonly alias: string | null
  readonly description: string
  readonly args: ArgsDef
}

function listed(name: string, command: CommandDef, alias: string | null): ListedCommand[] {
  const { description } = command.meta as { description: string }
  if (command.subCommands === undefined)
    return [{ name, alias, description, args: command.args as ArgsDef }]
  return Object.entries(command.subCommands as Record<string, CommandDef>).flatMap(([word, sub]) =>
    listed(`${name} ${word}`, sub, command.default === word ? name : null),
  )
}

/** The visible commands with these names, or all of them, in the order of the help text. */
export async function listCommands(
  names: readonly string[] = Object.values(commandSections).flat(),
): Promise<ListedCommand[]> {
  const all = names.map(async (name) => listed(name, await commands[name]!(), null))
  return (await Promise.all(all)).flat()
}

function usage(name: string, arg: ArgDef): string {
  if (arg.type === 'positional')
    return arg.required === false ? `[${name.toUpperCase()}]` : name.toUpperCase()
  if (arg.type === 'boolean') return `--${name}`
  const choices = arg.type === 'enum' ? arg.options?.join('|') : undefined
  return `--${name} ${choices ?? arg.valueHint ?? name.toUpperCase()}`
}

function row(option: string, description = ''): string {
  const cells = [`\`${option}\``, description.replaceAll('<', '&lt;')]
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |\n`
}

function table(args: readonly [string, ArgDef][]): string {
  const rows = args.map(([name, arg]) => {
    const negative = arg.type === 'boolean' ? arg.negativeDescription : undefined
    return row(usage(name, arg), arg.description) + (negative ? row(`--no-${name}`, negative) : '')
  })
  return rows.length === 0 ? '' : `\n| Argument | Description |\n|-|-|\n${rows.join('')}`
}

function commandText({ name, alias, description, args }: ListedCommand): string {
  const own = Object.entries(args).filter(([arg]) => !Object.hasOwn(sharedArgs, arg))
  const short = alias === null ? '' : ` Short form: \`hookledger ${alias}\`.`
  return `\n### ${name}\n\n${description.replace(/\.$/, '')}.${short}\n${table(own)}`
}

/** The Markdown for the global options and all commands, in the order of the help. */
export async function cliReference(): Promise<string> {
  const parts = [`## Global options\n${table(Object.entries(sharedArgs))}`]
  for (const [title, names] of Object.entries(commandSections))
    parts.push(`\n## ${title}\n`, ...(await listCommands(names)).map(commandText))
  return parts.join('')
}
