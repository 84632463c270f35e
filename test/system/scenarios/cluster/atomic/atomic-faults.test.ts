// Atomic buckets under partitions, crashes, lost disks, full disks and membership changes.

import { expect, test } from 'vitest'
import { QuorateError } from '../../../../../src/errors.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../../../src/simulator/machines/virtual-clock.ts'
import { beginAtomic, beginIncrement, increment } from './atomic-helpers.ts'
import { MIB } from '../scenario.ts'
import { IS_RELEASE } from '../../../../suites.ts'

test('a minority refuses without applying anything, although it has fallbacks', async () => {
  const scenario = await beginAtomic()
  const { r0, r1, r2, f } = scenario
  await scenario.put(r0, 'one')
  await scenario.cutOff(r0, f)
  for (const host of [r0, f]) {
    const refusal = { type: 'quorum-not-met', required: 2, outcome: 'not-applied' }
    expect(await scenario.put(host, 'lost', { w: 1, sloppy: true })).toMatchObject(refusal)
    expect(await scenario.get(host, { r: 1 })).toMatchObject({ ...refusal, operation: 'read' })
  }
  expect(await scenario.shows(r2)).toEqual(['one'])
  await scenario.reunite()
  expect(await scenario.shows(r0)).toEqual(['one'])
  expect([r0, r1, r2, f].map((host) => scenario.hints(host))).toEqual([0, 0, 0, 0])
})

test('a write whose votes are lost is unknown, and its retry through another node counts once', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r1, r2, cluster } = scenario
  await increment(scenario, r0)
  for (const { name } of [r1, r2]) cluster.network.cut(name, r0.name)
  const once = { idempotencyKey: 'a', timeoutMs: 200 }
  expect(await increment(scenario, r0, once)).toMatchObject({ type: 'quorum-not-met', outcome: 'unknown' })
  await scenario.cutOff(r0)
  expect(await increment(scenario, r1)).toMatchObject({ value: 3n })
  expect(await increment(scenario, r2, once)).toMatchObject({ value: 2n })
  await scenario.reunite()
  expect(await increment(scenario, r0, once)).toMatchObject({ value: 2n })
  expect(await scenario.shows(r0)).toEqual(['3'])
})

test('a lost reply holds up a key for one second, also after several quick failures', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r2 } = scenario
  const { time } = scenario.cluster
  await increment(scenario, r0)
  await scenario.kill(r2)
  const { links } = r0.node!.components!
  const refuse: typeof links.ask = (_member, _request, _options, done) => done(new QuorateError('unreachable', 'reset'))
  const lose: typeof links.ask = (_member, _request, { budgetMs }, done) =>
    void time.after(budgetMs, () => done(new QuorateError('timeout', 'no reply arrived')))
  const fates = [refuse, refuse, refuse, lose]
  const ask = links.ask.bind(links)
  links.ask = (member, request, ...rest) =>
    ((request.type !== 'probe' && fates.shift()) || ask)(member, request, ...rest)
  const startedAt = time.now
  expect(await increment(scenario, r0, { timeoutMs: 20_000 })).toMatchObject({ value: 2n })
  expect((time.now - startedAt) / 1000).toBeCloseTo(1, 0)
})

if (IS_RELEASE)
  test('2,000 increments count exactly once while nodes are killed and restarted', async () => {
    const scenario = await beginAtomic({
      nodes: 3,
      limits: { segmentBytesMax: 4 * MIB, checkpointBytesMin: 8 * MIB, partBytes: MIB },
    })
    const { cluster } = scenario
    const { time } = cluster
    const random = cluster.random.fork('workers')
    const sums: number[] = []
    const untilAnswered = async (idempotencyKey: string): Promise<number> => {
      for (;;) {
        await wait(time, random.exponential(20))
        const sent = beginIncrement(random.pick(cluster.serving), { idempotencyKey, timeoutMs: 300 })
        const outcome = await Promise.race([sent, wait(time, 400)])
        if (outcome?.type === 'incremented') return Number(outcome.value)
      }
    }
    const worker = async (worker: number): Promise<void> => {
      for (let i = 0; i < 250; i++) sums[250 * worker + i] = await untilAnswered(`${250 * worker + i}`)
    }
    let isDone = false
    const workers = Promise.all(Array.from({ length: 8 }, (_, i) => worker(i))).then(() => (isDone = true))
    let kills = 0
    for (; !isDone; kills++) {
      const victim = cluster.hosts[kills % 3] as Host
      await time.runFor(150)
      await scenario.kill(victim)
      await scenario.restart(victim)
    }
    await workers
    expect(kills).toBeGreaterThan(3)
    expect(sums.toSorted((a, b) => a - b)).toEqual(Array.from({ length: 2000 }, (_, i) => i + 1))
    expect(await time.runToCompletion(untilAnswered('0'))).toBe(sums[0])
    expect(await scenario.shows(scenario.r1)).toEqual(['2000'])
  })

test('a graceful stop of the proposer fails no increment through another node', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r1, cluster } = scenario
  const types = new Set<string>()
  const client = async (): Promise<void> => {
    for (let left = 40; left > 0; left--) types.add((await beginIncrement(r1)).type)
  }
  const stopped = wait(cluster.time, 20).then(() => r0.node?.lifecycle.drain(1000))
  await cluster.time.runToCompletion(Promise.all([client(), client(), client(), stopped]))
  expect([...types, await scenario.shows(r1)]).toEqual(['incremented', ['120']])
})

test('a copy from anti-entropy is not a vote, so a read that needs it writes the register once', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r1, r2, cluster } = scenario
  await scenario.put(r0, 'one')
  await scenario.kill(r2)
  await scenario.put(r0, 'two')
  await scenario.restart(r2)
  await cluster.time.runFor(5000)
  await scenario.kill(r0)
  expect(await scenario.get(r1)).toMatchObject({ type: 'found', receipt: { durable: 2 } })
  expect(await scenario.get(r2)).toMatchObject({ type: 'found', receipt: { durable: 0 } })
})

test('a wiped replica does not vote until it is rebuilt', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r1, r2, cluster } = scenario
  await scenario.cutOff(r2)
  await scenario.put(r0, 'one')
  await scenario.kill(r0, r1)
  r1.disk.wipe()
  cluster.network.healAll()
  await scenario.restart(r1)
  await cluster.time.runFor(3000)
  expect(await scenario.get(r2)).toMatchObject({ type: 'quorum-not-met' })
  await scenario.restart(r0)
  await scenario.untilFull(r1)
  await scenario.kill(r0)
  expect(await scenario.shows(r2)).toEqual(['one'])
})

test('revisions go on after every disk has been replaced in turn', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, cluster } = scenario
  await scenario.put(r0, 'one')
  const { revision = Infinity } = await scenario.delete(r0)
  await scenario.until(() => cluster.hosts.every((host) => scenario.records(host) === 0))
  await scenario.stepClocks(-3_600_000)
  for (const host of cluster.hosts) {
    await scenario.kill(host)
    host.disk.wipe()
    await scenario.restart(host)
    await scenario.untilFull(host)
  }
  expect((await scenario.put(r0, 'two')).revision).toBeGreaterThan(revision)
})

test('a key goes from three replicas to five without a failed increment', async () => {
  const scenario = await beginAtomic({ nodes: 3, bucket: { n: 5 } })
  const { r0, cluster } = scenario
  let count = 0n
  for (let left = 2; left > 0; left--) {
    const host = cluster.add()
    cluster.start(host)
    while (!host.serving || cluster.isChanging) {
      expect(await increment(scenario, r0)).toMatchObject({ value: ++count })
      await cluster.time.runFor(10)
    }
  }
  await scenario.kill(r0, scenario.r1)
  expect(await increment(scenario, scenario.r2)).toMatchObject({ value: count + 1n, receipt: { n: 5, required: 3 } })
})

test('full replicas refuse new values, and still serve reads and deletes', async () => {
  const scenario = await beginAtomic({ nodes: 3 })
  const { r0, r1, r2 } = scenario
  await scenario.put(r0, 'x'.repeat(6000))
  await scenario.fill(r0, r1, r2)
  expect(await scenario.put(r1, 'more', {}, 'other')).toMatchObject({ type: 'storage-full', outcome: 'not-applied' })
  expect(await scenario.get(r1)).toMatchObject({ type: 'found' })
  expect(await scenario.delete(r2)).toMatchObject({ receipt: { superseded: 1 } })
})
