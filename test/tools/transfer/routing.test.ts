// Which member an import or a restore sends a key to.

import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { keyHash, partitionOfHash } from '../../../src/core/ring/key-hash.ts'
import { type FakeNode, fakeNode, problem, type Reply, runCli, type Seen } from '../cli/fake-node.ts'
import { scratchDirectory } from '../cli/started-node.ts'
import { writeBackup } from './backups.ts'

const NAMES = ['a', 'b', 'c', 'd']
const PREFERENCE_LISTS = NAMES.map((_, at) => [at, (at + 1) % NAMES.length])
const RECORDS = Array.from({ length: 120 }, (_, at) => ({ key: `k${at}`, text: 'v' }))

test.each(['import', 'restore'])('%s sends each key to its first primary replica that takes it', async (command) => {
  const refusing = 2
  const receivers = new Map<string, number>()
  const answer = (self: number, { url }: Seen): Reply => {
    if (url.startsWith('/v1/batch')) return problem(404, 'unknown-route')
    const key = /^\/v1\/kv\/b\/(\w+)/.exec(url)?.[1]
    if (key !== undefined) {
      if (self === refusing) return problem(503, 'not-ready')
      receivers.set(key, self)
      return { status: 201, body: {} }
    }
    const members = NAMES.map((name, at) => ({
      name,
      clientAddress: nodes[at]?.url,
      status: at === self ? 'self' : 'up',
    }))
    const ring = { members, preferenceLists: PREFERENCE_LISTS, preferenceList: ['a', 'b'] }
    return { status: 200, body: { id: 'c', ...ring, buckets: [], keys: [], n: 2, r: 1, w: 1, conflict: 'siblings' } }
  }
  const nodes: FakeNode[] = await Promise.all(NAMES.map((_, self) => fakeNode((request) => answer(self, request))))
  for (const node of nodes) onTestFinished(() => node.close())
  const file = join(scratchDirectory(), 'backup')
  writeBackup(file, { b: RECORDS })
  const source = command === 'import' ? ['-'] : [file, '--keep-settings']
  const flags = ['--bucket', 'b', '--concurrency', '8', '--url', nodes.map(({ url }) => url).join()]
  const stdin = RECORDS.map((record) => JSON.stringify(record)).join('\n')
  const { status, stderr } = await runCli([command, ...source, ...flags], { stdin })

  expect([status, receivers.size], stderr).toEqual([0, RECORDS.length])
  // The first records are sent while the ring is being fetched.
  for (const { key } of RECORDS.slice(RECORDS.length / 2)) {
    const primaries = PREFERENCE_LISTS[partitionOfHash(keyHash('b', key), NAMES.length)]
    expect(receivers.get(key), key).toBe(primaries?.find((member) => member !== refusing))
  }
})
