// What a home says of a write that it took.

import { expect, test } from 'vitest'
import { A, keyIn, memoryPrimaries, version, write } from './memory-primary.ts'

test('a home that has the very version already does not say that something else was live before', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  const keyState = write(version({ actor: A, counter: 1 }, 'value'))
  const options = { intent: 'client', conflict: 'siblings', durable: false, returnContext: true } as const
  expect(await primary!.replica.write(key, keyState, options)).toMatchObject({ stored: true, heldLive: false })
  expect(await primary!.replica.write(key, keyState, options)).toMatchObject({ stored: false, heldLive: false })
})
