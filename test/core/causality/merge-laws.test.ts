// Merging key states is a union of causally closed sets, so order and repetition do not matter in either conflict mode.

import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  areDuplicateAttempts,
  isObsoleteAttempt,
  tokenTombstonesOf,
  withoutDuplicateAttempts,
} from '../../../src/core/at-most-once/attempts.ts'
import { contextTimestampOf, lastingTokenOf, provisionalTokenOf } from '../../../src/core/at-most-once/tokens.ts'
import { formatDot, sameDot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import {
  contextOf,
  EMPTY_RECORD,
  type KeyRecord,
  type Merged,
  mergeAny,
  mergeIntoRecord,
  mergeOverwrite,
  keyStateOf,
} from '../../../src/core/causality/record.ts'
import { decodeRecord, encodeRecord } from '../../../src/core/causality/record-encoding.ts'
import { strip, unstrip } from '../../../src/core/causality/record-pruning.ts'
import {
  type Conflict,
  decodeKeyState,
  encodeKeyState,
  EMPTY_KEY_STATE,
  mergeKeyStates,
  type KeyState,
  writeKeyState,
} from '../../../src/core/causality/key-state.ts'
import { compareByTimestamp, originOf } from '../../../src/core/causality/version.ts'
import { anyDots, histories, ACTORS, keyStatesOfHistory, type Written } from './arbitraries.ts'
import { runDetailsOf } from '../../run-details.ts'
import { keyedToken } from '../at-most-once/keyed-token.ts'

const reported = (keyState: KeyState): unknown => ({
  versions: keyState.versions.map((v) => `${formatDot(v.dot)}@${v.timestamp}`),
  seen: keyState.seen.toString(),
  tokenTombstones: keyState.tokenTombstones,
})

const plain = ({ record, ...merged }: Merged): unknown => ({
  ...merged,
  record: record && {
    ...record,
    past: record.past.toString(),
    span: record.span && [record.span.actors, record.span.tops],
  },
})

function expectLaws([a, b, c]: readonly [KeyState, KeyState, KeyState], conflict: Conflict): void {
  const merge = (x: KeyState, y: KeyState): KeyState => mergeKeyStates(x, y, conflict)
  expect(reported(merge(a, b))).toEqual(reported(merge(b, a)))
  expect(reported(merge(merge(a, b), c))).toEqual(reported(merge(a, merge(b, c))))
  expect(reported(merge(a, a))).toEqual(reported(a))
  expect(reported(merge(merge(a, b), b))).toEqual(reported(merge(a, b)))
  expect(reported(merge(a, EMPTY_KEY_STATE))).toEqual(reported(a))
}

describe.each(['siblings', 'lww'] as const)('merging %s', (conflict) => {
  test('is commutative, associative and idempotent', async () => {
    await fc.assert(
      fc.property(keyStatesOfHistory(conflict), (keyStates) => expectLaws(keyStates, conflict)),
      { numRuns: 3000 },
    )
  })

  test('into a record equals merging key states, and preserves the record invariants', async () => {
    await fc.assert(
      fc.property(keyStatesOfHistory(conflict), fc.array(fc.nat(2), { maxLength: 6 }), (keyStates, order) => {
        let record: KeyRecord | undefined
        const clock = DotSet.empty()
        let whole = EMPTY_KEY_STATE
        for (const i of order) {
          const keyState = keyStates[i]!
          const before = JSON.stringify([reported(keyState), clock.toString()])
          const merged = mergeIntoRecord(record, clock, keyState, conflict)
          expect(JSON.stringify([reported(keyState), clock.toString()])).toBe(before)
          whole = mergeKeyStates(whole, keyState, conflict)
          for (const dot of merged.received) expect(clock.add(dot)).toBe(true)
          for (const { dot } of keyState.versions) {
            const isHeld = merged.record?.versions.some((v) => sameDot(v.dot, dot)) ?? false
            expect(merged.refused.some((refused) => sameDot(refused, dot))).toBe(!isHeld)
            expect(clock.has(dot)).toBe(true)
          }
          if (!merged.changed) expect(merged.received).toEqual([])
          record = merged.record ?? undefined
          if (!record) continue
          expect(record.past.intersect(clock).isEmpty).toBe(true)
          expect(reported(keyStateOf(record, clock))).toEqual(reported(whole))
          const again = mergeIntoRecord(record, clock, keyState, conflict)
          expect([again.changed, again.stored]).toEqual([false, false])
        }
      }),
      { numRuns: 1500 },
    )
  })

  test('gives the same result on the overwrite fast path as on the general path', async () => {
    let taken = 0
    await fc.assert(
      fc.property(
        keyStatesOfHistory(conflict),
        fc.array(fc.tuple(fc.nat(2), fc.nat(3), fc.boolean(), fc.nat(2)), { maxLength: 8 }),
        anyDots,
        (keyStates, steps, others) => {
          let record: KeyRecord | undefined
          // Other keys of the partition have dots of the same actors.
          const clock = DotSet.of(...others.map((dot) => ({ ...dot, counter: dot.counter + 3 })))
          let counter = 100
          for (const [from, kind, isKnown, tokenKind] of steps) {
            let keyState = keyStates[from]!
            if (kind > 0) {
              const context = kind === 1 || !record ? keyState.seen : keyStateOf(record, clock).seen
              const timestamp =
                Math.max(0, ...[...keyState.versions, ...(record?.versions ?? [])].map((v) => v.timestamp)) + 1
              const dot = { actor: ACTORS[from]!, counter: ++counter }
              const fenced = { kind: 'fenced', id: '4444444444444444' } as const
              const token = [null, provisionalTokenOf(fenced, false), lastingTokenOf(fenced, 0, false)][tokenKind]!
              keyState = writeKeyState({ dot, timestamp, expiresAtMs: null, token, content: null }, context, [])
            }
            // A context may name dots that this replica lacks, or that it already has.
            if (isKnown) clock.addAll(keyState.seen.subtract(DotSet.of(...keyState.versions.map((v) => v.dot))))
            const short = mergeOverwrite(record ?? EMPTY_RECORD, clock, keyState, conflict)
            const merged = mergeAny(record, clock, keyState, conflict, undefined)
            if (short) {
              taken++
              expect(plain(short)).toEqual(plain(merged))
            }
            for (const dot of merged.received) clock.add(dot)
            record = merged.record ?? undefined
          }
        },
      ),
      { numRuns: 1500 },
    )
    expect(taken).toBeGreaterThan(500)
  })

  test('unstrip preserves the context without a clock, and strip preserves the versions', async () => {
    await fc.assert(
      fc.property(keyStatesOfHistory(conflict), ([keyState]) => {
        const clock = DotSet.empty()
        const { record, received } = mergeIntoRecord(undefined, clock, keyState, conflict)
        for (const dot of received) clock.add(dot)
        if (!record) return
        const context = contextOf(record, clock)
        expect(contextOf(unstrip(record, clock), DotSet.empty()).equals(context)).toBe(true)
        if (!context.isSubsetOf(clock)) expect(strip(record, clock, clock, 0)?.span).toEqual(record.span)
        const all = clock.union(context)
        const stripped = strip(record, all, all, 0)
        expect(stripped?.span ?? null).toBeNull()
        expect(stripped?.versions ?? []).toEqual(record.versions)
      }),
      { numRuns: 1000 },
    )
  })
})

test('siblings: duplicate attempts appear as one version with the earliest expiry, and none is obsolete', async () => {
  await fc.assert(
    fc.property(keyStatesOfHistory('siblings'), (keyStates) => {
      for (const keyState of keyStates) {
        const shown = withoutDuplicateAttempts(keyState.versions)
        for (const a of shown) for (const b of shown) expect(a !== b && areDuplicateAttempts(a, b)).toBe(false)
        for (const one of shown) {
          // An attempt may be within the window of two different writes. It then belongs to the first.
          const attempts = keyState.versions.filter((other) =>
            other.token ? shown.find((write) => areDuplicateAttempts(write, other)) === one : other === one,
          )
          const deadlines = attempts.flatMap(({ expiresAtMs }) => expiresAtMs ?? [])
          expect(one.expiresAtMs).toBe(deadlines.length === 0 ? null : Math.min(...deadlines))
        }
        for (const version of keyState.versions) {
          expect(keyState.seen.has(version.dot)).toBe(true)
          expect(isObsoleteAttempt(version, keyState.tokenTombstones)).toBe(false)
        }
      }
    }),
  )
})

test('siblings: every removed version leads to a survivor, through writes that saw it or replaced a duplicate of it', async () => {
  await fc.assert(
    fc.property(histories('siblings'), ({ keyStates, writes }) => {
      const all = keyStates.reduce((union, keyState) => mergeKeyStates(union, keyState, 'siblings'))
      const heard = writes.filter(({ version }) => all.seen.has(version.dot))
      const followersOf = ({ version }: Written): Written[] => {
        const { token } = version
        return heard.filter(({ version: other, context }) => {
          if (context.has(version.dot)) return true
          const wasSeen = heard.some((one) => one.context.has(other.dot))
          return (
            wasSeen && areDuplicateAttempts(version, other) && (token ? contextTimestampOf(token) : 0) < other.timestamp
          )
        })
      }
      const survivors = new Set<Written>(
        heard.filter(({ version }) => all.versions.some((v) => sameDot(v.dot, version.dot))),
      )
      const reached = new Set<Written>()
      const reaches = (one: Written): boolean => {
        if (survivors.has(one)) return true
        if (reached.has(one)) return false
        reached.add(one)
        return followersOf(one).some(reaches)
      }
      for (const one of heard) {
        reached.clear()
        expect(reaches(one)).toBe(true)
      }
    }),
    { numRuns: 3000 },
  )
})

test('siblings: if two retried writes each replace the first attempt of the other, one of them survives', () => {
  const attempt = (id: string, timestamp: number, contextTimestamp = 0) => ({
    dot: { actor: ACTORS[0], counter: timestamp },
    timestamp,
    expiresAtMs: null,
    token: keyedToken(id, contextTimestamp),
    content: null,
  })
  const [firstX, firstY] = [attempt('x', 1), attempt('y', 2)]
  const [secondX, secondY] = [attempt('x', 3, firstY.timestamp), attempt('y', 4, firstX.timestamp)]
  const oneSide = writeKeyState(secondX, DotSet.of(firstY.dot), tokenTombstonesOf([firstY], true))
  const otherSide = writeKeyState(secondY, DotSet.of(firstX.dot), tokenTombstonesOf([firstX], true))
  expect(mergeKeyStates(oneSide, otherSide, 'siblings').versions).toEqual([secondX])
})

test('lww: touches never change which write wins, and survive encoding', async () => {
  let touches = 0
  await fc.assert(
    fc.property(histories('lww'), ({ keyStates, writes }) => {
      const all = keyStates.reduce((union, keyState) => mergeKeyStates(union, keyState, 'lww'))
      const latest = writes
        .map(({ version }) => version)
        .toSorted(compareByTimestamp)
        .slice(-1)
      expect(all.versions.map((v) => [originOf(v), v.content])).toEqual(latest.map((v) => [v.dot, v.content]))
      expect(decodeKeyState(encodeKeyState(all)).versions).toEqual(all.versions)
      const stripped = { ...EMPTY_RECORD, versions: all.versions }
      expect(decodeRecord(encodeRecord(stripped)).versions).toEqual(all.versions)
      if (all.versions[0]?.touch) touches++
    }),
    { numRuns: 2000 },
  )
  expect(touches).toBeGreaterThan(20)
})

test('lww: if timestamps do not exceed their context, a version can beat its own successor (T15)', async () => {
  const supersedes = async (later: number): Promise<boolean> => {
    const result = await runDetailsOf(
      fc.property(keyStatesOfHistory('lww', later), ([a, b]) => {
        // No survivor may be a version that one side had seen and dropped.
        const both = mergeKeyStates(a, b, 'lww')
        for (const { dot } of both.versions) {
          const [heldByA, heldByB] = [a, b].map((keyState) => keyState.versions.some((v) => sameDot(v.dot, dot)))
          expect((a.seen.has(dot) && !heldByA) || (b.seen.has(dot) && !heldByB)).toBe(false)
        }
      }),
      { numRuns: 3000, seed: 15 },
    )
    return !result.failed
  }
  expect(await supersedes(1)).toBe(true)
  expect(await supersedes(-2048)).toBe(false)
})
