import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

it("leaves no async resource that Jest's --detectOpenHandles would list", async () => {
  const script = `import { createHook } from 'node:async_hooks'
    const [created, open] = [[], new Set()]
    const init = (id, type) => type === 'hookledger' && created.push(id) && open.add(id)
    createHook({ init, destroy: (id) => open.delete(id) }).enable()
    await import('${new URL('../../src/runtime/own-context.ts', import.meta.url).href}')
    setImmediate(() => setImmediate(() => console.log(created.length, open.size)))`
  const flags = ['--import=tsx', '--input-type=module', '--eval', script]
  expect((await promisify(execFile)(process.execPath, flags)).stdout).toBe('1 0\n')
})
