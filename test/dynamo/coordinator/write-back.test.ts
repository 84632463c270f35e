import { expect, test } from 'vitest'
import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { A, version, write } from '../replica/memory-primary.ts'
import { play } from './scripted-replicas.ts'

test.each([
  [2, 'strict'],
  [3, 'eventual'],
])('a read at R=2 in a bucket with W=%i is %s, and repairs the stale primary that answered', async (w, guarantee) => {
  const empty = { holds: [], behaviour: 'answers', readyMs: 10, level: 2 } as const
  const members = [{ ...empty, holds: [write(version({ actor: A, counter: 1 }, 'v'))] }, empty, empty, empty]
  const script = { settings: { ...DEFAULT_BUCKET, r: 2, w }, members, self: 'w', readAllRate: 0 }
  const options = { bucket: 'b', key: 'k0', timeoutMs: 1000 }
  const { outcome, stored } = await play(script, { method: 'get', options }, 1)
  expect(outcome).toMatchObject({ type: 'found', receipt: { guarantee } })
  expect(stored.held.filter(({ keyState }) => keyState !== null)).toHaveLength(2)
})
