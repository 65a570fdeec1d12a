// @module-tag isolated
import { once } from 'node:events'
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { handle } from 'hookledger'
import { github } from 'hookledger/providers'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { root } from '../docs/pages.ts'
import { deliver, useScene } from '../library/inline/scene.ts'
import { credit, signed, signingSecrets } from '../library/inline/sender.ts'
import { run } from './memory-world.ts'

const scene = useScene()

function spyOnWarnings() {
  const spies = [vi.spyOn(process, 'emitWarning'), vi.spyOn(console, 'warn')]
  for (const spy of spies) spy.mockImplementation(() => {})
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()))
  return () => spies.flatMap((spy) => spy.mock.calls.map(([message]) => message)).join('\n')
}

function project(create, handled) {
  const cwd = mkdtempSync(join(tmpdir(), 'hookledger-types-'))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  symlinkSync(join(root, 'node_modules'), join(cwd, 'node_modules'))
  writeFileSync(join(cwd, 'body.json'), '{"action":"opened"}')
  writeFileSync(
    join(cwd, 'hookledger.config.ts'),
    `import { createHookledger, handle, stripe } from 'hookledger'
    import { createInline } from 'hookledger/inline'
    import { github } from 'hookledger/providers'
    const options = { signingSecrets: ['${signingSecrets[0]}'] }
    export const hookledger = ${create}({
      database: '${scene.database.url}',
      environment: 'test',
      sources: { github: github(options), stripe: stripe(options) },
      handlers: ${JSON.stringify(handled)}.map(([source, type]) => handle(source, type, async () => {})),
    })`,
  )
  return (line) => run(line.split(' '), { cwd })
}

async function anyReceiver() {
  const server = createServer((_, response) => response.end())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `--url=http://127.0.0.1:${server.address().port}`
}

it.each(['inline', 'engine'])('warns at the start in the mode %s, and still runs', async (mode) => {
  const warned = spyOnWarnings()
  const pay = github({ signingSecrets })
  const handlers = [handle('pay', [`issues.${mode}`, 'paid'], credit)]
  const app = scene[mode](undefined, { sources: { pay }, handlers })
  await deliver(app, signed({ id: mode }, pay))
  expect(warned()).toContain(`a handler can never run, because pay never sends "issues.${mode}"`)
  expect(await scene.credits()).toEqual([mode])
})

describe.each(['createInline', 'createHookledger'])('with %s', (create) => {
  it('fails doctor, which does not list the pattern as a type to enable', async () => {
    spyOnWarnings()
    const { code, stdout } = await project(create, [['stripe', 'checkout.session.*']])('doctor')
    expect(stdout).toMatch(/can never run.* checkout\.session\.completed/)
    expect([code, stdout.match(/checkout\.session\.\*/g).length]).toEqual([3, 1])
  })

  it('warns in send of a type that the provider would not send', async () => {
    const cli = project(create, [])
    const line = `send github pull_request.opened --body=body.json ${await anyReceiver()}`
    expect(await cli(line)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('so write "pull_request"'),
    })
  })

  it('warns in send of a handler that the sent event misses', async () => {
    const warned = spyOnWarnings()
    const cli = project(create, [['stripe', 'paid']])
    const { code, stderr } = await cli(`send stripe invoice.paid ${await anyReceiver()}`)
    expect([code, (stderr + warned()).match(/can never run/g).length]).toEqual([0, 1])
  })
})

it('gives the types of a pattern instead of a built-in event', async () => {
  const { code, stderr } = await run(['send', 'stripe', 'checkout.session.*'])
  expect([code, stderr]).toEqual([2, expect.stringContaining('checkout.session.expired')])
})
