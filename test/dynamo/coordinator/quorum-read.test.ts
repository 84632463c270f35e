// A read's write-back, when primaries have newer versions or a membership change is moving the partition.

import { describe, expect, test, vi } from 'vitest'
import * as reach from '../../../src/dynamo/coordinator/replicas/quorum-reachability.ts'
import type { Dot } from '../../../src/core/causality/dot.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { HybridClock } from '../../../src/core/causality/hybrid-clock.ts'
import { type KeyState, mergeKeyStates } from '../../../src/core/causality/key-state.ts'
import { Ring } from '../../../src/core/ring/ring.ts'
import { SharedFanOuts } from '../../../src/dynamo/coordinator/replicas/fan-out.ts'
import { type KeyPlan, planFor } from '../../../src/dynamo/coordinator/plan.ts'
import { readCurrent } from '../../../src/dynamo/coordinator/read/read-before-write.ts'
import { read } from '../../../src/dynamo/coordinator/read/quorum-read.ts'
import type { ReadAnswer, WriteAnswer } from '../../../src/dynamo/coordinator/replicas/replica-answers.ts'
import type { Replicas } from '../../../src/dynamo/coordinator/replicas/replicas.ts'
import { invariant } from '../../../src/errors.ts'
import { VALUE_FORMATS } from '../../../src/server/node/value-formats.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { SimulatedProcess } from '../../../src/simulator/machines/simulated-process.ts'
import { VirtualTime } from '../../../src/simulator/machines/virtual-clock.ts'
import { A, B, memoryPrimaries, version, write } from '../replica/memory-primary.ts'

type Played = Pick<Replicas, 'read' | 'write' | 'reachable' | 'onChange'>

const asReplicas = (played: Played): Replicas => ({ ...played, drawAsksAll: () => false }) as Replicas

/** Sets up a read at R=2, coordinated by x, with the primaries x, y and z. */
async function stage() {
  const time = new VirtualTime()
  const { clock } = new SimulatedProcess(time, 'x')
  const { clusterView } = (await memoryPrimaries(['x', 'y', 'z']))[0]!
  const plan = planFor(clusterView, { bucket: 'b', key: 'k', timeoutMs: 4000, r: 2 }, clock.monotonic())
  invariant(!('badQuorum' in plan), 'the plan has a valid quorum')
  const deps = { clusterView: () => clusterView, clock, hybrid: new HybridClock(), random: new SeededRandom(1) }
  const how = {
    formats: VALUE_FORMATS,
    hedgeMs: 100,
    fanOuts: new SharedFanOuts(clock, 100),
    reachGraceMs: 0,
    readAllRate: 0,
    readRepair: true,
    onReadRepair: () => {},
  }
  const readFrom = (replicas: Played, by: KeyPlan, mustInclude: DotSet | null = null): ReturnType<typeof read> =>
    time.runToCompletion(read({ ...deps, ...how, replicas: asReplicas(replicas) }, by, mustInclude, null))
  return { time, plan, readFrom, deps: { ...deps, ...how } }
}

// The local disk is full and never acknowledges the write-back. Waiting for it would leave no time for another round.
test('a read is repeated as soon as one primary refuses the write-back, without waiting for the others', async () => {
  const { time, plan, readFrom } = await stage()
  const dots = [A, B].map((actor) => ({ actor, counter: 1 }))
  const [mine, theirs] = dots.map((dot) => write(version(dot, `by ${dot.actor}`)))
  const newer = write(version({ actor: B, counter: 2 }, 'newer'), DotSet.of(...dots))
  let hasMovedOn = false
  const replicas: Played = {
    reachable: () => true,
    slow: new Set(),
    distances: new Map(),
    unwritable: new Set(),
    catchingUp: new Set(),
    onChange: () => () => {},
    read: (member, _question, deadlineAt, done) => {
      if (time.now >= deadlineAt) return done({ type: 'unreachable' })
      const keyState = hasMovedOn ? newer : member === plan.self ? mine! : theirs!
      const answer: ReadAnswer = {
        type: 'answered',
        keyState,
        same: false,
        missing: DotSet.empty(),
        bootstrapping: false,
        predatesMove: false,
        time: 1,
      }
      void Promise.resolve().then(() => done(answer))
    },
    write: (member, _hintFor, request) => {
      if (member === plan.self) return
      hasMovedOn = true
      const facts = {
        stored: false,
        durable: true,
        hadLiveValue: true,
        siblings: 1,
        context: null,
        bootstrapping: false,
      }
      const answer: WriteAnswer = { type: 'written', refused: dots, ...facts }
      void Promise.resolve().then(() => request.done(answer, member))
    },
  }
  const result = await readFrom(replicas, plan)
  expect(result).toMatchObject({ type: 'read', keyState: newer })
  expect(time.now).toBeLessThan(1000)
})

test('a fallback that holds only purged versions does not count towards the answer', async () => {
  const { time, plan, readFrom } = await stage()
  const dot = { actor: A, counter: 1 }
  const wanted = DotSet.of({ actor: B, counter: 1 })
  const replicas: Played = {
    reachable: (member) => member !== 'z',
    slow: new Set(),
    distances: new Map(),
    unwritable: new Set(),
    catchingUp: new Set(),
    onChange: () => () => {},
    read: (member, _question, _deadlineAt, done) => {
      const keyState = member === 'fallback' ? write(version(dot, 'deleted and purged')) : null
      // Only the slow primary has seen the client's whole context.
      const missing = member === 'y' ? DotSet.empty() : wanted
      time.after(member === 'y' ? 200 : 1, () =>
        done({ type: 'answered', keyState, same: false, missing, bootstrapping: false, predatesMove: false, time: 1 }),
      )
    },
    write: (member, _hintFor, request) => {
      const facts = {
        stored: false,
        durable: true,
        hadLiveValue: false,
        siblings: 0,
        context: null,
        bootstrapping: false,
      }
      time.after(1, () => request.done({ type: 'written', refused: [dot], ...facts }, member))
    },
  }
  const result = await readFrom(replicas, { ...plan, fallbacks: ['fallback'] }, wanted)
  expect(result).toMatchObject({ keyState: { versions: [] }, replied: 2, hinted: 0 })
})

test('a read is repeated if a fallback answers before a primary, with a version that was overwritten', async () => {
  const { time, plan, readFrom } = await stage()
  const [first, second, third] = [1, 2, 3].map((counter) => ({ actor: A, counter })) as [Dot, Dot, Dot]
  const old = write(version(first, 'first'))
  const hinted = write(version(second, 'second'), old.seen)
  const newest = write(version(third, 'third'), hinted.seen)
  const replicas: Played = {
    reachable: () => true,
    slow: new Set(),
    distances: new Map(),
    unwritable: new Set(),
    catchingUp: new Set(),
    onChange: () => () => {},
    read: (member, _question, _deadlineAt, done) => {
      // The disk of y is full, so it never answers.
      if (member === 'y') return
      const keyState = member === 'fallback' ? hinted : time.now < 150 ? old : newest
      const facts = { same: false, missing: DotSet.empty(), bootstrapping: false, predatesMove: false, time: 1 }
      time.after(member === 'z' ? 102 : 1, () => done({ type: 'answered', keyState, ...facts }))
    },
    write: (member, _hintFor, request) => {
      const facts = {
        stored: false,
        durable: true,
        hadLiveValue: true,
        siblings: 1,
        context: null,
        bootstrapping: false,
      }
      request.done({ type: 'written', refused: [second], ...facts }, member)
    },
  }
  const result = await readFrom(replicas, { ...plan, primaries: ['x', 'y', 'z'], fallbacks: ['fallback'] })
  expect(result).toMatchObject({ type: 'read', keyState: { versions: [{ dot: third }] } })
})

describe('when the only primary within reach refuses the version of a hint', () => {
  const sibling = write(version({ actor: B, counter: 1 }, 'sibling'))
  const nth = (counter: number): KeyState =>
    write(version({ actor: A, counter }, `write ${counter}`), counter > 1 ? nth(counter - 1).seen : DotSet.empty())
  const besideSibling = (keyState: KeyState) => mergeKeyStates(keyState, sibling, 'siblings')

  /** `record` and `hint` give the answers of x and of the fallbacks after a number of refusals. Null cuts x off. */
  async function readWith(play: {
    record: (refusals: number) => KeyState | null
    hint: (refusals: number) => KeyState
    context?: DotSet
  }) {
    const { time, plan, readFrom } = await stage()
    const { record, hint, context = DotSet.empty() } = play
    const fallbacks = ['f', 'g']
    let refusals = 0
    const replicas: Played = {
      reachable: (member) => fallbacks.includes(member),
      slow: new Set(),
      distances: new Map(),
      unwritable: new Set(),
      catchingUp: new Set(),
      onChange: () => () => {},
      read: (member, _question, _deadlineAt, done) => {
        const keyState = member === 'x' ? record(refusals) : hint(refusals)
        if (keyState === null) return done({ type: 'failed' })
        const facts = { same: false, bootstrapping: false, predatesMove: false, time: 1 }
        time.after(1, () => done({ type: 'answered', keyState, missing: context.subtract(keyState.seen), ...facts }))
      },
      write: (member, _hintFor, request) => {
        const refused = hint(refusals++).versions.map(({ dot }) => dot)
        const facts = { stored: false, durable: true, hadLiveValue: true, siblings: 2, context: null }
        time.after(1, () => request.done({ type: 'written', refused, bootstrapping: false, ...facts }, member))
      },
    }
    return readFrom(replicas, { ...plan, fallbacks }, context)
  }

  const alwaysOvertaken = {
    record: (refusals: number) => (refusals === 0 ? sibling : besideSibling(nth(2 * refusals))),
    hint: (refusals: number) => nth(2 * refusals + 1),
  }

  test('the read fetches a successor that arrived after the primary had answered', async () => {
    const result = await readWith({
      record: (refusals) => (refusals === 0 ? sibling : besideSibling(nth(2))),
      hint: () => nth(1),
    })
    expect(result).toMatchObject({ keyState: { versions: besideSibling(nth(2)).versions } })
  })

  // A set or map treats an element as removed if the result has seen it but does not hold it.
  test.each([
    { when: 'the hint is old', play: { record: () => sibling, hint: () => nth(1) }, expected: sibling },
    { when: 'a write overtakes every round', play: alwaysOvertaken, expected: besideSibling(nth(6)) },
  ])('the result neither holds nor has seen the version if $when', async ({ play, expected }) => {
    const result = await readWith(play)
    invariant(result.type === 'read', 'the read succeeds')
    expect(result).toMatchObject({ keyState: { versions: expected.versions }, guarantee: 'sloppy' })
    expect(String(result.keyState.seen)).toBe(String(expected.seen))
  })

  test("the hint does not cover the client's context", async () => {
    const context = DotSet.of({ actor: B, counter: 2 })
    const hint = () => ({ ...nth(1), seen: nth(1).seen.union(context) })
    expect(await readWith({ record: () => sibling, hint, context })).toMatchObject({ type: 'context-not-reached' })
  })

  test('the fallbacks alone do not answer with the version in a later round', async () => {
    const result = await readWith({ record: (refusals) => (refusals === 0 ? sibling : null), hint: () => nth(1) })
    expect(result).toMatchObject({ type: 'quorum-not-met' })
  })
})

test.each([
  { context: 'a DELETE that the primary has purged', counter: 2, expected: { type: 'quorum-not-met' } },
  { context: 'the hinted write', counter: 1, expected: { keyState: { versions: [{ dot: { counter: 1 } }] } } },
])('a hint whose write-back fails does not undo the context of $context', async ({ counter, expected }) => {
  const { time, plan, readFrom } = await stage()
  const hint = write(version({ actor: A, counter: 1 }, 'value'))
  const context = hint.seen.union(DotSet.of({ actor: A, counter }))
  const primarysClock = counter === 2 ? context : DotSet.empty()
  const replicas: Played = {
    reachable: (member) => member === 'fallback',
    slow: new Set(),
    distances: new Map(),
    unwritable: new Set(),
    catchingUp: new Set(),
    onChange: () => () => {},
    read: (member, _question, _deadlineAt, done) => {
      const keyState = member === 'fallback' ? hint : null
      const missing = context.subtract(keyState?.seen ?? primarysClock)
      const facts = { same: false, bootstrapping: false, predatesMove: false, time: 1 }
      time.after(1, () => done({ type: 'answered', keyState, missing, ...facts }))
    },
    write: (member, _hintFor, request) => void time.after(1, () => request.done({ type: 'failed' }, member)),
  }
  expect(await readFrom(replicas, { ...plan, fallbacks: ['fallback'] }, context)).toMatchObject(expected)
})

test.each([
  // This node is a future primary, so it and the primary that stays make a quorum.
  { others: ['y', 'w', 'x'], silent: [], asked: ['x'], withinMs: 50 },
  { others: ['x', 'v', 'w'], silent: [], asked: ['x', 'v'], withinMs: 50 },
  { others: ['u', 'v', 'w'], silent: [], asked: ['u', 'v'], withinMs: 50 },
  { others: ['u', 'v', 'w'], silent: ['v'], asked: ['u', 'v', 'w'], withinMs: 150 },
])(
  'during a membership change, the write-back goes to no more of $others than needed',
  async ({ others: next, silent, asked, withinMs }) => {
    const { time, plan: finalized, readFrom } = await stage()
    const others = { primaries: next, r: 2, w: 2, bucketR: 2, bucketW: 2 }
    const plan = { ...finalized, primaries: ['y', 'z', 'q'], others }
    const keyState = write(version({ actor: A, counter: 1 }, 'value'))
    const reported: string[] = []
    const replicas: Played = {
      reachable: () => true,
      slow: new Set(),
      distances: new Map(),
      unwritable: new Set(),
      catchingUp: new Set(),
      onChange: () => () => {},
      read: (_member, { expect: known }, _deadlineAt, done) =>
        done({
          ...{ type: 'answered', missing: DotSet.empty(), bootstrapping: false, predatesMove: false, time: 1 },
          ...(known ? { keyState: known.keyState, same: true } : { keyState, same: false }),
        }),
      write: (member, _hintFor, request) => {
        reported.push(member)
        const facts = {
          stored: true,
          durable: true,
          hadLiveValue: true,
          siblings: 1,
          context: null,
          bootstrapping: true,
        }
        const report = (): void => request.done({ type: 'written', refused: [], ...facts }, member)
        if (member === 'x') report()
        else if (!silent.includes(member)) time.after(1, report)
      },
    }
    expect(await readFrom(replicas, plan)).toMatchObject({ guarantee: 'strict' })
    expect(reported).toEqual(asked)
    expect(time.now).toBeLessThan(withinMs)
  },
)

test('the best-effort read before a write lowers its R when N falls below it', async () => {
  const { time, plan, deps } = await stage()
  let view = deps.clusterView()
  const replicas: Played = {
    reachable: () => true,
    slow: new Set(),
    distances: new Map(),
    unwritable: new Set(),
    catchingUp: new Set(),
    onChange: () => () => {},
    read: (member, _question, _deadlineAt, done) => {
      const facts = { same: false, missing: DotSet.empty(), bootstrapping: false, predatesMove: false, time: 1 }
      time.after(1, () => done(member === 'x' ? { type: 'answered', keyState: null, ...facts } : { type: 'failed' }))
    },
    write: () => {},
    localReader: () => null,
  }
  // The read at R=3 has failed, and the ring shrinks just as R=2 is chosen for the next try.
  vi.spyOn(reach, 'countReachable').mockImplementationOnce(() => {
    view = { ...view, ring: new Ring([{ ringMembers: [{ name: 'x', weight: 1, zone: '' }] }], view.ring.partitions) }
    return 2
  })
  const shrinking = { ...deps, clusterView: () => view, notServing: () => null, replicas: asReplicas(replicas) }
  const ofAll: KeyPlan = { ...plan, r: 3, options: { ...plan.options, r: 'all' } }
  const result = await time.runToCompletion(readCurrent(shrinking, ofAll, null, null))
  expect(result).toMatchObject({ plan: { n: 1 }, found: { type: 'read' } })
})
