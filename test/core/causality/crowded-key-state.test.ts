// Guards against quadratic work on key states with very many actors, siblings, or token tombstones with actors outside
// the table.

import { expect, it } from 'vitest'
import { ByteWriter } from '../../../src/core/bytes.ts'
import { liveOf } from '../../../src/core/at-most-once/attempts.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import { decodeKeyState, mergeKeyStates, type KeyState } from '../../../src/core/causality/key-state.ts'

/** A linear search of the actors for each token would run into the test's timeout. */
const ACTORS = 150_000
const TOKENS = 150_000
const SIBLINGS = 4000

it('a large key state is decoded in near-linear time', () => {
  const writer = new ByteWriter()
  writer.varint(ACTORS)
  for (let i = 1; i <= ACTORS; i++) {
    writer.hex(i.toString(16).padStart(16, '0'), 8)
    for (const number of [1, 0, 0]) writer.varint(number)
  }
  writer.varint(TOKENS)
  for (let i = 0; i < TOKENS; i++) {
    writer.hex(i.toString(16).padStart(16, '0'), 8)
    writer.hex('aaaaaaaa', 4)
    writer.varint(0)
    writer.hex('7777777777777777', 8)
    for (const number of [1, 0]) writer.varint(number)
  }
  writer.varint(0)
  expect(decodeKeyState(writer.finish()).tokenTombstones.length).toBe(TOKENS)
})

it('merging and filtering a large key state reads each version a bounded number of times', () => {
  let reads = 0
  const get = (version: Version, field: keyof Version): unknown => {
    reads++
    return version[field]
  }
  const counted = siblings().map((version) => new Proxy(version, { get }))
  const odd = keyStateOf(counted.filter((_, i) => i % 2 === 1))
  const even = keyStateOf(counted.filter((_, i) => i % 2 === 0))
  const { versions } = mergeKeyStates(odd, even, 'siblings')
  expect(versions.length).toBe(SIBLINGS)
  expect(mergeKeyStates(odd, keyStateOf(versions), 'siblings').versions.length).toBe(SIBLINGS)
  expect(liveOf(versions, 0).length).toBe(SIBLINGS)
  // A linear search for each version would read it thousands of times.
  expect(reads / SIBLINGS).toBeLessThan(200)
})

function siblings(): Version[] {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.of(1) }
  return Array.from({ length: SIBLINGS }, (_, i) => ({
    dot: { actor: 'aaaaaaaaaaaaaaaa', counter: i + 1 },
    timestamp: i,
    expiresAtMs: null,
    token: {
      id: i.toString(16).padStart(16, '0'),
      kind: 'fenced' as const,
      isProvisional: true as const,
      replaces: false,
    },
    content,
  }))
}

function keyStateOf(versions: readonly Version[]): KeyState {
  return { versions, seen: DotSet.of(...versions.map(({ dot }) => dot)), tokenTombstones: [] }
}
