// Last-writer-wins after tombstone GC: the greatest timestamp is gone, but the versions that lost to it must not
// return.

import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { EMPTY_RECORD, mergeIntoRecord } from '../../../src/core/causality/record.ts'

const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from('') }
const v = { dot: { actor: 'aaaaaaaaaaaaaaaa', counter: 1 }, timestamp: 110, expiresAtMs: null, token: null, content }
/** The tombstone that superseded v and has been purged. */
const d = { actor: 'aaaaaaaaaaaaaaaa', counter: 2 }
/** Has an older timestamp than v, but arrived after the purge. */
const w = { ...v, dot: { actor: 'bbbbbbbbbbbbbbbb', counter: 1 }, timestamp: 105 }
const all = DotSet.of(v.dot, d, w.dot)

test('a late copy of a deleted and purged version does not beat the current one', () => {
  const keyState = { versions: [v], seen: DotSet.of(v.dot), tokenTombstones: [] }
  const { record } = mergeIntoRecord({ ...EMPTY_RECORD, versions: [w] }, all, keyState, 'lww')
  expect(record?.versions).toEqual([w])
})

test('a sync removes a deleted version that a bootstrapping replica accepted', () => {
  const keyState = { versions: [w], seen: DotSet.of(w.dot), tokenTombstones: [] }
  const { record } = mergeIntoRecord({ ...EMPTY_RECORD, versions: [v] }, DotSet.of(v.dot), keyState, 'lww', all)
  expect(record?.versions).toEqual([w])
})
