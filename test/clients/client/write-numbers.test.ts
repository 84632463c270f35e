// The client's numbered idempotency keys, as the nodes read them.

import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { usersKeyOf, WriteNumbers } from '../../../src/clients/client/retries/write-numbers.ts'
import { numberedKeyOf, writeNumberIn } from '../../../src/dynamo/coordinator/at-most-once/idempotency.ts'
import { checkIdempotencyKey } from '../../../src/server/service/checks.ts'

test('the floor of a key is its oldest open write, and a slow write holds back no other key', () => {
  const numbers = new WriteNumbers()
  const begin = (...keys: string[]) => {
    const { idempotencyKey, end } = numbers.begin('bucket', keys)
    return { ...writeNumberIn(idempotencyKey), end }
  }
  const slow = begin('a')
  const other = begin('b')
  other.end()
  expect([slow, other, begin('b'), begin('a'), begin('c', 'b')]).toMatchObject([
    { number: 1, floor: 1 },
    { number: 2, floor: 2 },
    { number: 3, floor: 3 },
    { number: 4, floor: 1 },
    { number: 5, floor: 3 },
  ])
  slow.end()
  expect(begin('a')).toMatchObject({ floor: 4 })
})

test('the nodes read the very key that the client has made, and any release accepts the longest', () => {
  const { idempotencyKey } = new WriteNumbers().begin('bucket', ['a'])
  const write = writeNumberIn(idempotencyKey)!
  expect(numberedKeyOf(write)).toBe(idempotencyKey)
  const longest = numberedKeyOf({ ...write, number: 36 ** 9 - 1, floor: 36 ** 9 - 1 })
  expect([checkIdempotencyKey(longest), writeNumberIn(longest)?.floor]).toEqual([null, 36 ** 9 - 1])
})

test('a key of a user is not taken for a numbered one, even if it looks like one or is a copy', () => {
  const key = numberedKeyOf({ client: '0123456789abcdef', number: 7, floor: 5 })
  for (const similar of [key.replace('.7.', '.8.'), key.slice(0, -1), `${key}0`, '~quorate.', 'order-17']) {
    expect(usersKeyOf(similar)).toBe(similar)
    expect(writeNumberIn(similar)).toBeUndefined()
  }
  expect(writeNumberIn(usersKeyOf(key)!)).toBeUndefined()
})

test('the nodes read the numbered key that the manual shows', () => {
  const page = readFileSync(new URL('../../../docs/guides/retries.md', import.meta.url), 'utf8')
  const [, shown = ''] = /`(~quorate\.[^`]+)`/.exec(page) ?? []
  expect(writeNumberIn(shown)).toEqual({ client: '00000000000000c1', number: 40, floor: 40 })
})
