// A round in key order with one tally for each set of replicas, against the same round with one for each partition.

import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { hexOf } from '../../../src/core/hash64.ts'
import { DEFAULT_BUCKET } from '../../../src/core/membership/bucket-settings.ts'
import { keyHash } from '../../../src/core/ring/key-hash.ts'
import { type PartitionId, partitionOf } from '../../../src/core/ring/partition.ts'
import { Ring } from '../../../src/core/ring/ring.ts'
import type { ListOptions } from '../../../src/dynamo/coordinator/operations.ts'
import { PageMemory } from '../../../src/dynamo/coordinator/listing/page-memory.ts'
import { startOf } from '../../../src/dynamo/coordinator/listing/scan-order.ts'
import { type ScanDeps, type Scanned, ScanRound } from '../../../src/dynamo/coordinator/listing/scan-round.ts'
import { FanOut } from '../../../src/dynamo/coordinator/replicas/fan-out.ts'
import type { RequestFailure } from '../../../src/dynamo/coordinator/replicas/replica-answers.ts'
import type { ScanReply, ScanRequest } from '../../../src/support/protocol/listing-messages.ts'
import { memoryPrimaries, STILL_CLOCK } from '../replica/memory-primary.ts'

const NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g']
const PARTITIONS = 32
const KEYS = Array.from({ length: 60 }, (_, i) => `k${i}`).sort()
const { clusterView: VIEW } = (await memoryPrimaries(['a']))[0]!

const sometimes = <T>(rare: fc.Arbitrary<T[]>): fc.Arbitrary<T[]> =>
  fc.oneof({ arbitrary: fc.constant([]), weight: 2 }, rare)
const somePartitions = sometimes(fc.uniqueArray(fc.nat(PARTITIONS - 1), { maxLength: 4 }))
const member = fc.record({
  state: fc.constantFrom('up', 'up', 'up', 'up', 'up', 'up', 'slow', 'failing', 'unreachable'),
  bootstrapping: somePartitions,
  resyncing: somePartitions,
  lacks: sometimes(fc.subarray(KEYS, { maxLength: 5 })),
})
const scene = fc.record({
  size: fc.integer({ min: 1, max: 6 }),
  change: fc.constantFrom('none', 'streaming', 'cutover'),
  members: fc.array(member, { minLength: NAMES.length, maxLength: NAMES.length }),
  n: fc.constantFrom(1, 3, 3),
  r: fc.constantFrom(1, 2, 2, 3),
  eviction: fc.boolean(),
  isSalvage: fc.constantFrom(false, false, true),
  limit: fc.constantFrom(5, 40, 100),
})
type Scene = typeof scene extends fc.Arbitrary<infer T> ? T : never

function ringOf({ size, change }: Scene): Ring {
  const layoutOf = (count: number) => ({
    ringMembers: NAMES.slice(0, count).map((name) => ({ name, weight: 1, zone: '' })),
  })
  const pending = change === 'none' ? null : { layout: layoutOf(size + 1), isRead: change === 'cutover' }
  return new Ring([layoutOf(size)], PARTITIONS, pending)
}

function replyOf(given: Scene, ring: Ring, name: string, request: ScanRequest): ScanReply | RequestFailure {
  const own = given.members[NAMES.indexOf(name)]!
  if (own.state === 'failing') return { type: 'failed' }
  const asked = request.partitions.length > 0 ? request.partitions : ring.partitionIds(given.n)
  const among = (numbers: number[]): PartitionId[] => asked.filter((id) => numbers.includes(partitionOf(id)))
  const bootstrapping = among(own.bootstrapping)
  const listed = asked.filter((id) => request.salvage || !bootstrapping.includes(id))
  const held = KEYS.filter((key) => listed.includes(ring.partitionIdOf('b', key, given.n)) && !own.lacks.includes(key))
  const keys = held
    .slice(0, request.limit)
    .map((key) => ({ hash: hexOf(keyHash('b', key)), key, digest: '', live: true }))
  const end = held.length > keys.length ? { hash: keys.at(-1)!.hash, key: keys.at(-1)!.key } : null
  return { type: 'scan', keys, end, bootstrapping, resyncing: among(own.resyncing) }
}

async function run(given: Scene, ring: Ring, sharesTallies: boolean) {
  const { n, r, eviction, isSalvage, limit } = given
  const inState = (state: string) => new Set(NAMES.filter((_, at) => given.members[at]!.state === state))
  const requests: unknown[] = []
  const answer = async (name: string, request: ScanRequest) => {
    requests.push([name, request.partitions.length > 0 ? request.partitions : ring.partitionIds(n), request.limit])
    return replyOf(given, ring, name, request)
  }
  const replicas = {
    reachable: (name: string) => !inState('unreachable').has(name),
    slow: inState('slow'),
    distances: new Map(),
    unwritable: new Set(),
    catchingUp: new Set(),
    call: (name: string, request: ScanRequest, _: unknown, done: () => void) => void answer(name, request).then(done),
  } as unknown as ScanDeps['replicas']
  const range = { start: '', end: null, isDescending: false }
  const plan = {
    view: { ...VIEW, ring, settingsOf: () => ({ settings: { ...DEFAULT_BUCKET, n, eviction }, version: 0 }) },
    query: { bucket: 'b', prefix: '', membersDigest: '', settingsVersion: 0, range },
    required: isSalvage ? 1 : Math.min(r, ring.effectiveN(n)),
    isSalvage,
    isForDeletion: false,
    sharesTallies,
    wantsLines: false,
    halfTimeAt: 500,
    slow: new Set<string>(),
    faults: new Map<string, string>(),
    memory: new PageMemory({} as ListOptions, 'a'),
  }
  const deps: ScanDeps = { replicas, listHere: (request) => answer('a', request) }
  const scope = { after: startOf(0, PARTITIONS), span: Infinity, limit }
  const scanned = await new Promise<Scanned>((resolve) => {
    new FanOut(STILL_CLOCK, 1000, 250).run(new ScanRound(deps, plan, scope, resolve))
  })
  const candidates = scanned.candidates.map(({ key, isLive }) => [key, isLive])
  // A round that cannot pass a partition plans no requests for later ones, but a set has those from the start.
  return { ...scanned, candidates, requests: scanned.acknowledged === null ? requests : null }
}

test('shared tallies ask the same members for the same partitions, and give the same result', async () => {
  const property = fc.property(scene, async (given) => {
    const ring = ringOf(given)
    expect(await run(given, ring, true)).toEqual(await run(given, ring, false))
  })
  await fc.assert(property, { numRuns: 300 })
})
