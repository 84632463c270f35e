// A full replica must judge a write without loading the value that it holds on disk.

import { expect, test } from 'vitest'
import { HASH, SET, SORTED_SET } from '../../../src/extensions/key-commands/model/collections.ts'
import { withValue } from '../../../src/core/causality/value-ref.ts'
import { onlyRemoves } from '../../../src/dynamo/replica/removals.ts'
import { VALUE_FORMATS } from '../../../src/server/node/value-formats.ts'
import { A, version, write } from './memory-primary.ts'

test.each([
  ['text/plain', 10, false],
  [HASH.contentType, 11, false],
  [HASH.contentType, 9, true],
  [SET.contentType, 11, false],
  [SET.contentType, 9, true],
  [SORTED_SET.contentType, 9, true],
])('an expiring %s of %i bytes over ten bytes on disk only removes: %s', (contentType, length, expected) => {
  const content = { contentType, meta: [], bytes: Buffer.alloc(length) }
  const next = { ...version({ actor: A, counter: 2 }, ''), content, expiresAtMs: 1000 }
  const held = withValue({ ...next, expiresAtMs: null }, { file: 1, offset: 0, length: 10, checksum: 0 })
  expect(onlyRemoves(VALUE_FORMATS, { before: { versions: [held] }, keyState: write(next) }, 'lww')).toBe(expected)
})
