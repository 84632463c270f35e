// The eviction policy over a real memtable: no key escapes it, and its own memory stays in proportion to the keys.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { keyHash } from '../../../../src/core/ring/key-hash.ts'
import { S3Fifo } from '../../../../src/dynamo/replica/eviction/s3-fifo.ts'
import { PackedMemtable } from '../../../../src/dynamo/storage/memtable/packed-memtable.ts'

const PARTITION = 3
const hashOf = (key: string): number => keyHash('b', key).hi

class Cache {
  readonly memtable = new PackedMemtable()
  readonly policy = new S3Fifo({
    get: (hash) => this.memtable.tagOf(PARTITION, 'b', hash),
    set: (hash, tag) => this.memtable.setTag(PARTITION, 'b', hash, tag),
  })
  lsn = 2 ** 24 - 50

  put(key: string, bytes = 8): void {
    const isNew = !this.memtable.has(PARTITION, 'b', key)
    this.memtable.put(PARTITION, 'b', key, Buffer.alloc(bytes), ++this.lsn)
    if (isNew) this.policy.add(hashOf(key))
    this.policy.dropStale(this.memtable.totalKeys)
  }

  /** Returns the evicted keys. */
  evict(): string[] {
    const hash = this.policy.nextVictim()
    const keys: string[] = []
    for (let entry; (entry = this.memtable.peekByHash(PARTITION, 'b', hash)); keys.push(entry.key))
      this.memtable.remove(PARTITION, 'b', entry.key)
    return keys
  }
}

function collidingKeys(): [string, string] {
  const seen = new Map<number, string>()
  for (let i = 0; ; i++) {
    const other = seen.get(hashOf(`c${i}`))
    if (other !== undefined) return [other, `c${i}`]
    seen.set(hashOf(`c${i}`), `c${i}`)
  }
}

test('every key is evicted in the end, whatever was overwritten, used or removed, and keeps its LSN meanwhile', async () => {
  const key = fc.constantFrom(...collidingKeys(), 'a', 'b', 'c', 'd')
  const step = fc.tuple(fc.constantFrom('put', 'put', 'use', 'remove', 'evict'), key, fc.nat(40))
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 300, size: 'max' }), (steps) => {
      const cache = new Cache()
      for (const [action, name, bytes] of steps) {
        if (action === 'use') cache.policy.use(hashOf(name))
        else if (action === 'remove') cache.memtable.remove(PARTITION, 'b', name)
        else if (action === 'evict') cache.evict()
        else {
          cache.put(name, bytes)
          expect(cache.memtable.peek(PARTITION, 'b', name)?.lsn).toBe(cache.lsn)
        }
      }
      while (cache.evict().length > 0);
      expect(cache.memtable.totalKeys).toBe(0)
    }),
  )
})

test('the queues stay short when keys expire and return without memory pressure', () => {
  const cache = new Cache()
  for (let i = 0; i < 30_000; i++) {
    cache.memtable.remove(PARTITION, 'b', `k${i % 1000}`)
    cache.put(`k${i % 1000}`)
  }
  expect(cache.policy.length).toBeLessThan(1600)
})

test('a key that was used survives an overwrite and a scan', () => {
  const cache = new Cache()
  cache.put('popular')
  cache.policy.use(hashOf('popular'))
  cache.put('popular', 100)
  for (let i = 0; i < 1000; i++) {
    cache.put(`scan${i}`)
    if (i >= 100) expect(cache.evict()).toEqual([`scan${i - 100}`])
  }
})
