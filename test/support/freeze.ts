/**
 * Under `npm run test:freeze`, the process stops twice in some tests of each file, as it would on a busy machine.
 * The seed chooses those tests, and the writes to a socket after which it stops.
 */
import { hash } from 'node:crypto'
import { appendFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { beforeEach, type RunnerTask } from 'vitest'

const settings = process.env['HOOKLEDGER_TEST_FREEZE']

const testsOf = (task: RunnerTask): RunnerTask[] =>
  task.type === 'suite' ? task.tasks.flatMap(testsOf) : task.mode === 'run' ? [task] : []

if (settings !== undefined) {
  const { seed, ms, tests, log } = JSON.parse(settings)
  const drawn = ({ fullName }: RunnerTask): Buffer =>
    hash('sha256', `${seed} ${fullName}`, 'buffer')
  let chosen: RunnerTask[] | undefined

  beforeEach(({ task }) => {
    chosen ??= testsOf(task.file)
      .sort((a, b) => drawn(a).compare(drawn(b)))
      .slice(0, tests)
    if (!chosen.includes(task)) return
    const [first, second] = drawn(task).subarray(-2)
    const stops = [first % 25, 25 + (second % 75)]
    const write = Socket.prototype._write
    let writes = 0
    Socket.prototype._write = function (...args) {
      write.apply(this, args)
      if (this.remotePort === undefined || !stops.includes(writes++)) return
      appendFileSync(log, `${task.fullName.replaceAll('\n', ' ')}\n`)
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
    }
    return () => void (Socket.prototype._write = write)
  })
}
