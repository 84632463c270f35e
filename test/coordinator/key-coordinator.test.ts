// What a PUT may say of itself when the cluster changes under it, and when it is a retry.

import { expect, test } from 'vitest'
import { EMPTY_CONTEXT } from '../../src/core/causality/context-token.ts'
import { formatDot } from '../../src/core/causality/dot.ts'
import { HybridClock } from '../../src/core/causality/hybrid-clock.ts'
import { actorOf } from '../../src/core/causality/actor.ts'
import { DotSet } from '../../src/core/causality/dot-set.ts'
import type { Content, Version } from '../../src/core/causality/version.ts'
import { mergeKeyStates } from '../../src/core/causality/key-state.ts'
import { epochBoundsIn } from '../../src/core/membership/actor-epochs.ts'
import { DotAllocator } from '../../src/coordinator/dot-allocator.ts'
import { idempotencyTokenOf } from '../../src/coordinator/idempotency.ts'
import { KeyCoordinator } from '../../src/coordinator/key-coordinator.ts'
import type { PutOptions, PutOutcome } from '../../src/coordinator/operations.ts'
import { planFor } from '../../src/coordinator/plan.ts'
import { QuorumReachability } from '../../src/coordinator/quorum-reachability.ts'
import type { WriteAnswer } from '../../src/coordinator/replica-answers.ts'
import type { Replicas } from '../../src/coordinator/replicas.ts'
import { write as writeAgain } from '../../src/coordinator/writing.ts'
import { invariant } from '../../src/errors.ts'
import { SeededRandom } from '../../src/simulator/seeded-random.ts'
import { SimulatedCluster } from '../../src/simulator/simulated-cluster.ts'
import { memoryPrimaries, STILL_CLOCK, version, write } from '../replica/memory-primary.ts'

const WRITTEN: WriteAnswer = {
  type: 'written',
  stored: true,
  durable: true,
  heldLive: false,
  siblings: 1,
  context: null,
  refused: [],
  bootstrapping: false,
}

const PUT = {
  bucket: 'b',
  key: 'k',
  content: { contentType: 'text/plain', meta: [], bytes: Buffer.from('value') },
  timeoutMs: 1000,
} satisfies PutOptions

/** A storage is replaced whenever `replacedIn` names the round that is under way; all homes answer as `answer` says. */
async function putWhile(
  replacedIn: (round: number) => boolean,
  answer: (round: number, member: string) => WriteAnswer,
  options: Partial<PutOptions> = {},
  reported: string[] = [],
  isEnding = false,
): Promise<PutOutcome> {
  const primaries = await memoryPrimaries(['x', 'y', 'z'])
  const { clusterView } = primaries[0]!
  let asked = 0
  const replicas: Pick<Replicas, 'write' | 'reachable' | 'onChange'> = {
    reachable: () => true,
    onChange: () => () => {},
    write: (member, _write, _hintFor, _deadlineAt, done) => {
      reported.push(member)
      const round = Math.floor(asked++ / 3) + 1
      if (replacedIn(round)) primaries[1]!.storageId = `storage of y in round ${round}`
      const reply = answer(round, member)
      if (reply.type === 'unreachable') done(reply)
      else void Promise.resolve().then(() => done(reply))
    },
  }
  const coordinator = new KeyCoordinator({
    clusterView: () => clusterView,
    notServing: () => (reported.length > 0 && isEnding ? 'it shuts down' : null),
    replicas: replicas as Replicas,
    clock: STILL_CLOCK,
    hybrid: new HybridClock(),
    random: new SeededRandom(1),
    dotAllocator: new DotAllocator(new SeededRandom(1), () => 1),
    clockBoundMs: 500,
    hedgeMs: 100,
    reachGraceMs: 100,
    readAllRate: 0,
    readRepair: false,
    onReadRepair: () => {},
    keepHint: () => {},
    onEverywhere: () => {},
    inProgress: () => () => {},
  })
  return coordinator.put({ ...PUT, ...options })
}

test('acknowledgements of a replaced storage are asked for again', async () =>
  expect(
    (
      await putWhile(
        (round) => round === 1,
        () => WRITTEN,
      )
    ).type,
  ).toBe('stored'))

test('a write that was met once is never called "not applied", whatever a later round hears', async () => {
  const refused: WriteAnswer = { type: 'refused', reason: 'too-many-siblings' }
  const outcome = await putWhile(
    (round) => round === 1,
    (round) => (round === 1 ? WRITTEN : refused),
  )
  expect(outcome).toMatchObject({ type: 'quorum-not-met', outcome: 'unknown' })
})

test('where a storage is replaced in every round there is no acknowledgement to give', async () =>
  expect(
    await putWhile(
      () => true,
      () => WRITTEN,
    ),
  ).toMatchObject({ type: 'quorum-not-met', outcome: 'unknown' }))

// A node that ends waited for its links, which it had closed itself, until its time was over.
test.each([true, false])('a write whose links broke is sent again unless its node is ending (%s)', async (isEnding) => {
  const reported: string[] = []
  await putWhile(
    () => false,
    () => ({ type: 'failed' }),
    { w: 3, sloppy: false },
    reported,
    isEnding,
  )
  expect(reported).toHaveLength(isEnding ? 3 : 9)
})

// Found by a review: it went to everybody three times.
test('a write that found no room in a queue is not sent again to those who have it', async () => {
  const reported: string[] = []
  const answer = (_: number, member: string): WriteAnswer => (member === 'z' ? { type: 'unreachable' } : WRITTEN)
  const outcome = await putWhile(() => false, answer, { w: 3, sloppy: false }, reported)
  expect(outcome).toMatchObject({ type: 'quorum-not-met', outcome: 'unknown' })
  expect(reported.toSorted()).toEqual(['x', 'y', 'z'])
})

test('a retry under a context that has seen the first attempt does not take the value away', async () => {
  const cluster = new SimulatedCluster({ seed: 1, nodes: 3, partitions: 4 })
  cluster.startAll()
  expect(await cluster.untilServing()).toBe(true)
  const { coordinator } = cluster.hosts[0]!.node!
  const options = { ...PUT, idempotencyKey: 'once' }
  const first = await cluster.time.runToCompletion(coordinator.put(options))
  const context = first.type === 'stored' ? first.context : EMPTY_CONTEXT
  expect(context.tokenTombstones).toHaveLength(1)
  // With one home away a read of all three can tell nothing of the first attempt.
  cluster.crash(cluster.hosts[2]!, 'reset', false)
  await cluster.time.runFor(2000)
  const retried = await cluster.time.runToCompletion(coordinator.put({ ...options, context, r: 'all' }))
  expect(retried.type).toBe('quorum-not-met')
  expect((await cluster.time.runToCompletion(coordinator.put({ ...options, context }))).type).toBe('stored')
  const found = await cluster.time.runToCompletion(coordinator.get(PUT))
  expect(found.type === 'found' && found.versions.map(({ dot }) => dot)).toEqual([
    first.type === 'stored' && first.version,
  ])
})

// Found by the simulator (seed 530542): a later write, which one home alone held, kept the retry of the first from being answered.
test('a retry of what every home has is answered, though what was found beside it comes too late', async () => {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const directory = { ...primary!.clusterView, epochBounds: epochBoundsIn(9) }
  const versionOf = (epoch: number): Version =>
    version({ actor: actorOf(epoch, Buffer.alloc(8, 1)), counter: 1 }, 'value')
  const retry = (first: Version) => {
    const plan = planFor(directory, PUT, 0)
    invariant('w' in plan, 'there is a quorum')
    const replicas: Pick<Replicas, 'write' | 'reachable' | 'onChange'> = {
      reachable: () => true,
      onChange: () => () => {},
      write: (member, { keyState }, _hintFor, _deadlineAt, done) =>
        done(keyState.versions.length > 0 && member !== 'x' ? { type: 'refused', reason: 'too-late' } : WRITTEN),
    }
    const deps = {
      replicas: replicas as Replicas,
      clock: STILL_CLOCK,
      clusterView: () => directory,
      notServing: () => null,
      dotAllocator: new DotAllocator(new SeededRandom(1), () => 9),
      hedgeMs: 100,
      keepHint: () => {},
      onEverywhere: () => {},
      inProgress: () => () => {},
    }
    const keyState = mergeKeyStates(write(first), write(versionOf(6)), 'siblings')
    const reach = new QuorumReachability(deps.replicas, STILL_CLOCK, 100)
    return writeAgain(deps, reach, { plan, explanation: null }, { version: first, keyState, intent: 'repair' })
  }
  expect((await retry(versionOf(5))).result.verdict.state).toBe('met')
  expect((await retry(versionOf(7))).result.verdict.state).toBe('lost')
})

test('a write that two nodes took is found by the tag that either gave', async () => {
  const cluster = new SimulatedCluster({ seed: 1, nodes: 3, partitions: 4 })
  cluster.startAll()
  expect(await cluster.untilServing()).toBe(true)
  const [one, other] = cluster.hosts.map(({ node }) => node!.coordinator)
  const options = { ...PUT, idempotencyKey: 'once' }
  const stored = await cluster.time.runToCompletion(Promise.all([one!.put(options), other!.put(options)]))
  const tokens = stored.map((outcome) => (outcome.type === 'stored' ? outcome.etag : null))
  const found = await cluster.time.runToCompletion(one!.get(PUT))
  invariant(found.type === 'found', 'it is there')
  expect(tokens).toContain(found.etag)
  const duplicate = tokens.find((token) => token !== found.etag) ?? ''
  expect([...(found.aliases ?? [])]).toEqual([[duplicate, found.etag]])
  const precondition = { type: 'match', etags: [duplicate] } as const
  expect((await cluster.time.runToCompletion(other!.delete({ ...PUT, precondition }))).type).toBe('deleted')
})

// In an `lww` bucket; its client was told of one sibling, and of no tag.
test('a write that loses to a later one has a tag of its own', async () => {
  const first = await putWhile(
    () => false,
    () => WRITTEN,
  )
  invariant(first.type === 'stored', 'it is')
  const { version: dot, etag } = first
  const loser = await putWhile(
    () => false,
    () => ({ ...WRITTEN, refused: [dot] }),
  )
  expect(loser).toMatchObject({ type: 'stored', version: dot, siblings: 1, etag })
  expect(etag).toBe(formatDot(dot))
})

test('a deletion whose context would fit no token is refused as a write is, and deletes nothing', async () => {
  const cluster = new SimulatedCluster({ seed: 1, nodes: 3, partitions: 4 })
  cluster.startAll()
  expect(await cluster.untilServing()).toBe(true)
  const { coordinator } = cluster.hosts[0]!.node!
  const first = await cluster.time.runToCompletion(coordinator.put(PUT))
  invariant(first.type === 'stored', 'it is there')
  const seen = DotSet.of(...Array.from({ length: 3000 }, (_, i) => ({ ...first.version, counter: 3 * i + 1 })))
  const context = { ...first.context, seen }
  for (const outcome of [coordinator.put({ ...PUT, context }), coordinator.delete({ ...PUT, context })])
    expect((await cluster.time.runToCompletion<{ type: string }>(outcome)).type).toBe('context-too-large')
  expect((await cluster.time.runToCompletion(coordinator.get(PUT))).type).toBe('found')
})

test('metadata in another order is the same body', () => {
  const content = (...meta: readonly [string, string][]): Content => ({ contentType: '', meta, bytes: Buffer.of(1) })
  const [a, b] = [['a', '1'] as const, ['b', '2'] as const]
  const marks = [content([...a], [...b]), content([...b], [...a])].map((each) =>
    idempotencyTokenOf('b', 'k', 'once', each),
  )
  expect(marks[0]).toEqual(marks[1])
})
