// What peers send inside of frames and what lies inside of records: views and sets of dots. Read as a replica reads them, and merged.

import { MalformedBytes } from '../../../src/core/bytes.ts'
import { decodeDotSet, encodeDotSet } from '../../../src/core/causality/dot-set-bytes.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { decodeRecord, encodeRecord, mergeIntoRecord, keyStateOf } from '../../../src/core/causality/record.ts'
import { decodeKeyState, encodeKeyState, mergeKeyStates, type KeyState } from '../../../src/core/causality/key-state.ts'
import { type Harness, harness, assertProperty } from '../harness.ts'
import { InputBuilder } from '../input-builder.ts'
import fc from 'fast-check'
import { dotsGrammar, shapeOfDots, shapeOfKeyState, keyStateGrammar } from './core-drafts.ts'

export const isMalformed = (error: unknown): boolean => error instanceof MalformedBytes

/** Drafts as honest bytes: valid samples. */
export function honest(grammar: fc.Arbitrary<(builder: InputBuilder) => void>, count: number): Buffer[] {
  return fc.sample(grammar, { numRuns: count, seed: 7 }).map((draft) => InputBuilder.render(draft, []).bytes)
}

/** Sets that are equal have one form: otherwise one could be told in several ways, each of which comes back as itself. */
export function checkNormal(set: DotSet): void {
  let last = ''
  for (const actor of set.actors()) {
    assertProperty(actor > last, 'lives are out of order')
    last = actor
    const bounds = set.of(actor)
    assertProperty(bounds.length > 0, 'a life has no dots')
    // Not adjacent either: a gap of one dot at least.
    let end = -1
    for (let i = 0; i < bounds.length; i += 2) {
      assertProperty((bounds[i] as number) > end + 1, 'intervals are adjacent or out of order')
      end = bounds[i + 1] as number
      assertProperty(end >= (bounds[i] as number) && Number.isSafeInteger(end), 'an interval ends before it begins')
    }
  }
}

/** What becomes of a view at a replica that knows nothing of the key, and at one that has it already. */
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
  samples: () => honest(keyStateGrammar, 40),
  isDeclared: isMalformed,
  read: (bytes) => {
    const keyState = decodeKeyState(bytes)
    merged(keyState)
    return keyState
  },
  check: (keyState) => {
    checkNormal(keyState.seen)
    const again = encodeKeyState(keyState)
    assertProperty(encodeKeyState(decodeKeyState(again)).equals(again), 'a view that was encoded decodes to another')
    const twice = encodeKeyState(mergeKeyStates(keyState, keyState, 'siblings'))
    assertProperty(encodeKeyState(decodeKeyState(twice)).equals(twice), 'a merged view decodes to another')
  },
  kindOf: shapeOfKeyState,
})

export const dotsHarness: Harness = harness<DotSet>({
  name: 'dots',
  weight: 1,
  grammar: dotsGrammar,
  samples: () => honest(dotsGrammar, 20),
  isDeclared: isMalformed,
  read: (bytes) => decodeDotSet(bytes),
  check: (set, bytes) => {
    checkNormal(set)
    assertProperty(encodeDotSet(set).equals(bytes), 'a set of dots has two spellings')
  },
  kindOf: shapeOfDots,
})
