// Tombstone GC scans only the leaves that may be due. It must miss nothing, and scan nothing else.
import * as fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { IDEMPOTENCY_WINDOW_MS } from '../../../src/core/at-most-once/tokens.ts'
import { lastActorOf } from '../../../src/core/causality/actor.ts'
import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { decodeRecord } from '../../../src/core/causality/record-encoding.ts'
import type { Clock } from '../../../src/support/ports/clock.ts'
import { TombstoneGc } from '../../../src/dynamo/repair/tombstone-gc.ts'
import { ReportedClocks } from '../../../src/dynamo/repair/reported-clocks.ts'
import { PurgeFloors } from '../../../src/dynamo/replica/purge-floors.ts'
import {
  A,
  B,
  keyIn,
  type MemoryPrimary,
  memoryPrimaries,
  NOW_MS,
  STILL_CLOCK,
  version,
  write,
} from '../replica/memory-primary.ts'
import { keyedToken } from '../../core/at-most-once/keyed-token.ts'

const PEERS = ['y', 'z'] as const
const NEVER = new AbortController().signal

class PurgingPrimary {
  readonly primary: MemoryPrimary
  readonly reported = new ReportedClocks()
  readonly tombstoneGc: TombstoneGc
  readonly purgeFloors: PurgeFloors
  // Later than the versions' timestamps by more than the two clock bounds for which a tombstone is kept.
  nowMs = NOW_MS + 1001
  isClockOff = false
  /** The peers that do not say how far their log is durable. */
  readonly silent = new Set<string>()
  readonly recordsAtStores: number[] = []
  #counter = 0

  constructor(primary: MemoryPrimary) {
    this.primary = primary
    const clock: Clock = {
      ...STILL_CLOCK,
      now: () => this.nowMs,
      after: (_delayMs, callback) => {
        const handle = setImmediate(callback)
        return { cancel: () => clearImmediate(handle) }
      },
    }
    const { storage, replica, indexes, clusterView } = primary
    const deps = { storage, replica, indexes, clusterView: () => clusterView, reported: this.reported }
    this.purgeFloors = new PurgeFloors(storage, (bucket) => clusterView.settingsOf(bucket))
    this.tombstoneGc = new TombstoneGc({
      losses: { isLost: () => false },
      ...deps,
      purgeFloors: this.purgeFloors,
      clock,
      clockBoundMs: 500,
      mayMark: () => true,
      seePosition: (member) => Promise.resolve(!this.silent.has(member)),
      storeWatermarks: () => this.recordsAtStores.push(this.records().length),
      steadyNow: () => clock.now(),
      isClockConfirmed: () => !this.isClockOff,
    })
  }

  static async open(partitions?: number): Promise<PurgingPrimary> {
    const [x] = await memoryPrimaries(['x', ...PEERS], undefined, partitions)
    return new PurgingPrimary(x!)
  }

  /** Makes each wait for the WAL last until `meanwhile` has ended. */
  duringSyncs(meanwhile: () => unknown) {
    vi.spyOn(this.primary.storage, 'isSynced').mockReturnValue(false)
    return vi.spyOn(this.primary.storage, 'synced').mockImplementation(async () => {
      await meanwhile()
    })
  }

  async put(
    number: number,
    text: string | null,
    how: { isBlind?: boolean; ttlMs?: number | undefined; token?: number | undefined } = {},
  ): Promise<void> {
    const key = keyIn(this.primary.clusterView, number)
    const { keyState } = await this.primary.replica.localRead(key, false)
    const id = String(how.token ?? 0).padStart(16, '0')
    const token = how.token === undefined ? null : keyedToken(id)
    const expiresAtMs = how.ttlMs === undefined ? null : this.nowMs + how.ttlMs
    const made = {
      ...version({ actor: ++this.#counter % 2 === 0 ? A : B, counter: this.#counter }, text, token),
      expiresAtMs,
    }
    await this.primary.receive(key, write(made, how.isBlind ? undefined : keyState?.seen))
  }

  /** Makes the peer report the same clocks that this replica has now. */
  report(peer: (typeof PEERS)[number]): void {
    const { storage } = this.primary
    for (const partition of storage.partitions())
      this.reported.report(partition, peer, `storage of ${peer}`, storage.clockOf(partition).clone())
  }

  pass(): Promise<void> {
    return this.tombstoneGc.pass(NEVER)
  }

  /** Every stored record, as text. */
  records(): string[] {
    const { memtable } = this.primary.storage
    return memtable
      .partitions()
      .flatMap((partition) =>
        [...memtable.scan(partition, null)].map(({ key, bytes }) => `${key} ${JSON.stringify(decodeRecord(bytes))}`),
      )
  }
}

describe('tombstone GC', () => {
  it('purges only after it has seen and stored the positions of the peers that have reported', async () => {
    const primary = await PurgingPrimary.open()
    await primary.put(1, null)
    primary.silent.add('z')
    for (const peer of PEERS) primary.report(peer)
    await primary.pass()
    expect(primary.recordsAtStores).toEqual([])

    primary.silent.clear()
    primary.reported.dropUnwitnessed('z')
    await primary.pass()
    expect(primary.records()).toHaveLength(1)

    primary.report('z')
    await primary.pass()
    expect([primary.recordsAtStores, primary.records()]).toEqual([[1], []])
  })

  it("purges a tombstone below a feed's floor as soon as the peers have retired the same actors", async () => {
    const primary = await PurgingPrimary.open()
    const { replica, clusterView } = primary.primary
    const { bucket, partition } = keyIn(clusterView, 1)
    const reportAll = () => PEERS.forEach((peer) => primary.report(peer))
    primary.purgeFloors.follow([bucket])
    await primary.put(1, null)
    reportAll()
    await primary.pass()
    replica.sync.joinClock(partition, DotSet.retiredUpTo(lastActorOf(1)))
    reportAll()
    replica.sync.joinClock(partition, DotSet.retiredUpTo(lastActorOf(2)))
    primary.nowMs += 60_000
    await primary.pass()
    expect(primary.records()).toHaveLength(1)
    reportAll()
    await primary.pass()
    expect(primary.records()).toHaveLength(0)
  })

  it('purges no expired value while its clock disagrees with the peers', async () => {
    const primary = await PurgingPrimary.open()
    await primary.put(1, 'for an hour', { ttlMs: 3_600_000 })
    for (const peer of PEERS) primary.report(peer)
    primary.nowMs += 7_200_000
    primary.isClockOff = true
    await primary.pass()
    expect(primary.records()).toHaveLength(1)
    primary.isClockOff = false
    await primary.pass()
    expect(primary.records()).toHaveLength(0)
  })

  it('waits for the WAL once for many partitions', async () => {
    const x = await PurgingPrimary.open(64)
    for (let i = 0; i < 500; i++) await x.put(i, null)
    for (const peer of PEERS) x.report(peer)
    const synced = x.duringSyncs(() => {})
    await x.pass()
    expect(x.records()).toEqual([])
    expect(synced).toHaveBeenCalledTimes(2)
  })

  it('keeps a tombstone that arrived during the wait for the WAL, because it may not be durable here', async () => {
    const x = await PurgingPrimary.open(1)
    await x.put(1, null)
    const synced = x.duringSyncs(async () => {
      await x.put(2, null)
      for (const peer of PEERS) x.report(peer)
      await x.reported.witness(async () => true)
    })
    await x.pass()
    expect(x.records()).toEqual([expect.stringMatching(/^k2 /)])
    synced.mockResolvedValue()
    await x.pass()
    expect(x.records()).toEqual([])
  })

  it('does not use a copy of the clock from before a change of the members', async () => {
    const x = await PurgingPrimary.open()
    await x.put(1, null)
    for (const peer of PEERS) x.report(peer)
    x.duringSyncs(() => (x.primary.storageId = 'another storage'))
    await x.pass()
    expect(x.records()).toHaveLength(1)
    await x.pass()
    expect(x.records()).toHaveLength(0)
  })

  it('strips a record without a WAL entry, and defers the entry of a purge', async () => {
    const x = await PurgingPrimary.open(1)
    const { storage, clusterView } = x.primary
    const { partition, bucket, key } = keyIn(clusterView, 1)
    for (const text of ['first', 'second']) await x.put(1, text)
    await x.put(2, null)
    for (const peer of PEERS) x.report(peer)
    const before = storage.memtable.get(partition, bucket, key)!
    const logged = vi.spyOn(storage, 'putRecord')
    await x.pass()
    const after = storage.memtable.get(partition, bucket, key)!
    expect([before, after].map(({ bytes }) => decodeRecord(bytes).span === null)).toEqual([false, true])
    expect(after.lsn).toBe(before.lsn)
    expect(logged.mock.calls).toEqual([[partition, bucket, 'k2', null, [], null, true]])
  })

  it('logs the removal of a token tombstone, which is part of the Merkle digest', async () => {
    const x = await PurgingPrimary.open(1)
    const { storage, indexes } = x.primary
    await x.put(1, 'first', { token: 1 })
    await x.put(1, 'second')
    for (const peer of PEERS) x.report(peer)
    const { partition } = keyIn(x.primary.clusterView, 1)
    const [root, lsn] = [indexes.tree(partition).rootHex, storage.lastLsn]
    x.nowMs += 2 * IDEMPOTENCY_WINDOW_MS
    await x.pass()
    expect(storage.lastLsn).toBe(lsn + 1)
    expect(indexes.tree(partition).rootHex).not.toBe(root)
  })

  it('leaves nothing that a full scan would prune', async () => {
    const step = fc.oneof(
      {
        weight: 4,
        arbitrary: fc.record({
          do: fc.constant('put' as const),
          key: fc.nat(6),
          isBlind: fc.boolean(),
          ttlMs: fc.option(fc.nat(9000), { nil: undefined }),
          token: fc.option(fc.nat(3), { nil: undefined }),
        }),
      },
      { weight: 2, arbitrary: fc.record({ do: fc.constant('delete' as const), key: fc.nat(6) }) },
      {
        weight: 2,
        arbitrary: fc.record({
          do: fc.constant('report' as const),
          peers: fc.constantFrom(PEERS, PEERS, ['y'] as const),
        }),
      },
      {
        weight: 2,
        arbitrary: fc.record({
          do: fc.constant('time' as const),
          ms: fc.oneof(fc.nat(4000), fc.constant(IDEMPOTENCY_WINDOW_MS)),
        }),
      },
      { weight: 3, arbitrary: fc.record({ do: fc.constant('pass' as const) }) },
    )
    let purged = 0
    await fc.assert(
      fc.property(fc.array(step, { minLength: 10, maxLength: 60, size: 'max' }), async (steps) => {
        const x = await PurgingPrimary.open()
        for (const one of steps) {
          if (one.do === 'put') await x.put(one.key, 'v', one)
          else if (one.do === 'delete') await x.put(one.key, null)
          else if (one.do === 'report') for (const peer of one.peers) x.report(peer)
          else if (one.do === 'time') x.nowMs += one.ms
          else await x.pass()
        }
        // One pass may enable more pruning in the next.
        await x.pass()
        await x.pass()
        const left = x.records()
        purged += x.tombstoneGc.purged
        for (const partition of x.primary.storage.partitions()) x.primary.indexes.forget(partition)
        await x.pass()
        expect(x.records()).toEqual(left)
      }),
    )
    expect(purged).toBeGreaterThan(0)
  })

  it('scans only the leaves that changed', async () => {
    const x = await PurgingPrimary.open()
    const keys = 3000
    for (let i = 0; i < keys; i++) await x.put(i, 'first', { ttlMs: i < 10 ? 5000 : 3_600_000 })
    for (const peer of PEERS) x.report(peer)
    const sift = vi.spyOn(x.primary.storage.memtable, 'scanMatching')
    const lookedThrough = async (): Promise<number> => {
      sift.mockClear()
      await x.pass()
      return sift.mock.calls.length
    }
    expect(await lookedThrough()).toBe(x.primary.storage.partitions().length)
    expect(await lookedThrough()).toBe(0)
    for (let i = 101; i < 108; i += 2) await x.put(i, 'second')
    const changed = await lookedThrough()
    expect(changed).toBeGreaterThan(0)
    expect(changed).toBeLessThanOrEqual(4)
    expect(await lookedThrough(), 'the records are waiting for the peers').toBe(0)
    for (const peer of PEERS) x.report(peer)
    expect(await lookedThrough(), 'the peers have reported the new dots').toBe(changed)
    expect(await lookedThrough()).toBe(0)
    x.nowMs += 10_000
    expect(await lookedThrough()).toBeLessThanOrEqual(10)
    expect(x.tombstoneGc.purged).toBe(10)
  })

  it('yields during a long scan, and keeps the writes made meanwhile', async () => {
    const x = await PurgingPrimary.open()
    // An odd number, so that each key is overwritten by the other actor.
    const keys = 2001
    for (let i = 0; i < 2 * keys; i++) await x.put(i % keys, `put ${i}`)
    for (const peer of PEERS) x.report(peer)
    let iterations = 0
    const others = async (): Promise<void> => {
      for (; !isOver; iterations++) {
        await x.put(iterations % keys, iterations % 3 === 0 ? null : 'later')
        await new Promise((resolve) => setImmediate(resolve))
      }
    }
    let isOver = false
    const busy = others()
    await x.pass()
    isOver = true
    await busy
    expect(iterations).toBeGreaterThan(2)
    for (const peer of PEERS) x.report(peer)
    await x.pass()
    await x.pass()
    const left = x.records()
    for (const partition of x.primary.storage.partitions()) x.primary.indexes.forget(partition)
    await x.pass()
    expect(x.records()).toEqual(left)
    const live = left.filter((record) => !record.includes('"content":null'))
    expect(live).toHaveLength(left.length)
  })
})
