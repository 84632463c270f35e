// A read of one replica does not rely on a node that has been away, until that node has caught up.

import { expect, test, vi } from 'vitest'
import { PRESETS } from '../../../../../src/core/membership/bucket-settings.ts'
import type { GetOutcome } from '../../../../../src/dynamo/coordinator/operations.ts'
import { QuorateError } from '../../../../../src/errors.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, KEY, nodeOf, runItems, Scenario, type ScenarioOptions } from '../scenario.ts'

const READ = { bucket: BUCKET, timeoutMs: 4000 }
/** The options of a read on the fast path, in a full round, and of a hot key. */
const KINDS = [{}, { explain: true }, { spread: true }]

/** Starts a cache whose replicas all have the key. Only anti-entropy repairs, and its regular rounds are rare. */
async function begin(options: ScenarioOptions = {}): Promise<Scenario> {
  const s = await Scenario.begin({
    nodes: 4,
    bucket: PRESETS.cache,
    timings: { antiEntropyIntervalMs: 600_000 },
    repairOptions: { handoff: false, readRepair: false },
    ...options,
  })
  await s.write(s.r0, 'tea', { w: 'all' })
  await s.cluster.time.runFor(1500)
  return s
}

const catchingUp = ({ cluster }: Scenario): Host[] =>
  cluster.serving.filter(({ node }) => node?.components?.catchUp.isActive)

/** Keeps a running host from syncing, and returns a function that ends this. */
function holdRounds(host: Host): () => void {
  const { antiEntropy } = host.node!.components!
  const round = antiEntropy.round.bind(antiEntropy)
  const released = Promise.withResolvers<void>()
  vi.spyOn(antiEntropy, 'round').mockImplementation((peer) => released.promise.then(() => round(peer)))
  return released.resolve
}

async function restartHeld(s: Scenario, host: Host): Promise<() => void> {
  s.cluster.start(host)
  await s.until(() => host.serving)
  return holdRounds(host)
}

async function invalidate(s: Scenario, through: Host, key: string = KEY): Promise<void> {
  expect(await s.delete(through, key)).toMatchObject({ type: 'deleted' })
}

async function expectShown(s: Scenario, values: string[] | null, key: string = KEY): Promise<void> {
  for (const host of s.cluster.serving) {
    for (const kind of KINDS) expect(await s.shows(host, kind, key)).toEqual(values)
    const [inBatch] = await runItems(s, host, 'get', READ, [{ key }, { key: 'another' }])
    expect(inBatch?.type).toBe(values ? 'found' : 'not-found')
  }
}

type Absence = (s: Scenario, meanwhile: () => Promise<void>) => Promise<() => void>

const ABSENCES: Record<string, Absence> = {
  async 'a crash'(s, meanwhile) {
    await s.kill(s.r0)
    await meanwhile()
    return await restartHeld(s, s.r0)
  },
  async 'a clean restart'(s, meanwhile) {
    await s.cluster.time.runToCompletion(s.r0.node!.lifecycle.stop())
    await s.kill(s.r0)
    await meanwhile()
    return await restartHeld(s, s.r0)
  },
  async 'a freeze'(s, meanwhile) {
    const release = holdRounds(s.r0)
    const thawsAt = s.cluster.time.now + 3000
    s.r0.process!.pause(3000)
    await s.cluster.time.runFor(1500)
    await meanwhile()
    await s.cluster.time.runFor(thawsAt - s.cluster.time.now + 0.01)
    // The node has no link yet.
    expect(await s.shows(s.r0)).toBeNull()
    await s.reunite()
    return release
  },
  async 'a partition'(s, meanwhile) {
    const release = holdRounds(s.r0)
    await s.cutOff(s.r0)
    await meanwhile()
    await s.reunite()
    return release
  },
}

test.for(Object.entries(ABSENCES))('after %s, no node returns a deleted value', async ([, beAway]) => {
  const s = await begin()
  const release = await beAway(s, () => invalidate(s, s.r1))
  await expectShown(s, null)
  await s.cluster.time.runFor(3000)
  await expectShown(s, null)
  for (const host of s.cluster.hosts) {
    const listing = nodeOf(host).coordinator.list({ ...READ, prefix: '', limit: 10, cursor: null })
    expect(await s.cluster.time.runToCompletion(listing)).toMatchObject({ keys: [] })
  }
  expect(catchingUp(s)).toEqual([s.r0])

  release()
  await s.until(() => catchingUp(s).length === 0, 2000)
  await s.cluster.time.runFor(200)
  for (const host of [s.r0, s.f])
    expect(await s.get(host, { explain: true })).toMatchObject({ type: 'not-found', explain: [{ node: s.r0.name }] })
})

test('after a short pause, a node avoids its copy only while it reads its backlog', async () => {
  const s = await begin()
  holdRounds(s.r0)
  s.r0.process!.pause(300)
  await s.cluster.time.runFor(301)
  expect(catchingUp(s)).toEqual([s.r0])
  await s.cluster.time.runFor(400)
  expect(catchingUp(s)).toEqual([])
})

test('a rolling restart that outruns the syncs serves no deleted value', async () => {
  const s = await begin({ nodes: 3 })
  const [r0, r1, r2] = [s.r0, s.r1, s.r2]
  await s.write(r0, 'tea', { w: 'all' }, 'pot')
  await s.cluster.time.runFor(1500)
  await s.kill(r0)
  await invalidate(s, r2)
  await restartHeld(s, r0)
  await s.kill(r1)
  await invalidate(s, r2, 'pot')
  await restartHeld(s, r1)
  await s.kill(r2)
  // Each of the two has one of the deletes.
  await expectShown(s, null)
  await expectShown(s, null, 'pot')
})

test('a node that is catching up answers at once when no other replica can', async () => {
  const s = await begin()
  await s.cutOff(s.r0)
  await s.cluster.time.runFor(1000)
  expect(catchingUp(s)).toEqual([s.r0])
  const startedAt = s.cluster.time.now
  for (const kind of KINDS) expect(await s.shows(s.r0, kind)).toEqual(['tea'])
  expect(s.cluster.time.now - startedAt).toBeLessThan(10)
})

test('a node catches up although a member stays dead', async () => {
  const s = await begin({ nodes: 5 })
  await s.kill(s.r0, s.r2)
  expect(await s.put(s.r1, 'coffee')).toMatchObject({ type: 'stored' })
  await s.restart(s.r0)
  await s.until(() => catchingUp(s).length === 0, 3000)
  await expectShown(s, ['coffee'])
})

test('a node catches up although its rounds with one member keep failing', async () => {
  const s = await begin({ timings: {} })
  const { antiEntropy } = s.r0.node!.components!
  const round = antiEntropy.round.bind(antiEntropy)
  vi.spyOn(antiEntropy, 'round').mockImplementation((peer) =>
    peer === s.r2.name ? Promise.reject(new QuorateError('timeout', 'its disk hangs')) : round(peer),
  )
  await s.cutOff(s.r0)
  await s.reunite()
  expect(catchingUp(s)).toEqual([s.r0])
  await s.until(() => catchingUp(s).length === 0, 10_000)
})

test('a node keeps no copy of a hot key from the time when it was cut off', async () => {
  const s = await begin({ bucket: { ...PRESETS.cache, localCacheMs: 60_000 } })
  const heat = async (): Promise<GetOutcome> => {
    for (let read = 0; read < 20; read++) await s.get(s.r0)
    return await s.get(s.r0)
  }
  await s.cutOff(s.r0)
  await invalidate(s, s.r1)
  expect(await heat()).toMatchObject({ type: 'found' })
  await s.reunite()
  expect(await heat()).toMatchObject({ type: 'not-found' })
  await s.until(() => catchingUp(s).length === 0)
  expect(await heat()).toMatchObject({ type: 'not-found', receipt: { cachedMs: expect.any(Number) as unknown } })
})
