import { expect, test, vi } from 'vitest'
import * as reach from '../../../src/dynamo/coordinator/replicas/quorum-reachability.ts'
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
  vi.spyOn(reach, 'linksToWrite').mockReturnValue(wait)
  vi.spyOn(reach, 'canWrite').mockReturnValue(true)
  const written = write(deps as never, { explanation: null } as never, { version: {} } as never)
  await expect(written).rejects.toThrow('no view')
  expect(inProgress).toBe(0)
})
