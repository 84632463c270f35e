// The limits on which a replica refuses a client's write.

import { describe, expect, test } from 'vitest'
import { tokenTombstonesOf } from '../../../src/core/at-most-once/attempts.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { Dot } from '../../../src/core/causality/dot.ts'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import { type KeyRecord, mergeIntoRecord } from '../../../src/core/causality/record.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import { type KeyState, writeKeyState } from '../../../src/core/causality/key-state.ts'
import type { RefusalReason } from '../../../src/support/protocol/messages.ts'
import { reasonToRefuse } from '../../../src/dynamo/replica/write-limits.ts'
import { A, B, NOW_MS, version } from './memory-primary.ts'
import { keyedToken } from '../../core/at-most-once/keyed-token.ts'

const LIMITS = { siblingsMax: 10, siblingBytesMax: 1 << 20, clockBoundMs: 500 }
const TIME = { wallMs: NOW_MS, time: hybridFromMs(NOW_MS) }
const TOKEN = keyedToken('7777777777777777')

function at(ms: number, of: Version): Version {
  return { ...of, timestamp: hybridFromMs(ms) }
}

function reasonFor(keyState: KeyState): RefusalReason | null {
  const merged = mergeIntoRecord(undefined, DotSet.empty(), keyState, 'siblings')
  return reasonToRefuse(LIMITS, false, { before: undefined, merged, keyState }, TIME)
}

/** The number of these versions, each written without a context, that are accepted before the first refusal. */
function space(versions: readonly Version[]): number {
  let record: KeyRecord | undefined
  for (const [count, each] of versions.entries()) {
    const keyState = writeKeyState(each, DotSet.empty(), [])
    const merged = mergeIntoRecord(record, DotSet.empty(), keyState, 'siblings')
    if (reasonToRefuse(LIMITS, false, { before: record, merged, keyState }, TIME) !== null) return count
    record = merged.record ?? undefined
  }
  return versions.length
}

describe('a timestamp beyond the clock bound', () => {
  const own = version({ actor: A, counter: 1 }, 'v')
  const other = at(NOW_MS + 501, version({ actor: B, counter: 1 }, 'w', TOKEN))

  test('is refused on the version', () => {
    expect(reasonFor(writeKeyState(at(NOW_MS + 500, own), DotSet.empty(), []))).toBeNull()
    expect(reasonFor(writeKeyState(at(NOW_MS + 501, own), DotSet.empty(), []))).toBe('clock-ahead')
  })
  test('is refused on a token tombstone, which would never be forgotten', () => {
    const seen = DotSet.of(other.dot)
    expect(reasonFor(writeKeyState(at(NOW_MS, own), seen, tokenTombstonesOf([other], true)))).toBe('clock-ahead')
    expect(reasonFor(writeKeyState(at(NOW_MS, own), seen, tokenTombstonesOf([at(NOW_MS, other)], true)))).toBeNull()
  })
})

describe('a key accepts at most', () => {
  const dots = Array.from({ length: 100 }, (_, i) => ({ actor: A, counter: i + 1 }))

  test('siblingsMax live siblings', () => expect(space(dots.map((dot) => version(dot, 'v')))).toBe(10))
  test('four times as many tombstones', () =>
    expect(space(dots.map((dot) => ({ ...version(dot, 'v'), content: null })))).toBe(40))
  test('four times as many duplicate attempts of one write', () =>
    expect(space(dots.map((dot) => version(dot, 'v', TOKEN)))).toBe(41))
})

// Otherwise the siblings could be enlarged one at a time, until the record no longer fits in a frame.
test('the size limit on siblings also applies to a write that replaces one of them', () => {
  const large = 'x'.repeat(LIMITS.siblingBytesMax / 2 + 1)
  const dotOf = (counter: number): Dot => ({ actor: A, counter })
  let record: KeyRecord | undefined
  const put = (counter: number, text: string, seen: DotSet = DotSet.empty()): RefusalReason | null => {
    const keyState = writeKeyState(version(dotOf(counter), text), seen, [])
    const merged = mergeIntoRecord(record, DotSet.empty(), keyState, 'siblings')
    const reason = reasonToRefuse(LIMITS, false, { before: record, merged, keyState }, TIME)
    if (reason === null) record = merged.record ?? undefined
    return reason
  }
  expect([put(1, 'a'), put(2, 'b'), put(3, large, DotSet.of(dotOf(1)))]).toEqual([null, null, null])
  expect(put(4, large, DotSet.of(dotOf(2)))).toBe('too-many-siblings')
  expect(put(5, large, DotSet.of(dotOf(2), dotOf(3)))).toBeNull()
})
