// The client's pure parts: the ring, the context memory and the estimate of a node's clock.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { ContextMemory } from '../../../src/clients/client/session/context-memory.ts'
import { keyId } from '../../../src/clients/client/operations.ts'
import { NodeClock } from '../../../src/clients/client/requests/node-clock.ts'
import { ringOf } from '../../../src/clients/client/routing/client-ring.ts'
import { keyHash, partitionOfHash } from '../../../src/core/ring/key-hash.ts'

test.each([1, 2, 1024, 65_536])('with %i partitions the client places a key where the server does', async (count) => {
  const members = Array.from({ length: count }, (_, index) => ({ name: String(index) }))
  const ring = await ringOf({ members, preferenceLists: members.map((_, index) => [index]) })
  const name = fc.string({ unit: fc.constantFrom('a', 'Z', '/', '\0', 'é', '語', '😀'), minLength: 1, size: 'medium' })
  await fc.assert(
    fc.property(name, name, (bucket, key) => {
      expect(ring?.primariesOf(bucket, key)).toEqual([String(partitionOfHash(keyHash(bucket, key), count))])
    }),
  )
})

test('the context memory stays within its budget and keeps the keys in use', () => {
  const memory = new ContextMemory(100_000)
  const remembered = { context: 'c'.repeat(100), hasValue: true, isStrict: true, at: 0 }
  for (let index = 0; index < 50_000; index++) {
    memory.set(keyId('b', String(index)), remembered)
    if (index % 100 === 0) memory.set('hot', remembered)
  }
  expect(memory.size).toBeLessThan(100_000 / 200)
  expect([memory.get('hot'), memory.get(keyId('b', '49999')), memory.get(keyId('b', '0'))]).toEqual([
    remembered,
    remembered,
    undefined,
  ])
})

test('the context memory forgets one bucket, and with no budget it holds nothing', () => {
  const [memory, none] = [new ContextMemory(100_000), new ContextMemory(0)]
  for (const id of [keyId('a', 'bc'), keyId('ab', 'c')])
    for (const each of [memory, none]) each.set(id, { context: 'c', hasValue: true, isStrict: true, at: 0 })
  memory.clear('a')
  expect([memory.size, memory.get(keyId('ab', 'c'))?.context, none.size]).toEqual([1, 'c', 0])
})

test('deadlines follow a node whose clock is behind or ahead', () => {
  const clock = new NodeClock()
  const behind = Date.UTC(2001, 0, 1)
  clock.noteDate(new Date(behind).toUTCString(), performance.now())
  expect(Math.abs(clock.after(0) - behind)).toBeLessThan(60_000)
  const ahead = Date.UTC(2101, 0, 1)
  clock.hasPassed(ahead)
  expect(clock.after(1)).toBeGreaterThan(ahead)
})
