// fast-check generators for dots, dot sets, versions, and key states that a real history could produce.

import * as fc from 'fast-check'
import { tokenTombstonesOf, uniteTokenTombstones } from '../../../src/core/at-most-once/attempts.ts'
import {
  type AttemptToken,
  IDEMPOTENCY_WINDOW_MS,
  lastingTokenOf,
  provisionalTokenOf,
  type TokenTombstone,
  tokenTombstoneOf,
} from '../../../src/core/at-most-once/tokens.ts'
import { compareDots, type Dot, formatDot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import { Span } from '../../../src/core/causality/span.ts'
import { touched } from '../../../src/core/causality/touch.ts'
import type { Content, Version } from '../../../src/core/causality/version.ts'
import {
  type Conflict,
  EMPTY_KEY_STATE,
  mergeKeyStates,
  type KeyState,
  writeKeyState,
} from '../../../src/core/causality/key-state.ts'

/** Builds a span from a plain object; a counter of 0 omits the actor. */
export function spanFrom(tops: Readonly<Record<string, number>>): Span {
  return Span.of(Object.entries(tops).map(([actor, counter]) => ({ actor, counter })))
}

export const ACTORS = ['0000000000000001', 'a0b1c2d3e4f50617', 'ffffffffffffffff'] as const

export const anyDot: fc.Arbitrary<Dot> = fc.record({
  actor: fc.constantFrom(...ACTORS),
  counter: fc.integer({ min: 1, max: 24 }),
})

export const anyDots: fc.Arbitrary<Dot[]> = fc.array(anyDot, { maxLength: 30 })

export const anyDotSet: fc.Arbitrary<DotSet> = anyDots.map((dots) => DotSet.of(...dots))

const anyId = fc.constantFrom('1111111111111111', '2222222222222222', '3333333333333333')
const anyKeyed = fc.record({
  kind: fc.constant('keyed'),
  id: anyId,
  fingerprint: fc.constantFrom('aaaaaaaa', 'bbbbbbbb'),
})
const anyUnkeyed = fc.record({ kind: fc.constantFrom('fenced', 'brief'), id: anyId })
/** A real timestamp is never 1, which the encoding reserves. */
const anyContextTimestamp = fc.nat().filter((timestamp) => timestamp !== 1)

const anyToken: fc.Arbitrary<AttemptToken> = fc.oneof(
  fc.tuple(anyKeyed, anyContextTimestamp, fc.boolean()).map((fields) => lastingTokenOf(...fields)),
  fc.tuple(anyUnkeyed, anyContextTimestamp, fc.boolean()).map((fields) => lastingTokenOf(...fields)),
  fc.tuple(anyUnkeyed, fc.boolean()).map((fields) => provisionalTokenOf(...fields)),
)

const anyContent: fc.Arbitrary<Content> = fc.record({
  contentType: fc.oneof(fc.constantFrom('application/json', 'text/plain'), fc.string()),
  meta: fc.array(fc.tuple(fc.string(), fc.string({ unit: 'grapheme' })), { maxLength: 3 }),
  bytes: fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes)),
})

const anyTime = fc.oneof(fc.nat(), fc.maxSafeNat())

function anyVersion(dot: fc.Arbitrary<Dot> = anyDot): fc.Arbitrary<Version> {
  return fc.record({
    dot,
    timestamp: anyTime,
    expiresAtMs: fc.option(anyTime),
    token: fc.option(anyToken),
    content: fc.option(anyContent),
  })
}

export const anyVersions: fc.Arbitrary<Version[]> = fc
  .uniqueArray(anyVersion(), { maxLength: 4, selector: (version) => formatDot(version.dot) })
  .map((versions) => versions.sort((a, b) => compareDots(a.dot, b.dot)))

export const anyTokenTombstones: fc.Arbitrary<TokenTombstone[]> = fc
  .uniqueArray(
    fc
      .tuple(
        fc.oneof(anyKeyed, anyUnkeyed, fc.record({ kind: fc.constant('cancellation'), id: anyId })),
        anyDot,
        anyTime,
        fc.boolean(),
        fc.boolean(),
      )
      .map((fields) => tokenTombstoneOf(...fields)),
    { maxLength: 3, selector: ({ id, dot }) => `${id} ${formatDot(dot)}` },
  )
  .map((tokenTombstones) =>
    tokenTombstones.sort((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : compareDots(a.dot, b.dot))),
  )

/** For codec tests: well-formed, but not necessarily reachable by any history. */
export const anyKeyState: fc.Arbitrary<KeyState> = fc
  .record({ versions: anyVersions, more: anyDotSet, tokenTombstones: anyTokenTombstones })
  .map(({ versions, more, tokenTombstones }) => ({
    versions,
    seen: more.union(DotSet.of(...versions.map((v) => v.dot))),
    tokenTombstones,
  }))

interface Move {
  readonly from: number
  readonly to: number
  readonly kind: 'write' | 'merge' | 'touch'
  readonly blind: boolean
  readonly token: AttemptToken | null
  /** The write's context carries no token tombstones, as if they had not fit. */
  readonly isTerse: boolean
  /** The writer's wall time in milliseconds. */
  readonly late: number
}

/** A write and its context. */
export interface Written {
  readonly version: Version
  readonly context: DotSet
}

/**
 * The key states of three clients after a random history of writes, merges and, in `lww`, touches. `later` is added to the greatest
 * timestamp in a write's context; the correct value is 1.
 */
export function keyStatesOfHistory(conflict: Conflict, later = 1): fc.Arbitrary<[KeyState, KeyState, KeyState]> {
  return histories(conflict, later).map(({ keyStates }) => keyStates)
}

/** Like `keyStatesOfHistory`, but also returns all writes. */
export function histories(
  conflict: Conflict,
  later = 1,
): fc.Arbitrary<{ readonly keyStates: [KeyState, KeyState, KeyState]; readonly writes: readonly Written[] }> {
  const move: fc.Arbitrary<Move> = fc.record({
    from: fc.nat(2),
    to: fc.nat(2),
    kind: fc.constantFrom<Move['kind']>('write', 'merge', ...(conflict === 'lww' ? (['touch'] as const) : [])),
    blind: fc.boolean(),
    token: fc.option(anyToken, { freq: 2 }),
    isTerse: fc.boolean(),
    // The spacing lets a token be reused after its window, and makes chains in which only adjacent attempts match.
    late: fc.nat(5).map((i) => (conflict === 'lww' ? i : i * 0.6 * IDEMPOTENCY_WINDOW_MS)),
  })
  return fc.array(move, { maxLength: 14 }).map((moves) => {
    const keyStates: [KeyState, KeyState, KeyState] = [EMPTY_KEY_STATE, EMPTY_KEY_STATE, EMPTY_KEY_STATE]
    const writes: Written[] = []
    let counter = 0
    for (const { from, to, kind, blind, token, isTerse, late } of moves) {
      const source = keyStates[from]!
      if (kind === 'merge') {
        keyStates[to] = mergeKeyStates(keyStates[to]!, source, conflict)
        continue
      }
      counter++
      if (kind === 'touch') {
        const [held] = source.versions
        if (!held) continue
        const touch = touched(held, { actor: ACTORS[from]!, counter }, hybridFromMs(late), blind ? null : counter)
        keyStates[to] = mergeKeyStates(
          keyStates[to]!,
          writeKeyState(touch, source.seen, source.tokenTombstones),
          conflict,
        )
        continue
      }
      const seen = blind ? EMPTY_KEY_STATE : source
      const greatest = Math.max(0, ...seen.versions.map((v) => v.timestamp))
      // Clocks may be slow or fast, so a write without a context can have any timestamp but the reserved 1.
      const timestamp = Math.max(2, hybridFromMs(late), greatest + later)
      const content = { contentType: 'text/plain', meta: [], bytes: Buffer.of(counter) }
      // Only a write's first attempt is provisional.
      const isFirst = writes.every(({ version }) => version.token?.id !== token?.id)
      const reported =
        token && (token.isProvisional && isFirst ? token : lastingTokenOf(token, greatest, token.replaces))
      const written: Version = {
        dot: { actor: ACTORS[from]!, counter },
        timestamp,
        expiresAtMs: reported && 1000 - counter,
        token: reported,
        content,
      }
      const tokenTombstones = isTerse
        ? []
        : uniteTokenTombstones(seen.tokenTombstones, tokenTombstonesOf(seen.versions, true))
      writes.push({ version: written, context: seen.seen })
      keyStates[to] = mergeKeyStates(keyStates[to]!, writeKeyState(written, seen.seen, tokenTombstones), conflict)
    }
    return { keyStates, writes }
  })
}
