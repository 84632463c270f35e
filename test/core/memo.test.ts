import { expect, test, vi } from 'vitest'
import { memoByBytes, memoByIdentity, memoByText } from '../../src/core/memo.ts'

test('memoByIdentity caches by identity, not by equality', () => {
  const keysOf = memoByIdentity(Object.keys)
  const one = { a: 1 }
  expect(keysOf(one)).toBe(keysOf(one))
  expect(keysOf({ a: 1 })).not.toBe(keysOf(one))
})

test('memoByText evicts the oldest entry', () => {
  const compute = vi.fn((text: string) => text.toUpperCase())
  expect(['a', 'b', 'a', 'c', 'b', 'a'].map(memoByText(2, compute)).join('')).toBe('ABACBA')
  expect(compute.mock.calls.join('')).toBe('abca')
})

test('memoByBytes copies its argument, evicts old entries and skips large results', () => {
  const compute = vi.fn((bytes: Uint8Array) => bytes[0] ?? 0)
  const first = memoByBytes(2, compute, (result) => result < 9)
  const bytes = new Uint8Array(1)
  const asked = [1, 2, 9, 9, 1, 3, 1]
  expect(asked.map((byte) => first(bytes.fill(byte)))).toEqual(asked)
  expect(compute.mock.calls.map(([given]) => given[0])).toEqual([1, 2, 9, 9, 3, 1])
})
