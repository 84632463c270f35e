// A bug fails a simulation wherever it is thrown, and whoever catches it.

import { describe, expect, test, vi } from 'vitest'
import { invariant, onBug, QuorateError, race, reportIfBug } from '../../src/errors.ts'
import { TombstoneGc } from '../../src/dynamo/repair/tombstone-gc.ts'
import { Judge, WORKLOADS } from '../../scripts/simulator/crash-points/sweep.ts'
import { runSeed } from '../../src/simulator/run.ts'
import { SimulatedCluster } from '../../src/simulator/simulated-cluster.ts'
import { VirtualTime } from '../../src/simulator/machines/virtual-clock.ts'
import { Storage } from '../../src/dynamo/storage/storage.ts'
import { ValueSpiller } from '../../src/dynamo/storage/values/value-spiller.ts'
import { FRAME_CODEC } from '../../src/server/node/peer-protocol.ts'

const breakSilently = (): Promise<void> => Promise.try(() => invariant(false, 'planted')).catch(() => {})

describe('a simulated cluster stops', () => {
  async function runCluster(): Promise<void> {
    const cluster = new SimulatedCluster({ seed: 1, nodes: 3, partitions: 8 })
    cluster.startAll()
    await cluster.untilServing()
    await cluster.time.runFor(10_000)
  }

  test('for an error in a background loop', async () => {
    vi.spyOn(TombstoneGc.prototype, 'pass').mockRejectedValue(new Error('planted'))
    await expect(runCluster()).rejects.toThrow('planted')
  })

  test('for an error in a loop of the storage, which is not a failed disk', async () => {
    vi.spyOn(ValueSpiller.prototype, 'run').mockRejectedValue(new TypeError('planted'))
    await expect(runCluster()).rejects.toThrow('planted')
  })

  test('for an error while a node starts', async () => {
    vi.spyOn(Storage, 'open').mockRejectedValue(new RangeError('planted'))
    await expect(runCluster()).rejects.toThrow('planted')
  })

  test("for an error in the handler of a peer's request", async () => {
    const cluster = new SimulatedCluster({ seed: 1, nodes: 3, partitions: 8 })
    cluster.startAll()
    await cluster.untilServing()
    const [asker, peer] = cluster.hosts
    vi.spyOn(peer.node.components.buckets, 'mergeMessage').mockImplementation(() => {
      throw new TypeError('planted')
    })
    const synced = asker.node.components.pushPull.sync(peer.name, 'settings', null)
    await expect(cluster.time.runToCompletion(synced)).rejects.toThrow('planted')
  })
})

test('virtual time stops at a broken invariant that a timer catches', async () => {
  const time = new VirtualTime()
  time.after(5, () => void breakSilently())
  await expect(time.runFor(10)).rejects.toThrow('invariant broken: planted')
  expect(time.now).toBe(5)
})

test('virtual time stops at an error in a promise that has lost a race', async () => {
  const time = new VirtualTime()
  const loser = Promise.withResolvers()
  time.after(5, () => loser.reject(new TypeError('planted')))
  expect(await race([Promise.resolve('won'), loser.promise])).toBe('won')
  await expect(time.runFor(10)).rejects.toThrow('planted')
})

test('a seed reports a broken invariant that a background loop catches, once', async () => {
  vi.spyOn(TombstoneGc.prototype, 'pass').mockImplementation(breakSilently)
  const { violations } = await runSeed(1)
  expect(violations).toMatchObject([
    { guarantee: 'crash', what: expect.stringContaining('invariant broken: planted') as string },
  ])
})

test('a seed fails when a node sends a frame that its peer would reject', async () => {
  const { replies } = FRAME_CODEC
  const pack = replies.pack.bind(replies)
  vi.spyOn(replies, 'pack').mockImplementation((head, reply) =>
    pack(head, reply.type === 'write' ? { ...reply, siblings: -1 } : reply),
  )
  const { violations } = await runSeed(1)
  expect(violations[0]).toMatchObject({
    guarantee: 'crash',
    what: expect.stringMatching(/a node sent a frame that .+ would reject: malformed frame/) as string,
  })
})

test('a crash point of the storage fails for a broken invariant that is caught', async () => {
  const judge = new Judge()
  const [point] = await judge.points(WORKLOADS[0].name, 1)
  const open = Storage.open.bind(Storage)
  vi.spyOn(Storage, 'open').mockImplementation((options) => breakSilently().then(() => open(options)))
  expect((await judge.judge(point))?.what).toContain('invariant broken: planted')
})

test('failures of peers and disks are not bugs, but the misuse of an API is', () => {
  const bugs: unknown[] = []
  using _listening = onBug((bug) => bugs.push(bug))
  const misuse = Object.assign(new RangeError('out of range'), { code: 'ERR_OUT_OF_RANGE' })
  reportIfBug(new QuorateError('timeout', 'no reply'))
  reportIfBug(Object.assign(new Error('full'), { code: 'ENOSPC' }))
  reportIfBug(misuse)
  expect(bugs).toEqual([misuse])
})
