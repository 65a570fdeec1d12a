/** Reconciles the shop. It is killed at PostgreSQL's answer to a statement that matches `fatal`, or `more` answers later. */
import { Socket } from 'node:net'
import { createHookledger } from 'hookledger'
import { shopConfig } from './shop.ts'

const { url, access, own, fatal, more } = JSON.parse(process.argv[2])
const { write } = Socket.prototype
let left = more
Socket.prototype.write = function (data, ...rest) {
  if (new RegExp(fatal).test(String(data))) {
    Socket.prototype.write = write
    this.prependListener('data', () => left-- === 0 && process.kill(process.pid, 'SIGKILL'))
  }
  return write.call(this, data, ...rest)
}
const hookledger = createHookledger({ ...shopConfig(access, own), database: url })
console.log('ready 0')
await hookledger.reconcile()
await hookledger.stop()
