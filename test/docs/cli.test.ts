import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { cliReference, listCommands } from '../../scripts/cli-reference.ts'
import { sharedArgs } from '../../src/cli/command.ts'
import { exitCodeOf } from '../../src/cli/exit-codes.ts'
import { errorCodes } from '../../src/base/core/errors.ts'
import { blocks, page, pages, prose, root, section } from './pages.ts'

const commands = await listCommands()
// `npm run check:generated` checks that the committed page is current.
const reference = await cliReference()

describe('the CLI reference', () => {
  it.each(commands)('lists the arguments of $name', ({ name, args }) => {
    for (const [arg, { type }] of Object.entries(args)) {
      const text = section(reference, arg in sharedArgs ? 'Global options' : name)
      expect(text).toContain(type === 'positional' ? arg.toUpperCase() : `\`--${arg}`)
    }
  })

  it('omits internal commands', () => {
    expect(reference).not.toContain('### internal-')
  })
})

describe('docs/reference/errors.md', () => {
  it.each(errorCodes)('gives the exit code of %s', (code) => {
    const marked = /Exit 2\./.test(section(page('docs/reference/errors.md').text, code))
    expect(marked).toBe(exitCodeOf(code) === 2)
  })
})

/** The words after `hookledger` in shell blocks and inline code. */
const calls = pages().flatMap((document) => {
  const shell = blocks(document).filter(({ language }) => /^(?:sh|bash|shell)$/.test(language))
  const inline = [...prose(document.text).matchAll(/`([^`\n]+)`/g)].map(([, code]) => code)
  return [...shell.flatMap(({ text }) => text.split('\n')), ...inline].flatMap((line) => {
    const call = /(?:^hookledger|npx hookledger|hookledger --) ([a-z][^#]*)/.exec(line)
    return call === null ? [] : { page: document.path, words: call[1].trim().split(/\s+/) }
  })
})

it.each(calls)('$page calls an existing command: $words', ({ words }) => {
  const [first, second] = words
  const command =
    commands.find(({ name }) => name === `${first} ${second}`) ??
    commands.find(({ name, alias }) => name === first || alias === first) ??
    commands.find(({ name }) => second === undefined && name.startsWith(`${first} `))
  expect(command).toBeDefined()
  const options = words.flatMap((word) => /^--(?:no-)?([\w-]+)/.exec(word)?.[1] ?? [])
  expect(options.filter((option) => option !== 'help' && !(option in command.args))).toEqual([])
})

it('the console suggests commands with all their required arguments', () => {
  const hints = readdirSync(join(root, 'console/src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.tsx'))
    .flatMap((file) => [...page(`console/src/${file}`).text.matchAll(/npx hookledger ([^"<]+)/g)])
    .map(([, call]) => call.split(' --')[0])
  expect(hints).not.toEqual([])
  for (const hint of hints) {
    const { name, args } = commands.find((each) => `${hint} `.startsWith(`${each.name} `))
    const required = Object.values(args).filter((arg) => arg.type === 'positional' && arg.required)
    expect(hint.split(' '), hint).toHaveLength(name.split(' ').length + required.length)
  }
})
