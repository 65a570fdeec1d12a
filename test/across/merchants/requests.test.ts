/** Requests to the provider with a merchant's own key. */
import { expect, it, vi } from 'vitest'
import { money, standardWebhooks } from 'hookledger'
import { perAccount } from 'hookledger/providers'

function platform() {
  const keys = new Map([
    ['m1', 'first'],
    ['m2', 'other'],
  ])
  const send = vi.fn(async (_key: string): Promise<object> => ({ id: 're_1' }))
  const make = ({ apiKey, secrets }: { apiKey: string; secrets: string[] }) => {
    const refund = { contract: { idempotency: 'key' }, call: () => send(apiKey) } as const
    return standardWebhooks({
      signingSecrets: secrets,
      payments: { types: ['paid'], read: () => null, refund } as never,
    })
  }
  const find = (id: string) => {
    if (id === 'broken') throw new Error('cannot decrypt sk_live_1')
    return keys.has(id) ? { apiKey: keys.get(id), secrets: ['0'.repeat(64)] } : null
  }
  const { refund } = perAccount(make, { find }).configure('shops', 'test').payments
  const signal = new AbortController().signal
  const call = (account: string) =>
    refund.call({ id: 'p1', account, amount: money(1, 'eur'), key: 'k', signal })
  return { keys, send, call }
}

it('reads the key for each call, retries a failed lookup, and refuses for a merchant who has left', async () => {
  const { keys, send, call } = platform()
  await call('m1')
  keys.set('m1', 'second')
  await call('m1')
  keys.delete('m1')
  await expect(call('m1')).rejects.toMatchObject({ name: 'PermanentError' })
  await expect(call('broken')).rejects.toMatchObject({
    name: 'NotDone',
    message: 'perAccount.find threw Error',
  })
  expect(send.mock.calls).toEqual([['first'], ['second']])
})

it('lets a merchant without a response have one call at a time, and the others all theirs', async () => {
  const { send, call } = platform()
  send.mockRejectedValueOnce(new Error('timed out'))
  await expect(call('m1')).rejects.toThrow('timed out')
  let respond
  send.mockReturnValueOnce(new Promise((resolve) => (respond = resolve)))
  const probe = call('m1')
  await expect(call('m1')).rejects.toMatchObject({ name: 'NotDone' })
  await Promise.all([call('m2'), call('m2')])
  respond({})
  await probe
  await Promise.all([call('m1'), call('m1')])
  expect(send).toHaveBeenCalledTimes(6)
})
