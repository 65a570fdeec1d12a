import { PermanentError } from 'hookledger'
import { expect, it, onTestFinished, vi } from 'vitest'
import { deliver, useScene } from '../../library/inline/scene.ts'
import { credit, signed } from '../../library/inline/sender.ts'

const scene = useScene()

function printed() {
  const lines = []
  for (const level of ['log', 'warn', 'error']) {
    const spy = vi.spyOn(console, level).mockImplementation((...parts) => lines.push(parts.join()))
    onTestFinished(() => spy.mockRestore())
  }
  return lines
}

const failing = (message) => () => Promise.reject(new PermanentError(message))

it.each(['engine', 'inline'])('prints nothing on a good day in the mode %s', async (mode) => {
  const lines = printed()
  const [app, delivery] = [scene[mode](credit, { log: undefined }), signed()]
  await deliver(app, delivery, delivery)
  await app.runOnce?.({ budgetMs: 60_000 })
  expect([await scene.credits(), lines]).toEqual([[expect.any(String)], []])
})

it("prints a dead event and its problem once, without the error's words", async () => {
  const lines = printed()
  const run = failing('Ada Lovelace has no account')
  await deliver(scene.engine(run), signed({ id: 'evt_dead' }))
  expect(lines.join('\n')).toMatch(/evt_dead: dead.+hookledger explain evt_dead/)
  expect(lines.join('\n')).toMatch(/new problem dead_event \(1 open\)/)
  expect(lines.splice(0).join()).not.toContain('Lovelace')
  await scene.engine(run).runOnce({ budgetMs: 60_000 })
  expect(lines).toEqual([])
})

it('prints a problem that was opened elsewhere, or has opened again', async () => {
  const app = scene.engine()
  const lines = printed()
  for (const hours of [100, 101]) {
    await scene.pool
      .query(`insert into hookledger.findings (finding_id, class, kind, severity, owner, evidence, due_at)
      values (md5('')::uuid, 'lag', 'contradicted', 'low', 'support', '{}', now() + interval '${hours} hours')
      on conflict (finding_id) do update set due_at = excluded.due_at`)
    await app.runOnce({ budgetMs: 60_000 })
    expect(lines.splice(0)).toEqual([expect.stringContaining('problems list --kind contradicted')])
  }
})

it.each(['engine', 'inline'])(
  'summarizes a flood in the mode %s, without addresses',
  async (mode) => {
    vi.useFakeTimers({ toFake: ['Date'] })
    onTestFinished(() => vi.useRealTimers())
    const lines = printed()
    const app = scene[mode](failing('no user has ada@example.com'), { log: undefined })
    await deliver(app, ...Array.from({ length: 30 }, () => signed()))
    expect(lines.length).toBeLessThan(12)
    expect(lines.join()).toContain('10 similar lines')
    expect(lines.join()).not.toContain('ada@')
  },
)

it('leaves the console to an app that has a logger', async () => {
  const lines = printed()
  const log = { debug() {}, info() {}, warn() {}, error: vi.fn() }
  await deliver(scene.engine(failing('no'), { log }), signed())
  expect([log.error.mock.calls.length, lines]).toEqual([1, []])
})
