// With one of three primary replicas dead or frozen, the other two make every quorum, however fast a fallback answers.

import { expect, test } from 'vitest'
import type { Item } from '../../../../../src/core/receiver.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { beginIncrement } from '../atomic/atomic-helpers.ts'
import { update } from '../data-types/data-type-helpers.ts'
import { BUCKET, KEY, nodeOf, runItems, Scenario, type ScenarioOptions } from '../scenario.ts'

const HEDGE_MS = 250
const OPTIONS = { bucket: BUCKET, timeoutMs: 4000 }
const STRICT = { receipt: { guarantee: 'strict', replied: 2, hinted: 0 } }

/** The replica `r2` is further away than the fallbacks, and links stay open through every freeze. */
async function begin(bucket: ScenarioOptions['bucket'] = {}): Promise<Scenario> {
  const timings = { heartbeatMs: 500, failureTimeoutMs: 60_000, hedgeMs: HEDGE_MS }
  const s = await Scenario.begin({ timings, bucket, repairOptions: { readAllRate: 0 } })
  for (const { name } of s.cluster.hosts) s.cluster.network.setDelay(s.r2.name, name, 15)
  return s
}

const FAULTS = {
  dead: (s: Scenario) => s.kill(s.r0),
  frozen: (s: Scenario) => s.r0.process!.pause(30_000),
}
const CASES = (['dead', 'frozen'] as const).flatMap((fault) =>
  (['siblings', 'lww'] as const).map((conflict) => ({ fault, conflict })),
)

function itemsOf(length: number): Item[] {
  const content = { contentType: 'text/plain', meta: [], bytes: Buffer.from('tea') }
  return Array.from({ length }, (_, at) => ({ key: `key-${at}`, content }))
}

function coordinators({ r1, r2, f, last }: Scenario): Host[] {
  return [r1, r2, f, last]
}

test.for(CASES)('with a $fault replica, requests in a $conflict bucket are strict', async ({ fault, conflict }) => {
  const s = await begin({ conflict })
  await FAULTS[fault](s)
  for (const host of coordinators(s)) {
    expect(await s.put(host, 'tea')).toMatchObject(STRICT)
    expect(await s.put(host, 'milk', { idempotencyKey: host.name })).toMatchObject(STRICT)
    expect(await s.get(host)).toMatchObject(STRICT)
    expect(await s.delete(host)).toMatchObject(STRICT)
  }
})

test.for(['dead', 'frozen'] as const)('with a %s replica, every write of a batch is strict', async (fault) => {
  const s = await begin()
  await FAULTS[fault](s)
  for (const host of coordinators(s))
    for (const outcome of await runItems(s, host, 'put', OPTIONS, itemsOf(40))) expect(outcome).toMatchObject(STRICT)
})

test.for(['dead', 'frozen'] as const)('with a %s replica, increments are strict', async (fault) => {
  const s = await begin({ conflict: 'counter' })
  await FAULTS[fault](s)
  // An increment that is forwarded to a frozen replica waits for it, so the nodes get time to find it silent.
  await s.cluster.time.runFor(1000)
  for (const host of coordinators(s))
    expect(await s.cluster.time.runToCompletion(beginIncrement(host))).toMatchObject(STRICT)
})

test('with a dead replica, the updates of a set are strict', async () => {
  const s = await begin({ conflict: 'set' })
  await s.kill(s.r0)
  for (const host of coordinators(s)) expect(await update(s, host, { add: [host.name] })).toMatchObject(STRICT)
})

test('with a dead replica, a touch is strict', async () => {
  const s = await begin({ conflict: 'lww' })
  await s.write(s.r1, 'tea', { w: 'all' })
  await s.kill(s.r0)
  for (const host of coordinators(s)) expect(await s.touch(host, 60_000)).toMatchObject(STRICT)
})

test('reads that wait a hedge delay for a frozen replica are strict', async () => {
  const s = await begin()
  const { status } = nodeOf(s.f)
  const { partition } = status.place(BUCKET, KEY)
  // So many reads exceed the limit on early hedges.
  const items = itemsOf(3200).filter(({ key }) => status.place(BUCKET, key).partition === partition)
  await runItems(s, s.r1, 'put', { ...OPTIONS, w: 'all' }, items)
  s.r0.process!.pause(30_000)
  const startedAt = s.cluster.time.now
  const outcomes = await runItems(s, s.f, 'get', OPTIONS, items)
  expect(s.cluster.time.now - startedAt).toBeGreaterThan(HEDGE_MS)
  for (const outcome of outcomes) expect(outcome).toMatchObject(STRICT)
})

test('with one replica dead and another frozen, a write is sloppy after one hedge delay', async () => {
  const s = await begin()
  await s.kill(s.r0)
  s.r2.process!.pause(30_000)
  const startedAt = s.cluster.time.now
  expect(await s.put(s.r1, 'tea')).toMatchObject({ receipt: { guarantee: 'sloppy' } })
  expect(s.cluster.time.now - startedAt).toBeLessThan(HEDGE_MS + 20)
})
