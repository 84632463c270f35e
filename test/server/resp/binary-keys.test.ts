// The names under which keys that are not UTF-8 are stored.

import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { BINARY_KEY_BYTES_MAX, keyOfName, nameOfKey, prefixesOfNames } from '../../../src/support/binary-keys.ts'
import { checkKey } from '../../../src/server/service/checks.ts'

const ESCAPE = '\uFDD0quorate:redis-binary:'
const bytes = fc.uint8Array().map((array) => Buffer.from(array))

it('gives every key back', async () => {
  await fc.assert(fc.property(bytes, (key) => key.equals(Buffer.from(keyOfName(nameOfKey(key))))))
})

it('leaves text as it is, unless it is exactly the name of a binary key', () => {
  expect(keyOfName(`${ESCAPE}_w`)).toEqual(Buffer.of(0xff))
  for (const name of ['é', ...['', 'YQ', '_w==', '/w', '_x', '_w!'].map((rest) => ESCAPE + rest)])
    expect([nameOfKey(Buffer.from(name)), keyOfName(name)]).toEqual([name, name])
})

it('has a limit that is the limit of the name', () => {
  const rejectionAt = (length: number) => checkKey(nameOfKey(Buffer.alloc(length, 0xff)))
  expect(rejectionAt(BINARY_KEY_BYTES_MAX)).toBeNull()
  expect(rejectionAt(BINARY_KEY_BYTES_MAX + 1)).toMatchObject({ reason: 'name-too-long' })
})

it('lists a key that starts with some text under exactly one prefix', async () => {
  const starts = fc.oneof(fc.string({ unit: 'grapheme' }), fc.constantFrom('\uFDD0', ESCAPE))
  await fc.assert(
    fc.property(starts, bytes, (start, rest) => {
      const name = nameOfKey(Buffer.concat([Buffer.from(start), rest]))
      return prefixesOfNames(start).filter((prefix) => name.startsWith(prefix)).length === 1
    }),
  )
})
