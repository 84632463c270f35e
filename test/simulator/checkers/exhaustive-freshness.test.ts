// Compares the freshness checker with a brute-force reference on thousands of small histories. They include overlapping
// operations, unknown outcomes, deletes, TTLs, and both correct and stale reads.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { expirySlackMs } from '../../../src/simulator/checkers/causality/expiry.ts'
import { checkFreshness, joinStrictWrite } from '../../../src/simulator/checkers/causality/freshness.ts'
import type { ObservedRead } from '../../../src/simulator/evidence/observed-operation.ts'
import { freshnessOf, type Operation, type Verdict } from './exhaustive-freshness.ts'
import { type Begun, begin, type Guarantee, readOf, writeOf } from './outcomes.ts'
import { Scene, seenOf, type StagedWrite, type WriteSpec } from './scene.ts'

interface WriteStep {
  readonly do: 'put' | 'delete'
  readonly fate: NonNullable<WriteSpec['fate']>
  readonly guarantee: Guarantee
  /** A bit mask of the earlier writes that its client had seen. */
  readonly on: number
  readonly barely: boolean
  /** Whether the write fails before its coordinator sends it. */
  readonly unsent: boolean
  readonly ttlMs: number | undefined
  readonly from: number
  readonly forMs: number
}

interface ReadStep {
  readonly do: 'read'
  readonly guarantee: Guarantee
  /** A bit mask of the writes that the read knows. */
  readonly knows: number
  /** Whether it also knows everything from strict operations that ended before it began. */
  readonly honest: boolean
  /** Whether its context covers only the returned versions. */
  readonly tacit: boolean
  /** A bit mask of the writes in the request's context, or null if it has none. */
  readonly including: number | null
  readonly from: number
  readonly forMs: number
}

type Step = WriteStep | ReadStep

const bits = fc.nat(63)
const guarantee = fc.constantFrom<Guarantee>('strict', 'strict', 'strict', 'strict', 'eventual', 'sloppy')
/** Steps are `EVERY_MS` apart and `from` is an added delay, so they can overlap or start out of order. */
const when = { from: fc.nat(1200), forMs: fc.nat(700) }
const EVERY_MS = 500

const writeStep: fc.Arbitrary<WriteStep> = fc.record({
  do: fc.constantFrom('put', 'put', 'put', 'delete'),
  fate: fc.constantFrom('acknowledged', 'acknowledged', 'acknowledged', 'unknown', 'void', 'pending'),
  guarantee,
  on: bits,
  barely: fc.nat(3).map((n) => n === 0),
  unsent: fc.nat(9).map((n) => n === 0),
  ttlMs: fc.constantFrom(undefined, undefined, undefined, 1200, 2400),
  ...when,
})

const readStep: fc.Arbitrary<ReadStep> = fc.record({
  do: fc.constant('read'),
  guarantee,
  knows: bits,
  honest: fc.constantFrom(true, false, false),
  tacit: fc.boolean(),
  including: fc.option(bits, { freq: 4 }),
  ...when,
})

type Compare = (observed: ObservedRead, fast: Verdict, slow: Verdict) => void

/** Plays one history of one key in time order, and checks each read when it ends. */
class Play {
  readonly #scene: Scene
  readonly #compare: Compare
  readonly #reported: StagedWrite[] = []
  readonly #operations: Operation[] = []
  readonly #coming: { readonly at: number; readonly run: () => void }[] = []

  constructor(scene: Scene, compare: Compare) {
    this.#scene = scene
    this.#compare = compare
  }

  run(steps: readonly Step[]): void {
    for (const [i, given] of steps.entries()) {
      const step = { ...given, from: given.from + i * EVERY_MS }
      this.#at(step.from, () => (step.do === 'read' ? this.#read(step) : this.#write({ ...step, do: step.do })))
    }
    for (let next = this.#next(); next; next = this.#next()) next()
  }

  #at(at: number, run: () => void): void {
    this.#coming.push({ at, run })
  }

  /** Removes and returns the earliest event. Ties go to the event that was scheduled first. */
  #next(): (() => void) | undefined {
    const at = Math.min(...this.#coming.map((one) => one.at))
    const index = this.#coming.findIndex((one) => one.at === at)
    return this.#coming.splice(index, 1)[0]?.run
  }

  #pick(mask: number): StagedWrite[] {
    return this.#reported.filter((_, i) => (mask >> i) % 2 === 1)
  }

  #write(step: WriteStep): void {
    const { do: kind, fate, from: startedAt, ttlMs } = step
    const scene = this.#scene
    const endedAt = startedAt + step.forMs + 0.5
    const write = scene.write(`w${this.#reported.length}`, {
      ...{ kind, fate: 'pending', startedAt, on: this.#pick(step.on), barely: step.barely },
      unsent: step.unsent && fate !== 'acknowledged',
      ...(ttlMs !== undefined && kind === 'put' && { ttlMs }),
    })
    this.#reported.push(write)
    this.#at(endedAt, () => {
      write.write.fate = fate
      if (fate !== 'acknowledged') return
      const spec = { guarantee: step.guarantee, startedAt, endedAt, deleted: kind === 'delete' }
      const observed = writeOf(scene, write, spec)
      scene.key.noteAcknowledged(write.write, write.version.dot, endedAt, 2)
      joinStrictWrite(observed)
      this.#operations.push({ type: 'write', observed })
    })
  }

  #read(step: ReadStep): void {
    const begun = begin(this.#scene, step.from)
    this.#at(step.from + step.forMs + 0.5, () => this.#answer(step, begun))
  }

  #answer(step: ReadStep, begun: Begun): void {
    const scene = this.#scene
    const owed = step.honest ? this.#reported.filter(({ version }) => begun.strictAtStart.has(version.dot)) : []
    const known = [...new Set([...this.#pick(step.knows), ...owed])].filter(({ write }) => write.attempts.size > 0)
    const shows = maximaOf(known).filter(({ version }) => version.content !== null)
    const seen = seenOf(...(step.tacit ? shows : known))
    const including = step.including === null ? null : seenOf(...this.#pick(step.including))
    const observed = readOf(scene, {
      ...{ shows, begun, endedAt: step.from + step.forMs + 0.5, guarantee: step.guarantee },
      ...(including ? { including, seen: seen.union(including) } : { seen }),
    })
    const before = scene.found.length
    checkFreshness(scene.world, observed)
    const found = scene.found.slice(before)
    const fast = {
      missing: found
        .filter((one) => one.guarantee === 'G9')
        .map(({ what }) => / misses \w+ (\S+)/.exec(what)?.[1] ?? ''),
      risen: found.filter((one) => one.guarantee === 'G4').map(({ what }) => / shows \w+ (\S+)/.exec(what)?.[1] ?? ''),
    }
    const slow = freshnessOf(scene.key, observed, this.#operations, expirySlackMs(scene.world))
    this.#compare(observed, { missing: fast.missing.sort(), risen: fast.risen.sort() }, slow)
    this.#operations.push({ type: 'read', observed })
  }
}

/** Keeps the writes that no other write in the list supersedes. */
function maximaOf(spec: readonly StagedWrite[]): StagedWrite[] {
  return spec.filter((one) => !spec.some((other) => other !== one && other.seen.has(one.version.dot)))
}

const HISTORIES = 4000

test('the freshness checker agrees with the brute-force reference', async () => {
  let [judged, good, stale, risen] = [0, 0, 0, 0]
  await fc.assert(
    fc.property(fc.array(fc.oneof(writeStep, readStep), { minLength: 4, maxLength: 8, size: 'max' }), async (steps) => {
      let isJudged = false
      let isGood = true
      const play = new Play(await Scene.open({ nodes: 1 }), (observed, fast, slow) => {
        const isStrict = observed.outcome.receipt.guarantee === 'strict'
        expect(fast).toEqual(isStrict ? slow : { missing: [], risen: [] })
        if (!isStrict || observed.strictAtStart.isEmpty) return
        isJudged = true
        isGood &&= slow.missing.length + slow.risen.length === 0
        if (slow.missing.length > 0) stale++
        if (slow.risen.length > 0) risen++
      })
      play.run(steps)
      if (!isJudged) return
      judged++
      if (isGood) good++
    }),
    { numRuns: HISTORIES },
  )
  // Agreement means little unless the checked histories include many valid and many invalid ones.
  expect(judged).toBeGreaterThan(HISTORIES / 4)
  expect(good / judged).toBeGreaterThan(0.2)
  expect((judged - good) / judged).toBeGreaterThan(0.2)
  expect(stale).toBeGreaterThan(judged / 10)
  expect(risen).toBeGreaterThan(judged / 50)
})
