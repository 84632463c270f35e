import { networkInterfaces } from 'node:os'
import { expect, test } from 'vitest'
import { ownAddress } from '../../../src/server/io/own-address.ts'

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
