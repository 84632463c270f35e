// Listings against mock primary replicas: validation of their pages, cursors and timeouts.

import { expect, test } from 'vitest'
import { hexOf } from '../../src/core/hash64.ts'
import { keyHash, partitionOfHash } from '../../src/core/ring/key-hash.ts'
import { list, type ListingDeps } from '../../src/coordinator/listing.ts'
import type { ListOptions, ListOutcome } from '../../src/coordinator/operations.ts'
import type { Replicas } from '../../src/coordinator/replicas.ts'
import type { Clock } from '../../src/ports/clock.ts'
import type { ListReply, ListRequest } from '../../src/protocol/messages.ts'
import { memoryPrimaries, PARTITIONS, STILL_CLOCK, TURNING_CLOCK } from '../replica/memory-primary.ts'

const KEYS = ['k1', 'k2', 'k3', 'k4', 'k5']

function honest({ partition, after, limit }: Omit<ListRequest, 'type'>): ListReply {
  const places = KEYS.map((key) => ({ hash: keyHash('b', key), key }))
    .filter(({ hash }) => partitionOfHash(hash, PARTITIONS) === partition >> 4)
    .map(({ hash, key }) => ({ hash: hexOf(hash), key, digest: 'd', live: true }))
    .filter(
      (place) => after === null || place.hash > after.hash || (place.hash === after.hash && place.key > after.key),
    )
    .sort((a, b) => (a.hash < b.hash ? -1 : 1))
  return { type: 'list', bootstrapping: false, keys: places.slice(0, limit), more: places.length > limit }
}

async function listed(
  limit: number,
  answer: (member: string, ask: Omit<ListRequest, 'type'>) => ListReply,
  more: Partial<ListOptions> = {},
  clock: Clock = STILL_CLOCK,
): Promise<ListOutcome> {
  const [primary] = await memoryPrimaries(['x', 'y', 'z'])
  const deps: Partial<ListingDeps> = {
    clusterView: () => primary!.clusterView,
    notServing: () => null,
    clock,
    replicas: { reachable: () => true } as unknown as Replicas,
    askPrimary: async (member, ask) => answer(member, ask),
  }
  return list(deps as ListingDeps, { bucket: 'b', prefix: '', limit, cursor: null, timeoutMs: 1000, ...more })
}

const sorted = (outcome: ListOutcome): readonly string[] =>
  outcome.type === 'page' ? outcome.keys.toSorted() : [outcome.type]

test('keys on which the primaries agree are listed', async () =>
  expect(sorted(await listed(10, (_, ask) => honest(ask)))).toEqual(KEYS))

const MADE_UP: readonly [string, (reply: ListReply) => ListReply][] = [
  ['is truncated before its first key', (reply) => ({ ...reply, keys: [], more: true })],
  ['has an invalid hash', (reply) => ({ ...reply, keys: [{ hash: 'zz', key: 'a', digest: 'd', live: true }] })],
  ['is out of order', (reply) => ({ ...reply, keys: reply.keys.toReversed().concat(reply.keys) })],
]
for (const [what, garble] of MADE_UP) {
  test(`a page that ${what} is ignored, and another primary is asked`, async () => {
    const outcome = await listed(10, (member, ask) => (member === 'y' ? garble(honest(ask)) : honest(ask)))
    expect(sorted(outcome)).toEqual(KEYS)
  })
}

test('a prefetch that fails after the listing has returned causes no unhandled rejection', async () => {
  const outcome = await listed(1, (_, ask) => {
    if (ask.partition >> 4 === PARTITIONS - 1) throw new Error('a bug')
    return honest(ask)
  })
  await new Promise((resolve) => setImmediate(resolve))
  expect(outcome.type).toBe('page')
})

const cursorOf = (outcome: ListOutcome): string | null => (outcome.type === 'page' ? outcome.cursor : null)

test('a cursor continues its own listing, and is refused for another bucket or prefix', async () => {
  const first = await listed(2, (_, ask) => honest(ask))
  const cursor = cursorOf(first)
  expect(cursor).not.toBeNull()
  const rest = await listed(10, (_, ask) => honest(ask), { cursor })
  expect([...sorted(first), ...sorted(rest)].toSorted()).toEqual(KEYS)
  const asked: Omit<ListRequest, 'type'>[] = []
  const note = (_: string, ask: Omit<ListRequest, 'type'>): ListReply => {
    asked.push(ask)
    return honest(ask)
  }
  for (const other of [{ bucket: 'c' }, { prefix: 'k' }, { bucket: 'bk' }])
    expect(await listed(10, note, { cursor, ...other }), JSON.stringify(other)).toEqual({ type: 'bad-cursor' })
  expect(asked).toEqual([])
})

test('a cursor with a key that peers could not decode is refused', async () => {
  const cursor = cursorOf(await listed(2, (_, ask) => honest(ask))) as string
  const head = Buffer.from(cursor, 'base64url').subarray(0, 24)
  const forged = (key: string | Buffer): string => Buffer.concat([head, Buffer.from(key)]).toString('base64url')
  const fails = (_: string): ListReply => {
    throw new Error('no primary should be asked')
  }
  const bad = [forged('a'.repeat(1025)), forged('€'.repeat(342)), forged(Buffer.of(0xff)), forged(''.padEnd(2000, 'a'))]
  const foreign = [Buffer.from('0'.repeat(16) + 'a'.repeat(2000)).toString('base64url'), 'nonsense', `${cursor}=`]
  for (const text of [...bad, ...foreign])
    expect(await listed(10, fails, { cursor: text }), text).toEqual({ type: 'bad-cursor' })
  expect((await listed(10, (_, ask) => honest(ask), { cursor: forged('€'.repeat(341)) })).type).toBe('page')
})

test('a listing that finds nothing by half time returns a cursor, so that the next page makes progress', async () => {
  let nowMs = 0
  const nothing = (): ListReply => ({ type: 'list', bootstrapping: false, keys: [], more: false })
  const slow = (): ListReply => {
    nowMs += 100
    return nothing()
  }
  const clock = { ...STILL_CLOCK, monotonic: () => nowMs }
  const first = await listed(10, slow, {}, clock)
  expect(first).toMatchObject({ type: 'page', keys: [], more: true })
  nowMs = 0
  expect(await listed(10, nothing, { cursor: cursorOf(first) }, clock)).toMatchObject({ keys: [], more: false })
})

test('a listing that restarts after a membership change keeps its original deadline', async () => {
  const { clusterView } = (await memoryPrimaries(['x', 'y', 'z']))[0]!
  let nowMs = 0
  const deadlines: number[] = []
  const deps: Partial<ListingDeps> = {
    clusterView: () => ({ ...clusterView, membersDigest: `as of ${nowMs}` }),
    notServing: () => null,
    clock: { ...STILL_CLOCK, monotonic: () => nowMs },
    replicas: { reachable: () => true } as unknown as Replicas,
    askPrimary: async (_member, _ask, deadlineAt) => {
      deadlines.push(deadlineAt)
      nowMs++
      return null
    },
  }
  const outcome = await list(deps as ListingDeps, {
    bucket: 'b',
    prefix: '',
    limit: 10,
    cursor: null,
    timeoutMs: 1000,
  })
  expect(outcome.type).toBe('quorum-not-met')
  expect(Math.max(...deadlines)).toBe(1000)
})

// At R=1 the listing needs only local data, so it never waits for I/O.
test('a purely local listing yields to the event loop', async () => {
  let [nowMs, turns] = [0, 0]
  const after: Clock['after'] = (delayMs, callback) => {
    turns++
    return TURNING_CLOCK.after(delayMs, callback)
  }
  const slow = (_: string, ask: Omit<ListRequest, 'type'>): ListReply => {
    nowMs += 20
    return honest(ask)
  }
  expect(sorted(await listed(10, slow, { r: 1 }, { ...STILL_CLOCK, monotonic: () => nowMs, after }))).toEqual(KEYS)
  expect(turns).toBeGreaterThan(0)
})
