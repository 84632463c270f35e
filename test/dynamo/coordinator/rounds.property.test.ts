// Checks read and write rounds against a counting model, under random orders of answers, refusals, failures, late
// replies and hedges. A write succeeds when its W-th slot is filled, by a primary or by a fallback for it, but until the
// hedge delay it waits for primaries that can still make W. A read succeeds exactly when the R-th complete primary
// answers. Either fails only when it can no longer succeed.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { FanOut } from '../../../src/dynamo/coordinator/replicas/fan-out.ts'
import { FullReplicas } from '../../../src/dynamo/coordinator/replicas/full-replicas.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { formatDot } from '../../../src/core/causality/dot.ts'
import { EMPTY_KEY_STATE, mergeKeyStates, type KeyState } from '../../../src/core/causality/key-state.ts'
import type { ReadRoundResult } from '../../../src/dynamo/coordinator/read/read-result.ts'
import { ReadRound } from '../../../src/dynamo/coordinator/read/read-round.ts'
import type { ReadAnswer, WriteAnswer } from '../../../src/dynamo/coordinator/replicas/replica-answers.ts'
import type { Replicas } from '../../../src/dynamo/coordinator/replicas/replicas.ts'
import { OverdueMembers } from '../../../src/dynamo/coordinator/overdue-members.ts'
import type { WriteRoundResult } from '../../../src/dynamo/coordinator/write-result.ts'
import { WriteRound } from '../../../src/dynamo/coordinator/write/write-round.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import { A, B, version, write } from '../replica/memory-primary.ts'

const DEADLINE_MS = 1000
const HEDGE_MS = 100
const NAME = { partition: 3, bucket: 'b', key: 'k' }

/**
 * `away` is a temporary refusal and `no` a final one. `silent` fails after the deadline. `filling` answers as
 * bootstrapping.
 */
type ScriptedAnswer = 'yes' | 'away' | 'no' | 'failed' | 'unreachable' | 'silent' | 'filling'

interface Script {
  readonly reachable: boolean
  readonly behaviour: ScriptedAnswer
  readonly delayMs: number
  /** A bit mask of the four versions that this replica returns to a read. */
  readonly holds: number
}

const script: fc.Arbitrary<Script> = fc.record({
  reachable: fc.nat(5).map((n) => n !== 0),
  behaviour: fc.constantFrom('yes', 'yes', 'yes', 'away', 'no', 'failed', 'unreachable', 'silent', 'filling'),
  delayMs: fc.oneof(fc.nat(20), fc.nat(1200)),
  holds: fc.nat(15),
})

const params = fc
  .record({
    primaries: fc.array(script, { minLength: 1, maxLength: 5 }),
    fallbacks: fc.array(script, { maxLength: 3 }),
    required: fc.nat(4),
    sloppy: fc.boolean(),
  })
  .map((given) => ({ ...given, required: 1 + (given.required % given.primaries.length) }))

/** Primaries are named `h0`, `h1`, … and fallbacks `f0`, `f1`, … */
class Members {
  readonly time: VirtualTime = new VirtualTime()
  readonly primaries: readonly string[]
  readonly fallbacks: readonly string[]
  readonly #scripts = new Map<string, Script>()

  constructor(primaries: readonly Script[], fallbacks: readonly Script[]) {
    this.primaries = primaries.map((_, i) => `h${i}`)
    this.fallbacks = fallbacks.map((_, i) => `f${i}`)
    for (const [i, one] of primaries.entries()) this.#scripts.set(`h${i}`, one)
    for (const [i, one] of fallbacks.entries()) this.#scripts.set(`f${i}`, one)
  }

  of(name: string): Script {
    return this.#scripts.get(name) as Script
  }

  /** The delay until the member answers. */
  after(name: string): number {
    const { behaviour, delayMs } = this.of(name)
    return behaviour === 'silent' ? DEADLINE_MS + 5 - this.time.now : delayMs
  }
}

interface Heard {
  readonly at: number
  readonly from: string
  readonly hintFor: string | null
  readonly answer: WriteAnswer
}

function writeAnswer(member: string, behaviour: ScriptedAnswer): WriteAnswer {
  switch (behaviour) {
    case 'yes':
    case 'filling':
      return member.startsWith('f')
        ? { type: 'hinted', durable: true, hadLiveValue: false, siblings: 1 }
        : {
            ...{ type: 'written', stored: true, durable: true, hadLiveValue: false, siblings: 1, context: null },
            ...{ refused: [], bootstrapping: behaviour === 'filling' },
          }
    case 'away':
      return { type: 'refused', reason: 'not-serving' }
    case 'no':
      return { type: 'refused', reason: 'too-many-siblings' }
    case 'unreachable':
      return { type: 'unreachable' }
    default:
      return { type: 'failed' }
  }
}

const slotsOf = (heard: readonly Heard[]): number =>
  new Set(
    heard.flatMap(({ from, hintFor, answer }) =>
      answer.type === 'written' ? [from] : answer.type === 'hinted' ? [hintFor] : [],
    ),
  ).size

test('a write succeeds with the W-th slot, fails only when it must, and leaves a hint for each primary that missed it', async () => {
  const seen = { met: 0, unknown: 0, 'not-applied': 0 }
  await fc.assert(
    fc.property(params, async ({ primaries, fallbacks, required, sloppy }) => {
      const members = new Members(primaries, fallbacks)
      const { time } = members
      const heard: Heard[] = []
      /** Each member asked, with the primary that it should hold a hint for (null for a primary). */
      const asked = new Map<string, string | null>()
      const kept: string[] = []
      let finalized: boolean | null = null
      const replicas: Pick<Replicas, 'write' | 'reachable' | 'full'> = {
        full: new FullReplicas(
          () => 'x',
          () => false,
        ),
        reachable: (member) => members.of(member).reachable,
        write: (member, hintFor, request) => {
          // Only a primary whose send queue was full is asked again. Its earlier answer was not final.
          if (asked.has(member)) expect([hintFor, members.of(member).behaviour]).toEqual([null, 'unreachable'])
          asked.set(member, hintFor)
          // No fallback is asked for a primary that has already acknowledged the write or refused it for good.
          if (hintFor !== null) {
            const behaviour = heard.find(({ from }) => from === hintFor)?.answer
            expect(
              behaviour?.type === 'written' ||
                (behaviour?.type === 'refused' && behaviour.reason === 'too-many-siblings'),
            ).toBe(false)
          }
          time.after(members.after(member), () => {
            const answer = writeAnswer(member, members.of(member).behaviour)
            heard.push({ at: time.now, from: member, hintFor, answer })
            request.done(answer, member)
          })
        },
      }
      let reported: { readonly result: WriteRoundResult; readonly at: number } | null = null
      const { clock } = new SimulatedProcess(time, 'x')
      let isFullyReplicated = false
      const round = new WriteRound(
        {
          replicas: replicas as Replicas,
          clock,
          exactClock: clock,
          keepHint: (_write, target) => void kept.push(target),
          onFullyReplicated: () => (isFullyReplicated = true),
        },
        {
          primaries: members.primaries,
          writeTargets: members.primaries,
          fallbacks: members.fallbacks,
          others: null,
          w: required,
          sloppy,
          overdue: new OverdueMembers(),
          deadlineAt: DEADLINE_MS,
        },
        {
          name: NAME,
          keyState: write(version({ actor: A, counter: 1 }, 'v')),
          intent: 'client',
          durable: true,
        },
        {
          explanation: null,
          onVerdict: (result) => (reported = { result, at: time.now }),
          onRoundEnd: () => {
            expect(finalized).toBeNull()
            finalized = isFullyReplicated
          },
        },
      )
      new FanOut(clock, DEADLINE_MS, HEDGE_MS).run(round)
      await time.runFor(3 * DEADLINE_MS)
      const { result, at } = reported as unknown as { result: WriteRoundResult; at: number }
      const { verdict } = result
      seen[verdict.state === 'met' ? 'met' : verdict.outcome]++
      const before = heard.filter((one) => one.at < at)
      const upTo = heard.filter((one) => one.at <= at)
      expect(at).toBeLessThanOrEqual(DEADLINE_MS)
      if (verdict.state === 'met') {
        expect(slotsOf(upTo)).toBeGreaterThanOrEqual(required)
        const writtenIn = (some: readonly Heard[]): number =>
          some.filter(({ answer }) => answer.type === 'written').length
        // A primary whose send queue is full is asked again.
        const mayStillWrite = (some: readonly Heard[]): string[] =>
          members.primaries.filter(
            (primary) =>
              asked.has(primary) && !some.some(({ from, answer }) => from === primary && answer.type !== 'unreachable'),
          )
        const awaitsPrimaries = (some: readonly Heard[]): boolean =>
          writtenIn(some) < required && writtenIn(some) + mayStillWrite(some).length >= required
        if (slotsOf(before) >= required) expect(at <= HEDGE_MS && awaitsPrimaries(before)).toBe(true)
        if (at < HEDGE_MS) expect(awaitsPrimaries(upTo)).toBe(false)
        expect(verdict.counts.fallbackCount > 0).toBe(result.written.length < required)
      } else {
        expect(slotsOf(before)).toBeLessThan(required)
        // The answers that arrived before the deadline would not have been enough either.
        if (!sloppy) expect(slotsOf(heard.filter((one) => one.at < DEADLINE_MS))).toBeLessThan(required)
        const isClean = heard.every(({ answer }) => answer.type === 'refused' || answer.type === 'unreachable')
        const isHeard = heard.every((one) => one.at < DEADLINE_MS)
        if (verdict.outcome === 'not-applied') expect(isClean).toBe(true)
        // After a first refusal, the round must wait for the last answer, which may prove "not applied".
        else expect(isClean && isHeard && before.some(({ answer }) => answer.type === 'refused')).toBe(false)
        // If a primary is unavailable and has no fallback, every reachable fallback must have been asked.
        const isOpen = (primary: string): boolean => {
          const fallbacks = [...asked].filter(([, hintFor]) => hintFor === primary).map(([member]) => member)
          return fallbacks.some((member) => {
            const answer = before.find(({ from }) => from === member)?.answer
            return answer === undefined || answer.type === 'hinted'
          })
        }
        const isAway = (primary: string): boolean => {
          const answer = before.find(({ from }) => from === primary)?.answer
          if (answer === undefined) return !members.of(primary).reachable
          return answer.type === 'refused' ? answer.reason === 'not-serving' : answer.type !== 'written'
        }
        if (sloppy && members.primaries.some((primary) => isAway(primary) && !isOpen(primary)))
          for (const fallback of members.fallbacks)
            expect(asked.has(fallback) || !members.of(fallback).reachable, fallback).toBe(true)
        // The same holds if a primary and its fallbacks hang until the deadline, which is long enough to try every
        // fallback.
        const goesUnheard = (primary: string): boolean =>
          members.of(primary).reachable &&
          members.of(primary).behaviour === 'silent' &&
          !heard.some(({ at, hintFor }) => hintFor === primary && at < DEADLINE_MS)
        if (sloppy && at === DEADLINE_MS && members.primaries.some(goesUnheard))
          for (const fallback of members.fallbacks)
            expect(asked.has(fallback) || !members.of(fallback).reachable, fallback).toBe(true)
      }
      const written = new Set(heard.filter(({ answer }) => answer.type === 'written').map(({ from }) => from))
      const hinted = new Set(heard.filter(({ answer }) => answer.type === 'hinted').map(({ hintFor }) => hintFor))
      expect(finalized).toBe(written.size === primaries.length)
      const mayBeHeld = heard.some(({ answer }) => !['refused', 'unreachable'].includes(answer.type))
      for (const primary of members.primaries) {
        const isCovered = written.has(primary) || hinted.has(primary) || kept.includes(primary)
        if (mayBeHeld) expect(isCovered, primary).toBe(true)
        if (written.has(primary) || hinted.has(primary)) expect(kept).not.toContain(primary)
      }
    }),
    { numRuns: 3000 },
  )
  expect(Math.min(...Object.values(seen))).toBeGreaterThan(50)
})

const VERSIONS = [
  { actor: A, counter: 1 },
  { actor: A, counter: 2 },
  { actor: B, counter: 1 },
  { actor: B, counter: 7 },
].map((dot) => write(version(dot, formatDot(dot))))

function keyStateOf(holds: number): KeyState | null {
  const keyStates = VERSIONS.filter((_, i) => (holds >> i) % 2 === 1)
  return keyStates.length === 0 ? null : keyStates.reduce((a, b) => mergeKeyStates(a, b, 'siblings'))
}

function readAnswer({ behaviour, holds }: Script): ReadAnswer {
  switch (behaviour) {
    case 'yes':
    case 'filling': {
      const common = { same: false, missing: DotSet.empty(), time: 1 }
      return {
        type: 'answered',
        keyState: keyStateOf(holds),
        bootstrapping: behaviour === 'filling',
        predatesMove: false,
        ...common,
      }
    }
    case 'away':
    case 'no':
      return { type: 'refused', reason: 'not-serving' }
    case 'unreachable':
      return { type: 'unreachable' }
    default:
      return { type: 'failed' }
  }
}

test('a read succeeds with the R-th complete primary, and returns exactly the union of their versions', async () => {
  const seen = { met: 0, failed: 0, late: 0 }
  await fc.assert(
    fc.property(params, fc.boolean(), async ({ primaries, required }, askAll) => {
      const members = new Members(primaries, [])
      const { time } = members
      const complete: { readonly at: number; readonly from: string; readonly keyState: KeyState | null }[] = []
      const asked: string[] = []
      const late: string[] = []
      const replicas: Pick<Replicas, 'read' | 'reachable'> = {
        reachable: (member) => members.of(member).reachable,
        read: (member, _question, _deadlineAt, done) => {
          expect(asked).not.toContain(member)
          asked.push(member)
          time.after(members.after(member), () => {
            const answer = readAnswer(members.of(member))
            if (answer.type === 'answered' && !answer.bootstrapping)
              complete.push({ at: time.now, from: member, keyState: answer.keyState })
            done(answer)
          })
        },
      }
      let reported: { readonly result: ReadRoundResult; readonly at: number } | null = null
      const round = new ReadRound(
        replicas,
        {
          ...{ self: 'x', name: NAME, conflict: 'siblings', primaries: members.primaries, fallbacks: [], required },
          ...{ sloppy: false, askAll, mustInclude: null, trace: null, isLive: () => false },
        },
        null,
        (member) => void late.push(member),
        (result) => (reported = { result, at: time.now }),
      )
      new FanOut(new SimulatedProcess(time, 'x').clock, DEADLINE_MS, HEDGE_MS).run(round)
      await time.runFor(3 * DEADLINE_MS)
      const { result, at } = reported as unknown as { result: ReadRoundResult; at: number }
      const counted = result.primaries.map(({ member }) => member)
      seen[result.verdict.state]++
      if (late.length > 0) seen.late++
      expect(at).toBeLessThanOrEqual(DEADLINE_MS)
      // The counted answers are the first to arrive, in order. All other complete answers are reported as late.
      expect(counted).toEqual(complete.slice(0, counted.length).map(({ from }) => from))
      expect(late).toEqual(complete.slice(counted.length).map(({ from }) => from))
      const known = complete.slice(0, counted.length).map(({ keyState }) => keyState ?? EMPTY_KEY_STATE)
      const union = known.reduce((a, b) => mergeKeyStates(a, b, 'siblings'), EMPTY_KEY_STATE)
      expect(result.keyState.versions).toEqual(union.versions)
      if (result.verdict.state === 'met') {
        expect(counted).toHaveLength(required)
        expect(complete[required - 1]?.at).toBe(at)
      } else {
        expect(complete.filter((one) => one.at < DEADLINE_MS).length).toBeLessThan(required)
        const able = members.primaries
          .map((primary) => members.of(primary))
          .filter((one) => one.reachable && one.behaviour === 'yes')
        expect(able.filter(({ delayMs }) => HEDGE_MS + delayMs < DEADLINE_MS).length).toBeLessThan(required)
      }
      // Only R replicas are asked, unless one fails, one is slow or `askAll` is set.
      const isSmooth = members.primaries.every((primary) => {
        const { reachable, behaviour, delayMs } = members.of(primary)
        return reachable && behaviour === 'yes' && delayMs < HEDGE_MS
      })
      if (isSmooth) expect(asked).toHaveLength(askAll ? primaries.length : required)
    }),
    { numRuns: 3000 },
  )
  expect(Math.min(...Object.values(seen))).toBeGreaterThan(50)
})
