// Requests pass over a member that has fallen silent, long before its links close, and healthy members are left alone.

import { expect, test } from 'vitest'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { beginIncrement, increment } from '../atomic/atomic-helpers.ts'
import { BUCKET, hears, KEY, nodeOf, Scenario, type ScenarioOptions } from '../scenario.ts'
import { IS_RELEASE } from '../../../../suites.ts'

const timings = { heartbeatMs: 500, failureTimeoutMs: 2000, hedgeMs: 250 }
const OPTIONS = { bucket: BUCKET, key: KEY, timeoutMs: 4000 }
const MODES = ['siblings', 'lww', 'atomic', 'counter'] as const
type Mode = (typeof MODES)[number]

async function begin(conflict: Mode, options: ScenarioOptions = {}): Promise<Scenario> {
  const s = await Scenario.begin({ nodes: 4, timings, bucket: { conflict }, ...options })
  await s.cluster.time.runToCompletion(write(s, s.r0, conflict))
  await s.cluster.time.runFor(3000)
  return s
}

function write(s: Scenario, host: Host, mode: Mode): Promise<object> {
  return mode === 'atomic' || mode === 'counter' ? beginIncrement(host) : s.beginPut(host, 'tea')
}

function reads(host: Host): Promise<object>[] {
  const { coordinator } = nodeOf(host)
  return [
    coordinator.get(OPTIONS),
    coordinator.get({ ...OPTIONS, explain: true }),
    coordinator.list({ ...OPTIONS, prefix: '', limit: 10, cursor: null }),
  ]
}

/** Runs requests that must succeed with their full guarantee, and returns the simulated time that they took. */
async function msOf({ cluster: { time } }: Scenario, requests: Promise<object>[]): Promise<number> {
  const startedAt = time.now
  for (const outcome of await time.runToCompletion(Promise.all(requests))) {
    expect(outcome).not.toHaveProperty('outcome')
    expect(outcome).not.toHaveProperty('receipt.guarantee', 'sloppy')
  }
  return time.now - startedAt
}

/** The returned list grows by the silent members whenever a node finds one. */
function alarmsOf(hosts: readonly Host[]): string[] {
  const alarms: string[] = []
  for (const { node } of hosts) node!.components!.links.onSilence(() => alarms.push(...node!.components!.links.silent))
  return alarms
}

async function load(s: Scenario, mode: Mode, rounds: number): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    const host = s.cluster.hosts[round % s.cluster.hosts.length]!
    await msOf(s, [write(s, host, mode)])
    await msOf(s, reads(host))
  }
}

test.for(MODES)('requests in a bucket of mode %s pass over a frozen first primary, until it thaws', async (mode) => {
  const s = await begin(mode)
  const others = [s.r1, s.r2, s.f]
  s.r0.process!.pause(1200)
  expect(await msOf(s, others.flatMap(reads))).toBeLessThan(120)
  for (const host of others) {
    expect(await msOf(s, [write(s, host, mode)])).toBeLessThan(60)
    expect(await msOf(s, reads(host))).toBeLessThan(60)
    expect(hears(host, s.r0)).toBe(true)
  }
  await s.cluster.time.runFor(1200)
  for (const { node } of others) expect([...node!.components!.links.slow]).toEqual([])
})

if (IS_RELEASE) {
  test('an idle node finds a frozen member by its heartbeats', async () => {
    const s = await begin('counter')
    s.r0.process!.pause(1400)
    await s.cluster.time.runFor(620)
    expect(await msOf(s, [beginIncrement(s.f)])).toBeLessThan(60)
  })

  test.for(['atomic', 'counter'] as const)(
    'an increment in mode %s that a frozen primary has counts once',
    async (mode) => {
      const s = await begin(mode)
      s.r0.process!.pause(600)
      const sent = beginIncrement(s.f)
      await s.cluster.time.runFor(120)
      expect(await msOf(s, [beginIncrement(s.f)])).toBeLessThan(120)
      expect(await msOf(s, [sent])).toBeGreaterThan(400)
      expect(await increment(s, s.r1)).toMatchObject({ value: 4n })
    },
  )

  test('an atomic increment with an idempotency key leaves a frozen primary, and counts once', async () => {
    const s = await begin('atomic')
    s.r0.process!.pause(600)
    const sent = [s.f, s.r1].map((host) => beginIncrement(host, { idempotencyKey: host.name }))
    expect(await msOf(s, sent)).toBeLessThan(200)
    await s.cluster.time.runFor(1000)
    expect(await increment(s, s.r0)).toMatchObject({ value: 4n })
  })

  test('an atomic write that no other primary can complete gets the answer of the silent one', async () => {
    const s = await begin('atomic')
    s.cluster.network.cut(s.r1.name, s.r0.name)
    s.cluster.network.cut(s.r1.name, s.r2.name)
    s.cluster.network.cut(s.f.name, s.r2.name)
    await s.cluster.time.runFor(5000)
    s.r0.process!.pause(1200)
    expect(await increment(s, s.f, { idempotencyKey: 'once' })).toMatchObject({ value: 2n })
  })

  test('a write asks no fallback for a silent primary before the hedge delay', async () => {
    const s = await begin('lww')
    const alarms = alarmsOf([s.r1])
    s.r0.process!.pause(200)
    expect(await s.put(s.r1, 'tea', { w: 'all' })).toMatchObject({ receipt: { hinted: 0, guarantee: 'strict' } })
    expect(alarms).toEqual([s.r0.name])
  })

  test.for([200, 60])('a write of %i ms reaches the last fallback if all the others are silent', async (timeoutMs) => {
    const s = await begin('lww', { nodes: 12 })
    const { fallbacks } = nodeOf(s.r1).status.place(BUCKET, KEY)
    for (const name of [s.r0.name, ...fallbacks.slice(0, -1)]) s.cluster.host(name).process!.pause(1000)
    expect(await s.put(s.r1, 'tea', { w: 'all', timeoutMs })).toMatchObject({ receipt: { hinted: 1 } })
  })

  test('reads beyond the limit on early hedges wait for the hedge delay', async () => {
    const s = await begin('lww', { repairOptions: { readAllRate: 0 } })
    s.r0.process!.pause(1000)
    let answered = 0
    const gets = Array.from({ length: 400 }, (_, at) => `key-${at}`)
      .flatMap((key) => ['a', 'b', 'c', 'd', 'e'].map((suffix) => key + suffix))
      .filter((key) => nodeOf(s.r1).status.place(BUCKET, key).preferenceList[0] === s.r0.name)
      .map((key) =>
        nodeOf(s.r1)
          .coordinator.get({ ...OPTIONS, key })
          .finally(() => answered++),
      )
    await s.cluster.time.runFor(200)
    expect(gets.length).toBeGreaterThan(300)
    expect(answered).toBeGreaterThanOrEqual(256)
    expect(answered).toBeLessThanOrEqual(256 + gets.length / 20)
    expect(await msOf(s, gets)).toBeLessThan(100)
  })

  test.for(['lww', 'atomic'] as const)('no member is silent in mode %s on account of 150 ms links', async (mode) => {
    const s = await begin(mode)
    const { hosts, network } = s.cluster
    for (const from of hosts) for (const to of hosts) network.setDelay(from.name, to.name, 150)
    await s.cluster.time.runFor(3000)
    const alarms = alarmsOf(hosts)
    for (const host of [...hosts, ...hosts]) {
      await msOf(s, [s.beginPut(host, '1', { sloppy: false })])
      await msOf(s, [nodeOf(host).coordinator.get({ ...OPTIONS, sloppy: false })])
    }
    expect(alarms).toEqual([])
  })

  test.for(['lww', 'atomic'] as const)('no member is silent in mode %s on account of slow disks', async (mode) => {
    const s = await begin(mode, { nodes: 3 })
    for (const { disk } of s.cluster.hosts) disk.faults = { ...disk.faults, meanMs: 30 }
    const alarms = alarmsOf(s.cluster.hosts)
    await load(s, mode, 12)
    expect(alarms).toEqual([])
  })

  test('a node does not take its own pause for the silence of its peers, wherever the pause begins', async () => {
    const s = await begin('lww', { nodes: 3 })
    for (const { disk } of s.cluster.hosts) disk.faults = { ...disk.faults, meanMs: 40 }
    const alarms = alarmsOf([s.r0])
    for (let afterMs = 0; afterMs < 40; afterMs++) {
      s.r0.process!.after(afterMs, () => s.r0.process!.pause(300))
      await s.write(s.r0, 'tea')
      await s.cluster.time.runFor(1000)
    }
    expect(alarms).toEqual([])
  })

  test.for(MODES)('on a busy machine, requests in mode %s keep their guarantee, and alarms are rare', async (mode) => {
    const s = await begin(mode)
    for (const [at, { process }] of s.cluster.hosts.entries()) {
      const stall = (): void => {
        process!.after(170 + 30 * at, stall)
        process!.pause(90)
      }
      stall()
    }
    await load(s, mode, 12)
    const alarms = alarmsOf(s.cluster.hosts)
    await load(s, mode, 24)
    expect(alarms.length).toBeLessThan(10)
  })
}
