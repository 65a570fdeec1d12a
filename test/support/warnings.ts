/** Node's warnings go to the reporter, which prints each once and names the test files that caused it. */
import { afterAll, TestRunner } from 'vitest'

const { meta } = TestRunner.getCurrentSuite().file
const keep = ({ name, message }) => (meta.warnings ??= []).push(`${name}: ${message}`)
const print = ({ name, message }) => process.stderr.write(`${name}: ${message}\n`)

process.removeAllListeners('warning').on('warning', keep)
afterAll(() => void process.off('warning', keep).on('warning', print))
