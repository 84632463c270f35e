// The benchmarks encode and decode the fields of etcd's messages.

import { expect, test } from 'vitest'
import { bytesIn, field, numberIn } from '../../../scripts/bench/parts/protobuf.ts'

test('fields have the bytes that the specification gives as examples', () => {
  expect(field(1, 150).toString('hex')).toBe('089601')
  expect(field(2, Buffer.from('testing')).toString('hex')).toBe('120774657374696e67')
})

test('a message yields its repeated, long and missing fields', () => {
  const values = [Buffer.from('a'), Buffer.alloc(300, 1)]
  const message = Buffer.concat([field(3, 2 ** 40), ...values.map((value) => field(20, value))])
  expect([numberIn(message, 3), numberIn(message, 4), bytesIn(message, 20)]).toEqual([2 ** 40, 0, values])
})
