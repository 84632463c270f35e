import { lookup } from 'node:dns/promises'
import { networkInterfaces } from 'node:os'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ownAddress } from '../../../src/server/io/listen-address.ts'

vi.mock('node:dns/promises', { spy: true })

const [outer] = Object.values(networkInterfaces())
  .flatMap((addresses) => addresses ?? [])
  .filter(({ internal, family }) => !internal && family === 'IPv4')

test('returns the address that the name resolves to, if it is a non-loopback address of this machine', async (ctx) => {
  if (outer === undefined) ctx.skip('this machine has only a loopback address')
  expect(await ownAddress(outer?.address)).toBe(outer?.address)
})

test('returns the name itself if it resolves to loopback, to another machine or to nothing', async () => {
  for (const name of ['localhost', '192.0.2.1', 'nobody.invalid']) expect(await ownAddress(name)).toBe(name)
})

test('waits for a slow resolver', async (ctx) => {
  if (outer === undefined) ctx.skip('this machine has only a loopback address')
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  vi.mocked(lookup).mockReturnValueOnce(new Promise((resolve) => setTimeout(resolve, 5000, [outer])))
  const address = ownAddress('db1.invalid')
  await vi.runAllTimersAsync()
  expect(await address).toBe(outer?.address)
})
