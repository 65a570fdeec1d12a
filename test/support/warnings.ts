/** Node's warnings go to the reporter, which prints each once and names the test files that caused it. */
import { afterAll, TestRunner } from 'vitest'

const { meta } = TestRunner.getCurrentSuite().file
function keep({ name, message }) {
  if (meta.provoked?.some((part) => message.includes(part))) return
  meta.warnings = [...(meta.warnings ?? []), `${name}: ${message}`]
}
const print = ({ name, message }) => process.stderr.write(`${name}: ${message}\n`)

process.removeAllListeners('warning').on('warning', keep)
afterAll(() => void process.off('warning', keep).on('warning', print))
