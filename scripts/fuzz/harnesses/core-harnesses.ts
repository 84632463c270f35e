// Harnesses for key states and dot sets, which appear inside peer frames and stored records. Key states are decoded and
// then merged, as a replica would do.

import { decodeDotSet, encodeDotSet } from '../../../src/core/causality/dot-set-bytes.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { mergeIntoRecord, keyStateOf } from '../../../src/core/causality/record.ts'
import { decodeRecord, encodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { decodeKeyState, encodeKeyState, mergeKeyStates, type KeyState } from '../../../src/core/causality/key-state.ts'
import { type Harness, harness, assertProperty } from '../harness.ts'
import { dotsGrammar, shapeOfDots, shapeOfKeyState, keyStateGrammar } from './core-drafts.ts'

/**
 * Checks that a set is in canonical form. A round trip alone would miss two encodings of one set that each decode to
 * themselves.
 */
export function checkNormal(set: DotSet): void {
  let last = ''
  for (const actor of set.actors()) {
    assertProperty(actor > last, 'actors are out of order')
    last = actor
    const bounds = set.of(actor)
    assertProperty(bounds.length > 0, 'an actor has no dots')
    // Intervals must be separated by at least one missing dot.
    let end = -1
    for (let i = 0; i < bounds.length; i += 2) {
      assertProperty((bounds[i] as number) > end + 1, 'intervals are adjacent or out of order')
      end = bounds[i + 1] as number
      assertProperty(end >= (bounds[i] as number) && Number.isSafeInteger(end), 'an interval ends before it begins')
    }
  }
}

/** Merges a key state into a replica that does not have the key, and then again into the resulting record. */
export function merged(keyState: KeyState): void {
  const clock = DotSet.empty()
  const first = mergeIntoRecord(undefined, clock, keyState, 'siblings')
  for (const dot of first.received) clock.add(dot)
  if (first.record === null) return
  const stored = decodeRecord(encodeRecord(first.record))
  encodeKeyState(keyStateOf(stored, clock))
  mergeIntoRecord(stored, clock, keyState, 'lww')
}

export const keyStateHarness: Harness = harness<KeyState>({
  name: 'view',
  weight: 3,
  grammar: keyStateGrammar,
  read: (bytes) => {
    const keyState = decodeKeyState(bytes)
    merged(keyState)
    return keyState
  },
  check: (keyState) => {
    checkNormal(keyState.seen)
    const again = encodeKeyState(keyState)
    assertProperty(encodeKeyState(decodeKeyState(again)).equals(again), 'a key state changes in a round trip')
    const twice = encodeKeyState(mergeKeyStates(keyState, keyState, 'siblings'))
    assertProperty(encodeKeyState(decodeKeyState(twice)).equals(twice), 'a merged key state changes in a round trip')
  },
  kindOf: shapeOfKeyState,
})

export const dotsHarness: Harness = harness<DotSet>({
  name: 'dots',
  grammar: dotsGrammar,
  read: (bytes) => decodeDotSet(bytes),
  check: (set, bytes) => {
    checkNormal(set)
    assertProperty(encodeDotSet(set).equals(bytes), 'a dot set has two encodings')
  },
  kindOf: shapeOfDots,
})
