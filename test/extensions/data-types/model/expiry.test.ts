// Expiry markers stand for expired versions: they sort alike, keep a state's removals, and are smaller.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { DotSet } from '../../../../src/core/causality/dot-set.ts'
import { isExpiryMarker, writtenExpiryOf } from '../../../../src/core/causality/expiry-marker.ts'
import { decodeKeyState, encodeKeyState } from '../../../../src/core/causality/key-state.ts'
import { compareByTimestamp, isLive, type Version } from '../../../../src/core/causality/version.ts'
import { change, type Collection, MAP, SET } from '../../../../src/extensions/data-types/model/collection.ts'
import { contentOf, removedAtMsOf, stateOf } from '../../../../src/extensions/data-types/model/data-type.ts'
import { withExpiryMarkers } from '../../../../src/core/causality/expiry.ts'
import { VALUE_FORMATS } from '../../../../src/server/node/value-formats.ts'

const [A, B, C] = ['a', 'b', 'c'].map((digit) => `00001${digit.repeat(11)}`) as [string, string, string]
const EXPIRY_MS = 5000
const AFTER_MS = EXPIRY_MS + 1

function versionOf(actor: string, state: Collection, expiresAtMs: number | null): Version {
  const content = contentOf(MAP.encode(state), 1)
  return { dot: { actor, counter: 99 }, timestamp: 1024, expiresAtMs, token: null, content }
}

const names = fc.subarray(['a', 'b', 'c', 'd'].map((letter) => letter.repeat(50)))
const edits = fc.array(fc.record({ put: names, remove: names }), { maxLength: 4 })

test.each([
  ['set', SET],
  ['map', MAP],
] as const)(
  'an expired %s takes its additions and keeps its removals, as a version or a marker',
  async (mode, type) => {
    const edited = (from: Collection, actor: string, steps: { put: string[]; remove: string[] }[]): Collection =>
      steps.reduce((state, { put, remove }, at) => {
        const entries = put.map((name) => [name, mode === 'map' ? `"${actor}${at}"` : ''] as const)
        return change(state, { put: entries, remove }, { dot: { actor, counter: at + 1 }, timestamp: at + 1 }, null)
      }, from)
    await fc.assert(
      fc.property(edits, edits, edits, (first, expiring, staying) => {
        const base = edited(type.empty, A, first)
        const [expired, live] = [edited(base, B, expiring), edited(base, C, staying)]
        const versions = [versionOf(B, expired, EXPIRY_MS), versionOf(C, live, null)]
        const after = stateOf(type, versions, AFTER_MS)
        const marked = stateOf(type, withExpiryMarkers(VALUE_FORMATS, versions, mode, AFTER_MS), AFTER_MS)
        expect(type.encode(marked)).toEqual(type.encode(after))
        const isReplaced = (name: string) => mode === 'map' && expiring.some(({ put }) => put.includes(name))
        const kept = [...live.elements].filter(
          ([name, [entry]]) => entry!.dot.actor === C || (new Map(expired.elements).has(name) && !isReplaced(name)),
        )
        expect([...after.elements]).toEqual(kept)
      }),
    )
  },
)

test('a marker keeps the order and the expiry of a touched value through its encoding, and is never live', () => {
  const content = { contentType: 'text/plain', meta: [['owner', 'alice']] as const, bytes: Buffer.alloc(100) }
  const touch = { origin: { actor: A, counter: 1 }, time: 7 }
  const version = { ...versionOf(B, SET.empty, EXPIRY_MS), content, touch }
  const versions = withExpiryMarkers(VALUE_FORMATS, [version], 'lww', AFTER_MS)
  const [marker] = decodeKeyState(encodeKeyState({ versions, seen: DotSet.of(version.dot), tokenTombstones: [] }))
    .versions as [Version]
  expect([isExpiryMarker(marker), isLive(marker, 0), writtenExpiryOf(marker)]).toEqual([true, false, EXPIRY_MS])
  expect(compareByTimestamp(marker, version)).toBe(0)
  expect(withExpiryMarkers(VALUE_FORMATS, versions, 'lww', Infinity)).toBe(versions)
})

test('a value that has not expired, or is hardly larger than a marker, stays', () => {
  const withBytes = (length: number): Version[] => [
    { ...versionOf(A, SET.empty, EXPIRY_MS), content: { contentType: '', meta: [], bytes: Buffer.alloc(length) } },
  ]
  expect(withExpiryMarkers(VALUE_FORMATS, withBytes(100), 'lww', EXPIRY_MS).some(isExpiryMarker)).toBe(false)
  expect(withExpiryMarkers(VALUE_FORMATS, withBytes(16), 'lww', AFTER_MS).some(isExpiryMarker)).toBe(false)
})

test('a state that release 0.2.0 stored counts as a removal at its timestamp', () => {
  const content = { ...contentOf(SET.encode(SET.empty), 0), meta: [['S', '']] as const }
  expect(removedAtMsOf({ ...versionOf(A, SET.empty, null), timestamp: 7 * 1024, content })).toBe(7)
})
