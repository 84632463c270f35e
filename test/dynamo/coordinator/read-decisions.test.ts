// The decisions of a read, as tables of what is known and what is done next. N=3 and R=W=2 unless a row differs.

import { expect, test } from 'vitest'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { hybridFromMs } from '../../../src/core/causality/hybrid-clock.ts'
import type { KeyState } from '../../../src/core/causality/key-state.ts'
import { beginRead } from '../../../src/core/quorum/read-tally.ts'
import {
  afterFastAnswer,
  afterRound,
  afterWriteBack,
  beforeAnswer,
  chooseWriteBack,
  whileInFlight,
} from '../../../src/dynamo/coordinator/read/read-decisions.ts'
import type { ReadRoundResult } from '../../../src/dynamo/coordinator/read/read-result.ts'
import type { Answered } from '../../../src/dynamo/coordinator/replicas/replica-answers.ts'
import { A, B, version, write } from '../replica/memory-primary.ts'

const PRIMARIES = ['a', 'b', 'c']
const PLAN = { n: 3, r: 2, bucketW: 2, others: null, isBinding: true }
const DOT = { actor: A, counter: 1 }
const VALUE = write(version(DOT, 'v'))
const EXPIRES_AT_MS = 1_800_000_000_000

function answerOf(keyState: KeyState | null): Answered {
  const flags = { same: false, bootstrapping: false, predatesMove: false }
  return { type: 'answered', keyState, missing: DotSet.empty(), time: 0, ...flags }
}

/** A round that found `VALUE`. `held` is what each primary answered. */
function roundOf(held: readonly (KeyState | null)[], fallbacks: readonly string[] = []): ReadRoundResult {
  const primaries = held.map((keyState, at) => ({ member: PRIMARIES[at]!, answer: answerOf(keyState) }))
  const counted = [...primaries.map(({ member }) => member), ...fallbacks]
  const counts = { counted, primaries: held.length, fallbackCount: fallbacks.length, replied: counted.length }
  return {
    verdict: { state: 'met', counts },
    keyState: VALUE,
    evictedUpTo: 0,
    contextReached: true,
    primaries,
    mayMissWrites: false,
    knownTime: 0,
    latestTime: 0,
    tally: beginRead({ primaries: PRIMARIES, fallbacks, required: 2, sloppy: true }),
  }
}

/** The times of the two primaries count from the value's expiry. */
function expiringRound(earliestMs: number, latestMs: number): ReadRoundResult {
  const keyState = write({ ...version(DOT, 'v'), expiresAtMs: EXPIRES_AT_MS })
  const knownTime = hybridFromMs(EXPIRES_AT_MS + earliestMs)
  return { ...roundOf([keyState, keyState]), keyState, knownTime, latestTime: hybridFromMs(EXPIRES_AT_MS + latestMs) }
}

const AGREED = roundOf([VALUE, VALUE])
const ONE_BEHIND = roundOf([VALUE, null])
const ONLY_IN_HINT = roundOf([null], ['x'])

test.each([
  ['open', {}, 'compare'],
  ['open', { bootstrapping: true }, 'hand-over'],
  ['open', { resyncing: true }, 'hand-over'],
  ['concluded', {}, 'repair-if-behind'],
  ['concluded', { resyncing: true }, 'repair-if-behind'],
  ['concluded', { bootstrapping: true }, 'ignore'],
  ['handed-over', {}, 'ignore'],
] as const)('a fast read that is %s gets an answer with %j: %s', (state, flags, action) => {
  expect(afterFastAnswer(state, { ...answerOf(VALUE), ...flags })).toBe(action)
})

test.each([
  ['R is met', 'finish', 'asking', 'met', true, false],
  ['R may still be met', 'wait', 'hedged', 'pending', true, false],
  ['R cannot be met', 'finish', 'asking', 'failed', false, true],
  ['the context is not covered', 'wait', 'asking', 'met', false, false],
  ['the context is not covered after the hedge delay', 'wait', 'hedged', 'met', false, false],
  ['a replica is resyncing', 'wait', 'asking', 'met', true, true],
  ['a replica is resyncing after the hedge delay', 'finish', 'hedged', 'met', true, true],
] as const)('requests are in flight, and %s: %s', (_, action, state, quorum, contextReached, mayMissWrites) => {
  expect(whileInFlight(state, quorum, contextReached, mayMissWrites)).toBe(action)
})

test.each([
  ['nowhere', 'write-back', -1, expiringRound(-1, -1)],
  ['everywhere', 'write-back', 0, expiringRound(0, 0)],
  ['here, but not at every primary', 'read-again', 0, expiringRound(-1, 0)],
  ['at a primary, but not here', 'read-again', -1, expiringRound(-1, 0)],
])('a version has expired %s: %s', (_, action, hereMs, round) => {
  expect(afterRound(round, EXPIRES_AT_MS + hereMs, true)).toBe(action)
  expect(afterRound(round, EXPIRES_AT_MS + hereMs, false)).toBe('write-back')
})

test.each([
  ['all primaries agree', 'none', {}, AGREED, 2],
  ['only fallbacks answered', 'none', {}, roundOf([], ['x', 'y']), 0],
  ['enough primaries agree', 'in-background', {}, roundOf([VALUE, VALUE, null]), 2],
  ['too few primaries agree', 'wait-for-strict', {}, ONE_BEHIND, 1],
  ['fewer than W answered', 'in-background', { bucketW: 3 }, ONE_BEHIND, 1],
  ['the quorums do not overlap', 'in-background', { bucketW: 1 }, ONE_BEHIND, 1],
  ['a replica is resyncing', 'in-background', {}, { ...ONE_BEHIND, mayMissWrites: true }, 1],
  ['a fallback counted', 'in-background', {}, roundOf([VALUE, null], ['x']), 1],
  ['only a hint has the version', 'wait-to-check-hint', {}, ONLY_IN_HINT, 0],
])('before the write-back, %s: %s', (_, action, plan, round, agreeing) => {
  expect(chooseWriteBack({ ...PLAN, ...plan }, round, agreeing)).toBe(action)
})

const USUAL = { holding: 1, refused: [], earlier: [], context: null, mayRepeat: true }
const REFUSED = { refused: [DOT] }
const REFUSED_TWICE = { refused: [DOT], earlier: [DOT] }
const REFUSED_LAST = { refused: [DOT], mayRepeat: false }
const PURGED = DotSet.of({ actor: B, counter: 1 })

test.each([
  ['nothing was refused', 'answer', ONE_BEHIND, { holding: 2 }],
  ["a primary's version was refused", 'read-again', ONE_BEHIND, REFUSED],
  ["a primary's version was refused again", 'read-again', ONE_BEHIND, REFUSED_TWICE],
  ["a primary's version was refused in the last round", 'answer-not-strict', ONE_BEHIND, REFUSED_LAST],
  ['expiry is still disputed', 'answer-not-strict', expiringRound(-1, 0), { mayRepeat: false }],
  ['a hint was refused', 'read-again', ONLY_IN_HINT, REFUSED],
  ['a hint was refused again', 'answer-without-hints', ONLY_IN_HINT, REFUSED_TWICE],
  ['a hint was refused in the last round', 'answer-without-hints', ONLY_IN_HINT, REFUSED_LAST],
  ['a hint was refused only earlier', 'answer-without-hints', ONLY_IN_HINT, { earlier: [DOT] }],
  ['no primary took a hint', 'answer', ONLY_IN_HINT, { holding: 0 }],
  [
    'no primary took a hint that may undo the context',
    'answer-without-hints',
    ONLY_IN_HINT,
    { holding: 0, context: PURGED },
  ],
  ['a primary took a hint that might have undone the context', 'answer', ONLY_IN_HINT, { context: PURGED }],
])('after the write-back, %s: %s', (_, action, round, facts) => {
  const { earlier, context, mayRepeat, ...back } = { ...USUAL, ...facts }
  expect(afterWriteBack(round, back, earlier, context, EXPIRES_AT_MS, mayRepeat)).toBe(action)
})

const MOVING = { others: { primaries: ['b', 'c', 'd'], r: 2, w: 2, bucketR: 2, bucketW: 2 } }

test.each([
  ['the cluster is steady', 'count-holders', {}, AGREED, false],
  ['the cluster has changed', 'give-up-strict', {}, AGREED, true],
  ['a fallback counted', 'give-up-strict', {}, ONLY_IN_HINT, false],
  ['the read is advisory', 'count-holders', { isBinding: false }, AGREED, false],
  ['the partition moves', 'write-back-to-others', MOVING, AGREED, false],
  ['the partition moves, and the read is advisory', 'give-up-strict', { ...MOVING, isBinding: false }, AGREED, false],
])('before the answer, %s: %s', (_, action, plan, round, hasClusterChanged) => {
  expect(beforeAnswer({ ...PLAN, ...plan }, round, hasClusterChanged)).toBe(action)
})
