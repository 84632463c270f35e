// The bytes of each kind of token, which stored records and the contexts that clients hold depend on.

import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../src/core/bytes.ts'
import {
  decodeAttemptToken,
  decodeToken,
  encodeAttemptToken,
  encodeToken,
} from '../../../src/core/at-most-once/token-bytes.ts'
import { lastingTokenOf, provisionalTokenOf } from '../../../src/core/at-most-once/tokens.ts'

const id = '0123456789abcdef'
const KEYED = { kind: 'keyed', id, fingerprint: '89abcdef' } as const
const FENCED = { kind: 'fenced', id } as const
const BRIEF = { kind: 'brief', id } as const

const readerOf = (rest: string): ByteReader => new ByteReader(Buffer.from(id + rest, 'hex'))

test.each([
  ['89abcdef', KEYED],
  ['ffffffff', FENCED],
  ['fffffffe', BRIEF],
  ['fffffffd', { kind: 'cancellation', id } as const],
])('the fingerprint %s of a token tombstone stands for %o', (rest, token) => {
  const writer = new ByteWriter()
  encodeToken(writer, token)
  expect(writer.finish().toString('hex')).toBe(id + rest)
  expect(decodeToken(readerOf(rest))).toEqual(token)
})

test.each([
  ['89abcdef00', lastingTokenOf(KEYED, 0, true)],
  ['89abcdef01', lastingTokenOf(KEYED, 1, true)],
  ['ffffffff00', provisionalTokenOf(FENCED, true)],
  ['ffffffff01', lastingTokenOf(FENCED, 0, true)],
  ['ffffffff07', lastingTokenOf(FENCED, 7, true)],
  ['fffffffe00', provisionalTokenOf(BRIEF, true)],
  ['fffffffe01', lastingTokenOf(BRIEF, 0, true)],
  ['fffffffe07', lastingTokenOf(BRIEF, 7, true)],
  // No version is a cancellation, so this is the hash of a body.
  ['fffffffd00', lastingTokenOf({ ...KEYED, fingerprint: 'fffffffd' }, 0, true)],
])('the fingerprint and context timestamp %s of a version stand for %o', (rest, token) => {
  const writer = new ByteWriter()
  encodeAttemptToken(writer, token)
  expect(writer.finish().toString('hex')).toBe(id + rest)
  expect(decodeAttemptToken(readerOf(rest), true)).toEqual(token)
})
