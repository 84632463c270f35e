// Scenarios T7, T8, T16, T18, T20 and T21: a tombstone is purged only when that is provably safe, and superseded
// versions stay superseded. Tests that start with "without the rule" show what goes wrong otherwise.

import { describe, expect, test } from 'vitest'
import {
  TOKEN_TOMBSTONES_MAX,
  tokenTombstonesOf,
  withoutDuplicateAttempts,
} from '../../../../src/core/at-most-once/attempts.ts'
import { IDEMPOTENCY_WINDOW_MS } from '../../../../src/core/at-most-once/tokens.ts'
import { DotSet } from '../../../../src/core/causality/dot-set.ts'
import { hybridFromMs } from '../../../../src/core/causality/hybrid-clock.ts'
import { mergeIntoRecord } from '../../../../src/core/causality/record.ts'
import { strip } from '../../../../src/core/causality/record-pruning.ts'
import type { Version } from '../../../../src/core/causality/version.ts'
import { mergeKeyStates, writeKeyState } from '../../../../src/core/causality/key-state.ts'
import {
  type ModelReplica,
  primariesNamed,
  put,
  putOver,
  readFrom,
  type Report,
  RULES,
  type Rules,
  texts,
  version,
} from '../../../core/causality/model-replica.ts'
import * as naive from '../../../core/causality/variants.ts'
import { keyedToken } from '../../../core/at-most-once/keyed-token.ts'

const A = 'aaaaaaaaaaaaaaaa'
const B = 'bbbbbbbbbbbbbbbb'
const d0 = version(A, 1, 'd0')
const tombstone = put(version(B, 1, null), DotSet.of(d0.dot))

function three(rules: Rules): [ModelReplica, ModelReplica, ModelReplica] {
  const [r0, r1, r2] = primariesNamed(['r0', 'r1', 'r2'], rules)
  return [r0!, r1!, r2!]
}

const reportsOf = (primaries: readonly ModelReplica[]): Report[] => primaries.map((primary) => primary.report()!)

describe('T7 a tombstone is kept until every primary replica has received all that it superseded', () => {
  const scenario = (rules: Rules): { shown: string[]; purged: number } => {
    const primaries = three(rules)
    const [r0, r1, r2] = primaries
    r0.receive('k', put(d0))
    r1.receive('k', put(d0)) // r2 gets d0 later, as a hint
    for (const primary of primaries) primary.receive('k', tombstone)
    const purged = r2.prune('k', reportsOf(primaries)).length
    r2.receive('k', put(d0))
    return { shown: texts(r2.check('k')), purged }
  }
  test('the tombstone is still there to supersede the late hint', () =>
    expect(scenario(RULES)).toEqual({ shown: [], purged: 0 }))
  test('without the rule, d0 is resurrected', () =>
    expect(scenario(naive.purgedOnTheDot)).toEqual({ shown: ['d0'], purged: 1 }))
  test('after full syncs the tombstone is purged, and the clock rejects the late hint', () => {
    const primaries = three(RULES)
    const [r0, , r2] = primaries
    r0.receive('k', put(d0))
    for (const primary of primaries) primary.receive('k', tombstone)
    for (const primary of primaries.slice(1)) primary.takeSnapshot(r0.snapshotFor(primary))
    for (const primary of primaries) expect(primary.prune('k', reportsOf(primaries))).toHaveLength(1)
    expect(r2.records.has('k')).toBe(false)
    r2.receive('k', put(d0))
    expect(texts(r2.check('k'))).toEqual([])
  })
})

describe('T8 a tombstone is kept until the other primary replicas have it', () => {
  const scenario = (rules: Rules): string[] => {
    const primaries = three(rules)
    const [r0, r1, r2] = primaries
    for (const primary of primaries) primary.receive('k', put(d0))
    r0.receive('k', tombstone)
    r1.receive('k', tombstone)
    r1.prune('k', reportsOf(primaries))
    // What a coordinator sees before read repair.
    return texts(mergeKeyStates(r1.check('k')!, r2.check('k')!, 'siblings'))
  }
  test('a read of r1 and r2 finds no value', () => expect(scenario(RULES)).toEqual([]))
  test('without the rule, the read returns d0', () => expect(scenario(naive.purgedOnOwnClock)).toEqual(['d0']))
})

describe('T16 every attempt of an idempotent write has an ordinary dot', () => {
  const token = keyedToken('7777777777777777')
  const HASH = 'ffffffffffffffff'
  // An attempt is written, deleted and purged, and then a hint of it arrives.
  const scenario = (attempt: Version, forget: boolean): string[] => {
    const primaries = three(RULES)
    const [r0, , r2] = primaries
    for (const primary of primaries) primary.receive('k', put(attempt))
    const dead = tokenTombstonesOf([attempt], true)
    for (const primary of primaries)
      primary.receive('k', writeKeyState(version(B, 1, null), DotSet.of(attempt.dot), dead))
    for (const primary of primaries) expect(primary.prune('k', reportsOf(primaries), 1)).toHaveLength(1)
    // Dots derived from a hash have no consecutive counters to merge into intervals, so a clock would have to drop them
    // eventually.
    if (forget) for (const primary of primaries) primary.clock.remove(attempt.dot)
    r2.receive('k', put(attempt))
    expect(r0.records.size).toBe(0)
    return texts(r2.check('k'))
  }
  test('the clock covers the dot of a purged attempt permanently', () =>
    expect(scenario(version(A, 1, 'once', { token }), false)).toEqual([]))
  test('with a hash-derived dot that is eventually forgotten, a hint resurrects the deleted value', () =>
    expect(scenario(version(HASH, 1, 'once', { token }), true)).toEqual(['once']))
  test('a duplicate attempt with another dot is superseded along with the first', () => {
    const [r0, r1] = three(RULES)
    const first = version(A, 1, 'once', { token })
    const second = version(B, 1, 'once', { token })
    r0.receive('k', put(first))
    r0.receive('k', putOver(version(A, 2, 'newer'), first))
    r0.receive('k', put(second))
    expect(texts(r0.check('k'))).toEqual(['newer'])
    r1.receive('k', put(second))
    expect(texts(readFrom([r0, r1], 'k'))).toEqual(['newer'])
    expect(texts(r1.check('k'))).toEqual(['newer'])
  })
})

// A record's versions do not always account for every dot that it has seen, because a token tombstone or
// last-writer-wins can drop a version without a successor.
describe("T18 a record's context is stripped only when every primary replica's clock covers all of it", () => {
  const token = keyedToken('7777777777777777')
  const scenario = (rules: Rules): string[] => {
    const primaries = three(rules)
    const [r0, r1] = primaries
    const first = version(A, 1, 'first', { token })
    const successor = putOver(version(A, 2, 'successor'), first)
    for (const primary of primaries) primary.receive('k', put(first))
    for (const primary of primaries) primary.receive('k', successor)
    // r0 and r1 hold a sibling. A late duplicate attempt supersedes it, but reaches only r0 and r2.
    for (const primary of [r0, r1]) primary.receive('k', put(version(B, 1, 'gone')))
    for (const primary of [r0, primaries[2]])
      primary.receive('k', put(version(B, 2, 'again', { token }), DotSet.of({ actor: B, counter: 1 })))
    r0.prune('k', reportsOf(primaries))
    return texts(mergeKeyStates(r0.check('k')!, r1.check('k')!, 'siblings'))
  }
  test('r0 still records what the discarded attempt superseded', () => expect(scenario(RULES)).toEqual(['successor']))
  test('without the rule, the superseded sibling reappears in a read of r0 and r1', () =>
    expect(scenario(naive.strippedOnTheDots)).toEqual(['successor', 'gone']))
  test('once every clock covers the context, the record shrinks to a single dot', () => {
    const { record } = mergeIntoRecord(
      undefined,
      DotSet.empty(),
      put(version(A, 3, 'v'), DotSet.of({ actor: B, counter: 2 })),
      'siblings',
    )
    const all = DotSet.of({ actor: A, counter: 3 }, { actor: B, counter: 2 })
    expect(record!.span?.size).toBe(2)
    const stripped = strip(record!, all, all, 0)!
    expect([stripped.span, stripped.past.isEmpty]).toEqual([null, true])
  })
})

describe('T20 an expired attempt of an idempotent write leaves a token tombstone', () => {
  const token = keyedToken('7777777777777777')
  const first = version(A, 1, 'once', { token, expiresAtMs: 1000 })
  const again = version(B, 1, 'once', { token, expiresAtMs: 9000 })
  const isExpired = (v: Version): boolean => v.expiresAtMs !== null && v.expiresAtMs < 2000
  const purged = (rules: Rules): [ModelReplica, ModelReplica, ModelReplica] => {
    const primaries = three(rules)
    for (const primary of primaries) primary.receive('k', put(first))
    for (const primary of primaries) expect(primary.prune('k', reportsOf(primaries), 0, isExpired)).toEqual([first.dot])
    return primaries
  }
  const scenario = (rules: Rules): string[] => {
    const primaries = purged(rules)
    // The client missed the response and retries through a node that does not know the first attempt.
    for (const primary of primaries) primary.receive('k', put(again))
    return texts(readFrom(primaries, 'k'))
  }
  test('a retry does not resurrect the value', () => expect(scenario(RULES)).toEqual([]))
  test('without the rule, the retry resurrects the value', () =>
    expect(scenario(naive.purgedWithItsToken)).toEqual(['once']))
  test('the token tombstone identifies the attempt until the idempotency window ends', () => {
    const primaries = purged(RULES)
    const [r0] = primaries
    expect(r0.check('k')?.tokenTombstones).toEqual(tokenTombstonesOf([first], true))
    for (const primary of primaries) primary.prune('k', reportsOf(primaries), 1)
    expect(primaries.map(({ records }) => records.size)).toEqual([0, 0, 0])
  })
  test('a duplicate attempt is purged with it, even if it expires later or never', () => {
    for (const deadlineMs of [again.expiresAtMs, null]) {
      const primaries = three(RULES)
      for (const primary of primaries) primary.receive('k', put(first))
      for (const primary of primaries) primary.receive('k', put({ ...again, expiresAtMs: deadlineMs }))
      for (const primary of primaries) expect(primary.prune('k', reportsOf(primaries), 0, isExpired)).toHaveLength(2)
      expect(texts(readFrom(primaries, 'k'))).toEqual([])
    }
  })
})

describe('T21 after the idempotency window, the same Idempotency-Key is a new write', () => {
  const token = keyedToken('7777777777777777')
  const monday = version(A, 1, 'monday', { token })
  const at = (ms: number, text: string): Version => version(B, 1, text, { token, timestamp: hybridFromMs(ms) })
  const scenario = (rules: Rules, again: Version, context = DotSet.empty()): string[] => {
    const primaries = three(rules)
    for (const primary of primaries) primary.receive('k', put(monday))
    for (const primary of primaries) primary.receive('k', putOver(version(A, 2, 'shipped'), monday))
    for (const primary of primaries) primary.receive('k', put(again, context))
    return texts(readFrom(primaries, 'k'))
  }
  const all = DotSet.of({ actor: A, counter: 1 }, { actor: A, counter: 2 })
  const tuesday = at(IDEMPOTENCY_WINDOW_MS + 1, 'tuesday')
  test('the new write is accepted although the old token tombstone still exists', () => {
    expect(scenario(RULES, tuesday, all)).toEqual(['tuesday'])
    expect(scenario(RULES, tuesday)).toEqual(['shipped', 'tuesday'])
  })
  test('without the rule, an acknowledged write is dropped', () =>
    expect(scenario(naive.deadForEver, tuesday, all)).toEqual([]))
  test('within the window it is still the same write', () =>
    expect(scenario(RULES, at(IDEMPOTENCY_WINDOW_MS, 'again'))).toEqual(['shipped']))
  test('both writes can coexist as siblings', () => {
    const [primary] = three(RULES)
    for (const each of [monday, tuesday]) primary.receive('k', put(each))
    expect(texts(primary.check('k'))).toEqual(['monday', 'tuesday'])
    expect(withoutDuplicateAttempts(primary.check('k')!.versions)).toHaveLength(2)
  })
})

test('a key that is written with many Idempotency-Keys keeps only the latest token tombstones, and replicas agree on which', () => {
  const token = keyedToken('7777777777777777')
  const primaries = three(RULES)
  const [r0, r1, r2] = primaries
  let context = DotSet.empty()
  for (let i = 1; i <= 2 * TOKEN_TOMBSTONES_MAX; i++) {
    const id = i.toString(16).padStart(16, '0')
    const written = put(version(A, i, `v${i}`, { timestamp: hybridFromMs(i), token: { ...token, id } }), context)
    // r2 receives only every third write.
    for (const primary of i % 3 === 0 ? primaries : [r0, r1]) primary.receive('k', written)
    context = context.union(DotSet.of({ actor: A, counter: i }))
  }
  const remembered = (primary: ModelReplica): number[] =>
    primary.check('k')!.tokenTombstones.map(({ dot }) => dot.counter)
  for (const primary of primaries) expect(remembered(primary).length).toBeLessThanOrEqual(TOKEN_TOMBSTONES_MAX)
  expect(remembered(r0)[0]).toBe(TOKEN_TOMBSTONES_MAX)
  const union = mergeKeyStates(r0.check('k')!, r2.check('k')!, 'siblings')
  expect(union.tokenTombstones).toEqual(mergeKeyStates(r2.check('k')!, r1.check('k')!, 'siblings').tokenTombstones)
  expect(union.tokenTombstones).toHaveLength(TOKEN_TOMBSTONES_MAX)
  expect(texts(union)).toEqual([`v${2 * TOKEN_TOMBSTONES_MAX}`])
})
