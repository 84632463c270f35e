// Guards against quadratic work on the largest key states that fit in one frame: thousands of actors, siblings, or
// token tombstones with actors outside the table. Times are the thread's CPU time, as the minimum of several runs.

import { expect, it } from 'vitest'
import { ByteWriter } from '../../../src/core/bytes.ts'
import { liveOf } from '../../../src/core/causality/attempts.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import type { Version } from '../../../src/core/causality/version.ts'
import { decodeKeyState, mergeKeyStates, type KeyState } from '../../../src/core/causality/key-state.ts'

const ACTORS = 6000
const TOKENS = 4000
const SIBLINGS = 10_000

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
  const bytes = writer.finish()
  const ms = leastCpuMs(() => expect(decodeKeyState(bytes).tokenTombstones.length).toBe(TOKENS))
  // Typically 3 ms.
  expect(ms).toBeLessThan(40)
})

it('a large key state is merged and filtered in near-linear time', () => {
  const [odd, even] = [1, 0].map((rest) => keyStateOf(siblings().filter((_, i) => i % 2 === rest))) as [
    KeyState,
    KeyState,
  ]
  const ms = leastCpuMs(() => {
    const { versions } = mergeKeyStates(odd, even, 'siblings')
    expect(versions.length).toBe(SIBLINGS)
    expect(mergeKeyStates(odd, keyStateOf(versions), 'siblings').versions.length).toBe(SIBLINGS)
    expect(liveOf(versions, 0).length).toBe(SIBLINGS)
  })
  // Typically 9 ms. With a linear search per version it would take about 1000 ms.
  expect(ms).toBeLessThan(100)
})

function siblings(): Version[] {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.of(1) }
  return Array.from({ length: SIBLINGS }, (_, i) => ({
    dot: { actor: 'aaaaaaaaaaaaaaaa', counter: i + 1 },
    timestamp: i,
    expiresAtMs: null,
    token: { id: i.toString(16).padStart(16, '0'), fingerprint: 'ffffffff', contextTimestamp: 0, replaces: false },
    content,
  }))
}

function keyStateOf(versions: readonly Version[]): KeyState {
  return { versions, seen: DotSet.of(...versions.map(({ dot }) => dot)), tokenTombstones: [] }
}

function leastCpuMs(run: () => void): number {
  let minMs = Infinity
  for (let again = 0; again < 15; again++) {
    const before = process.threadCpuUsage()
    run()
    const { user, system } = process.threadCpuUsage(before)
    minMs = Math.min(minMs, (user + system) / 1000)
  }
  return minMs
}
