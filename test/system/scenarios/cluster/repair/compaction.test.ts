// A compaction leaves no old value in any file, or says where one may remain. Every value holds a marker of its own, for
// which the tests search the disks.

import * as fc from 'fast-check'
import { assert, expect, test } from 'vitest'
import type { BucketSettings } from '../../../../../src/core/membership/bucket-settings.ts'
import { SeededRandom } from '../../../../../src/simulator/machines/seeded-random.ts'
import { type Host, SimulatedCluster } from '../../../../../src/simulator/simulated-cluster.ts'
import type { CompactionStatus } from '../../../../../src/support/schemas/compaction.ts'
import { update, valueOf } from '../data-types/data-type-helpers.ts'
import { BUCKET, nodeOf, Scenario } from '../scenario.ts'
import { intercept, put, run, valuesOf } from '../transactions/transaction-helpers.ts'

/** Only the compaction repairs and purges. */
const NO_REPAIR = { antiEntropyIntervalMs: 3_600_000, purgeIntervalMs: 3_600_000, hintIntervalMs: 3_600_000 }
const PADDING = '.'.repeat(100)

const markersIn = (text: string): string[] => [...new Set(text.match(/<<[a-z\d]+>>/g))].sort()

/** Includes the files that a power cut would bring back. */
function markersOn(hosts: readonly Host[]): string[] {
  const files = hosts.flatMap(({ disk }) => [...disk.image().values(), ...disk.syncedImage().values()])
  return markersIn(Buffer.concat(files).toString('latin1'))
}

/** Sends each request through another of the hosts, as a load balancer would. */
async function beginCompaction(hosts: readonly Host[]): Promise<CompactionStatus> {
  let status = await nodeOf(hosts[0]).compact()
  for (let at = 1; !status.done; at++) status = await nodeOf(hosts[at % hosts.length]).compact(status.id)
  return status
}

/** Resolves with the problems. */
async function compact(cluster: SimulatedCluster, through = cluster.serving): Promise<string[]> {
  const { erased, members } = await cluster.time.runToCompletion(beginCompaction(through), 120_000)
  const problems = members.flatMap((member) => member.problems)
  expect(erased).toBe(problems.length === 0)
  return problems
}

const BUCKETS: Readonly<Record<string, Partial<BucketSettings>>> = {
  siblings: { conflict: 'siblings' },
  feed: { conflict: 'lww', changesSeconds: 3600 },
  disk: { conflict: 'lww', values: 'disk' },
  cache: { conflict: 'lww', eviction: true, durability: 'memory' },
  atomic: { conflict: 'atomic' },
  set: { conflict: 'set' },
  map: { conflict: 'map' },
}

/** Random changes to a cluster, and the markers that each key should show after them. */
class Model {
  readonly #cluster: SimulatedCluster
  readonly #random: SeededRandom
  readonly #keys = new Map<string, string[]>()
  #changes = 0

  constructor(cluster: SimulatedCluster, random: SeededRandom) {
    this.#cluster = cluster
    this.#random = random
  }

  get live(): string[] {
    return [...this.#keys.values()].flat().sort()
  }

  async change(prefix: string): Promise<void> {
    const random = this.#random
    const { coordinator } = nodeOf(random.pick(this.#cluster.serving))
    const bucket = random.pick(Object.keys(BUCKETS))
    const marker = `<<${prefix}${++this.#changes}>>`
    const expires = random.chance(0.1)
    const key = expires ? `expiring${this.#changes}` : `${prefix}${random.integer(0, 4)}`
    const idempotency = random.chance(0.3) && { idempotencyKey: `call${this.#changes}` }
    const options = { bucket, key, timeoutMs: 4000, ...idempotency, ...(expires && { ttlMs: 50 }) }
    const held = this.#keys.get(`${bucket}/${key}`) ?? []
    let shown = [marker]
    let outcome
    if (held.length > 0 && random.chance(0.3)) {
      outcome = await coordinator.delete(options)
      shown = []
    } else if (bucket === 'set') {
      const remove = held.filter(() => random.chance(0.5))
      outcome = await coordinator.update({ ...options, add: [marker], remove })
      shown.push(...held.filter((element) => !remove.includes(element)))
    } else if (bucket === 'map') {
      outcome = await coordinator.update({ ...options, set: [['field', `"${marker}"`]], remove: [] })
    } else {
      const bytes = Buffer.from(marker + PADDING.repeat(random.pick([0, 1, 1, 8])))
      const content = { contentType: 'text/plain', meta: [], bytes }
      outcome = await coordinator.put({ ...options, content, ...(bucket === 'siblings' && { context: 'latest' }) })
    }
    assert.match(outcome.type, /^(stored|updated|deleted)$/)
    this.#keys.set(`${bucket}/${key}`, expires ? [] : shown.sort())
  }

  async clear(): Promise<void> {
    const bucket = this.#random.pick(Object.keys(BUCKETS))
    assert.equal(
      (await nodeOf(this.#cluster.serving[0]).clearBucket(bucket, { withoutAbsent: true })).type,
      'deleted',
      bucket,
    )
    for (const name of this.#keys.keys()) if (name.startsWith(`${bucket}/`)) this.#keys.set(name, [])
  }

  async expectReads(): Promise<void> {
    const { coordinator } = nodeOf(this.#cluster.serving[0])
    for (const [name, markers] of this.#keys) {
      const [bucket = '', key = ''] = name.split('/')
      const outcome = await coordinator.get({ bucket, key, timeoutMs: 4000 })
      assert.equal(outcome.type, markers.length > 0 ? 'found' : 'not-found', name)
      const values = outcome.type === 'found' ? outcome.versions.map(({ content }) => content!.bytes) : []
      assert.deepEqual(markersIn(Buffer.concat(values).toString()), markers, name)
    }
  }
}

test('the files hold exactly the live values, in every mode, after an outage and under writes', async () => {
  const cases = fc.record({
    seed: fc.nat(),
    nodes: fc.constantFrom(1, 3, 4),
    handoff: fc.boolean(),
    repairs: fc.boolean(),
  })
  const property = fc.property(cases, async ({ seed, nodes, handoff, repairs }) => {
    const timings = repairs ? {} : NO_REPAIR
    const cluster = new SimulatedCluster({ seed, nodes, partitions: 8, timings, repairOptions: { handoff } })
    const { time, hosts } = cluster
    const random = new SeededRandom(seed)
    const model = new Model(cluster, random)
    const change = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) await time.runToCompletion(model.change('old'))
    }
    cluster.startAll()
    await cluster.untilServing()
    for (const [bucket, settings] of Object.entries(BUCKETS))
      expect(await time.runToCompletion(nodeOf(hosts[0]).putBucket(bucket, settings))).toMatchObject({ type: 'ok' })
    await change(80)
    await time.runFor(1500)
    const away = nodes > 1 ? random.pick(hosts) : null
    if (away) cluster.crash(away, 'reset', true)
    await time.runFor(600)
    await change(50)
    await time.runToCompletion(model.clear())
    await time.runFor(60)
    if (away) cluster.start(away)
    await cluster.untilServing()
    const { live } = model
    expect(markersOn(hosts).length).toBeGreaterThan(live.length)

    const load = { isOn: true }
    const writing = (async () => {
      while (load.isOn) {
        await new Promise<void>((resolve) => hosts[0]!.process!.after(15, resolve))
        await model.change('new')
      }
    })()
    expect(await compact(cluster)).toEqual([])
    expect(markersOn(hosts).filter((marker) => marker.startsWith('<<old'))).toEqual(live)
    load.isOn = false
    await time.runToCompletion(writing)
    await time.runFor(200)
    for (const host of hosts) cluster.crash(host, 'reset', true)
    cluster.startAll()
    await cluster.untilServing()
    await time.runFor(1000)
    await time.runToCompletion(model.expectReads())
  })
  await fc.assert(property, { numRuns: 12, endOnFailure: true })
})

test('a removed element leaves a concurrent sibling, whose other elements stay until the key expires', async () => {
  const s = await Scenario.begin({ nodes: 3, bucket: { conflict: 'set' }, timings: NO_REPAIR })
  await update(s, s.r0, { add: ['<<removed>>', '<<kept>>'], w: 'all' })
  await s.cutOff(s.r2)
  await update(s, s.r0, { remove: ['<<removed>>'], add: ['<<added>>'] })
  await update(s, s.r2, { add: ['<<brief>>'], ttlMs: 8000, w: 'one', r: 'one' })
  await s.reunite()
  expect(await compact(s.cluster)).toEqual([])
  expect(markersOn(s.cluster.hosts)).toEqual(['<<added>>', '<<brief>>', '<<kept>>'])
  expect(await valueOf(s, s.r1)).toEqual(['<<added>>', '<<brief>>', '<<kept>>'])
  await s.cluster.time.runFor(8000)
  expect(await s.shows(s.r1)).toBeNull()
})

test('concurrent values of a field get a warning, and a delete that a compacted member has missed still holds', async () => {
  const s = await Scenario.begin({ nodes: 3, bucket: { conflict: 'map' }, timings: NO_REPAIR })
  await update(s, s.r0, { set: [['a', '"<<removed>>"']], w: 'all' })
  await s.cutOff(s.r2)
  await update(s, s.r0, { remove: ['a'], set: [['b', '1']] })
  await update(s, s.r2, { set: [['b', '2']], w: 'one', r: 'one' })
  await s.reunite()
  for (const host of s.cluster.hosts) await s.cluster.time.runToCompletion(nodeOf(host).repairNow())
  const { erased, members } = await s.cluster.time.runToCompletion(beginCompaction([s.r2]))
  expect(erased).toBe(true)
  expect(members[0]?.warnings).toEqual([expect.stringMatching(`concurrent values.* in "${BUCKET}"`)])
  await s.cutOff(s.r2)
  await s.delete(s.r0)
  await s.cluster.time.runToCompletion(beginCompaction([s.r2]))
  await s.reunite()
  expect(await compact(s.cluster)).toEqual([])
  expect(await s.shows(s.r2, { r: 'all' })).toBeNull()
  expect(markersOn(s.cluster.hosts)).toEqual([])
})

test('a committed transaction that nobody has released is completed, and transaction records get a warning', async () => {
  const s = await Scenario.begin({ nodes: 3, bucket: { conflict: 'atomic' }, timings: NO_REPAIR })
  await s.write(s.r0, '<<old>>', {}, 'b')
  let isLosing = true
  intercept(s.r0, ({ action }, send) => (isLosing && action === 'release' ? new Promise(() => {}) : send()))
  await run(s, s.r0, [put('a', '<<a>>'), put('b', '<<b>>'), put('~quorate/transactions/1', '{}')], { timeoutMs: 2000 })
  await s.cluster.time.runFor(50)
  isLosing = false
  const { erased, members } = await s.cluster.time.runToCompletion(beginCompaction([s.r1]))
  expect(erased).toBe(true)
  expect(members[0]?.warnings).toEqual([expect.stringContaining(`~quorate/transactions/ in "${BUCKET}"`)])
  expect(markersOn(s.cluster.hosts)).toEqual(['<<a>>', '<<b>>'])
  expect(await valuesOf(s, s.r1, 'a', 'b')).toEqual(['<<a>>', '<<b>>'])
})

/** A cluster whose value files hold a deleted value beside a live one. */
async function afterDelete(): Promise<Scenario> {
  const s = await Scenario.begin({ nodes: 3, bucket: { conflict: 'lww', values: 'disk' } })
  await s.write(s.r0, `<<live>>${PADDING}`, {}, 'live')
  await s.write(s.r0, `<<gone>>${PADDING}`)
  await s.until(() => s.cluster.hosts.every(({ node }) => node?.components?.storage.status.valueStats.values === 2))
  await s.delete(s.r0)
  await s.cluster.time.runFor(50)
  return s
}

const OBSTACLES: Readonly<Record<string, [RegExp, (s: Scenario) => unknown]>> = {
  'is down': [/is down/, (s) => s.kill(s.r2)],
  'is frozen': [/is down|does not answer/, ({ r2 }) => r2.process!.pause(600_000)],
  'has a full disk': [
    /free some space/,
    ({ r2: { disk } }) => (disk.faults = { ...disk.faults, capacityBytes: disk.usedBytes }),
  ],
  'has a quarantined file': [
    /keeps quarantine-/,
    async (s) => {
      await s.kill(s.r2)
      s.r2.disk.rotBeforeLastSync((name) => name.startsWith('log-'))
      await s.restart(s.r2)
      await s.untilFull(s.r2)
    },
  ],
  'is rebuilding': [
    /is rebuilding/,
    async (s) => {
      await s.kill(s.r2)
      s.r2.disk.wipe()
      s.cluster.network.cut(s.r1.name, s.r2.name)
      s.cluster.network.cut(s.r2.name, s.r1.name)
      await s.restartAlone(s.r2)
    },
  ],
}

test.each(Object.entries(OBSTACLES))(
  'a member that %s is named, and the others are compacted',
  async (what, [why, cause]) => {
    const s = await afterDelete()
    await cause(s)
    const problems = await compact(s.cluster, [s.r0])
    // A disk can be too full for one step, and then keep the next from beginning.
    expect(problems.length).toBeOneOf(what === 'has a full disk' ? [1, 2] : [1])
    for (const problem of problems) expect(problem).toMatch(new RegExp(`^${s.r2.name} .*(${why.source})`))
    expect(markersOn([s.r0, s.r1])).toEqual(['<<live>>'])
  },
)

test('hints for a member that is down are named, and a run after its return erases them', async () => {
  const s = await Scenario.begin({ nodes: 4, timings: NO_REPAIR })
  await s.kill(s.r2)
  await s.write(s.r0, '<<gone>>')
  await s.delete(s.r1)
  expect(await compact(s.cluster)).toContain(`${s.f.name} holds hints that it could not deliver to ${s.r2.name}`)
  await s.restart(s.r2)
  expect(await compact(s.cluster)).toEqual([])
  expect(markersOn(s.cluster.hosts)).toEqual([])
})

test('two members that cannot sync with each other fail the run', async () => {
  const s = await afterDelete()
  s.cluster.network.cut(s.r1.name, s.r2.name)
  expect((await compact(s.cluster, [s.r0])).join()).toContain(`could not sync with ${s.r2.name}`)
})

test('a value file that no replica can repair is named', async () => {
  const s = await afterDelete()
  for (const { disk } of s.cluster.hosts)
    disk.rotValue('values-00000001', Buffer.from(disk.image().get('values-00000001')!).indexOf('<<live>>'))
  expect((await compact(s.cluster)).join()).toContain('cannot rewrite values-00000001 because of damaged values')
})

test('a member that restarts in the middle fails the run, and the next one succeeds', async () => {
  const s = await afterDelete()
  const running = beginCompaction([s.r0])
  await s.until(() => s.r2.disk.names().includes('values-00000002'))
  await s.kill(s.r2)
  await s.restart(s.r2)
  expect(await s.cluster.time.runToCompletion(running)).toMatchObject({ erased: false })
  expect(await compact(s.cluster)).toEqual([])
  expect(markersOn(s.cluster.hosts)).toEqual(['<<live>>'])
})

test('former replicas keep nothing directly after a join', async () => {
  const s = await Scenario.begin({ nodes: 3 })
  const keys = Array.from({ length: 16 }, (_, at) => `k${at}`)
  for (const key of keys) await s.write(s.r0, `<<${key}>>`, {}, key)
  s.cluster.start(s.cluster.add())
  await s.until(() => !s.cluster.isChanging)
  await s.cluster.time.runToCompletion(
    Promise.all(keys.map((key) => nodeOf(s.r0).coordinator.delete({ bucket: BUCKET, key, timeoutMs: 4000 }))),
  )
  expect(await compact(s.cluster)).toEqual([])
  expect(markersOn(s.cluster.hosts)).toEqual([])
})

test('members rewrite their files one at a time', async () => {
  const { cluster } = await afterDelete()
  const order: string[] = []
  for (const { name, disk } of cluster.hosts)
    disk.beforeOperation = (what) => {
      if (/^(open|rename|remove) /.test(what) && order.at(-1) !== name) order.push(name)
    }
  await compact(cluster)
  expect(order).toEqual(['node-0', 'node-1', 'node-2'])
})

test.each([false, true])('two runs at once both succeed (without disks: %s)', async (memory) => {
  const { cluster, r0, r1 } = await Scenario.begin({ nodes: 3, memory })
  const runs = await cluster.time.runToCompletion(Promise.all([beginCompaction([r0]), beginCompaction([r1])]))
  expect(runs).toMatchObject([{ erased: true }, { erased: true }])
})
