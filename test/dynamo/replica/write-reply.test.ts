// A replica's acknowledgement of a write.

import { expect, test } from 'vitest'
import { A, keyIn, memoryPrimaries, version, write } from './memory-primary.ts'

test('a replica that already has the version does not report an earlier live value', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const key = keyIn(primary!.clusterView, 1)
  const keyState = write(version({ actor: A, counter: 1 }, 'value'))
  const options = { intent: 'client', conflict: 'siblings', durable: false, returnContext: true } as const
  expect(await primary!.replica.write(key, keyState, options)).toMatchObject({ stored: true, hadLiveValue: false })
  expect(await primary!.replica.write(key, keyState, options)).toMatchObject({ stored: false, hadLiveValue: false })
})
