import { expect, test } from 'vitest'
import { write } from '../../../src/dynamo/coordinator/write/quorum-write.ts'

test.each([
  ['at once', undefined],
  ['after a wait for links', Promise.resolve()],
])('an error before a round that starts %s fails the write, which is no longer in progress', async (_, wait) => {
  let inProgress = 0
  const deps = {
    clock: { monotonic: () => 0 },
    clusterView: () => {
      throw new Error('no view')
    },
    inProgress: () => {
      inProgress++
      return () => inProgress--
    },
  }
  const reach = { enoughToWrite: () => wait, canWrite: () => true }
  const written = write(deps as never, reach as never, { explanation: null } as never, { version: {} } as never)
  await expect(written).rejects.toThrow('no view')
  expect(inProgress).toBe(0)
})
