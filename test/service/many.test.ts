import { expect, test, vi } from 'vitest'
import { ANONYMOUS } from '../../src/service/access-control.ts'
import { KvService } from '../../src/service/kv-service.ts'
import { MANY_KEYS_MAX, SMALL_VALUE_BYTES } from '../../src/service/limits.ts'
import { FakeNode } from '../http/fake-node.ts'

const REQUEST = { principal: ANONYMOUS, bucket: 'b' }

function entry(key: string, bytes = 1) {
  return { key, content: { contentType: 'text/plain', meta: [], bytes: Buffer.alloc(bytes) } }
}

test.each([
  ['a large value', [entry('a'), entry('b', SMALL_VALUE_BYTES + 1)], ['stored', 'stored']],
  ['a bad key', [entry('a'), entry('..')], ['stored', 'rejected']],
  ['too many keys', Array.from({ length: MANY_KEYS_MAX + 1 }, (_, at) => entry(`${at}`)), null],
])('writes with %s are admitted and answered one by one', async (_, entries, types) => {
  const node = new FakeNode()
  const bulk = vi.spyOn(node.coordinator, 'putMany')
  const results = await new KvService(node).putMany(REQUEST, entries)
  expect(results.map(({ type }) => type)).toEqual(types ?? entries.map(() => 'stored'))
  expect(bulk).not.toHaveBeenCalled()
})

test.each([
  ['left out of a bulk read', [null], 0],
  ['whose bulk read was not tried', [], 1],
])('a key %s counts once towards its rate', async (_, outcomes, times) => {
  const node = new FakeNode()
  vi.spyOn(node.coordinator, 'getMany').mockResolvedValue({ type: 'many', outcomes })
  const get = vi.spyOn(node.coordinator, 'get')
  expect(await new KvService(node).getMany(REQUEST, ['a'])).toMatchObject([{ type: 'not-found' }])
  expect(get.mock.calls).toMatchObject([[{ key: 'a', times }]])
})
