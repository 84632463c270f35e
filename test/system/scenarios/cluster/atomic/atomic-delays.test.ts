// An idempotent write that is held up on its way must not be applied after its result has left the window.

import { expect, test } from 'vitest'
import { RESULTS_MAX } from '../../../../../src/extensions/atomic/model/result-window.ts'
import { invariant } from '../../../../../src/errors.ts'
import type { Host } from '../../../../../src/simulator/simulated-cluster.ts'
import { beginAtomic, beginIncrement, increment } from './atomic-helpers.ts'
import { MIB, type Scenario } from '../scenario.ts'

const ONCE = { idempotencyKey: 'once', timeoutMs: 20_000 }

/** Links outlast the delays. */
const begin = (): Promise<Scenario> =>
  beginAtomic({
    timings: { heartbeatMs: 2000, failureTimeoutMs: 10_000 },
    limits: { segmentBytesMax: 4 * MIB, checkpointBytesMin: 8 * MIB, partBytes: MIB },
  })

async function fillWindow({ cluster }: Scenario, through: Host): Promise<void> {
  const writes = Array.from({ length: RESULTS_MAX }, (_, i) =>
    beginIncrement(through, { idempotencyKey: `other-${i}`, by: 0n }),
  )
  await cluster.time.runToCompletion(Promise.all(writes))
}

test('a first attempt that the network delays until after its retry does not count again', async () => {
  const scenario = await begin()
  const { r0, r1, r2, f, cluster } = scenario
  for (const primary of [r0, r1, r2]) cluster.network.cut(f.name, primary.name)
  const first = beginIncrement(f, ONCE)
  await cluster.time.runFor(1500)
  expect(await increment(scenario, r0, { ...ONCE, retryAgeMs: 1500 })).toMatchObject({ value: 1n })
  await fillWindow(scenario, r0)
  cluster.network.healAll()
  expect(await cluster.time.runToCompletion(first)).toMatchObject({ type: 'retry-too-old' })
  expect(await scenario.shows(r0)).toEqual(['1'])
})

test('a retry grows older while it waits for a proposer', async () => {
  const scenario = await begin()
  const { r0, f, cluster } = scenario
  await increment(scenario, r0, ONCE)
  const replicas = f.node?.components?.replicas
  invariant(replicas !== undefined, 'the coordinator runs')
  const call = replicas.call.bind(replicas)
  let refuse = (): void => {}
  replicas.call = (_member, _request, _options, done) => {
    replicas.call = call
    refuse = () => done({ type: 'refused', reason: 'not-serving' })
  }
  const retry = beginIncrement(f, { ...ONCE, retryAgeMs: 50 })
  await fillWindow(scenario, r0)
  await cluster.time.runFor(500)
  await increment(scenario, r0, { by: 0n })
  refuse()
  expect(await cluster.time.runToCompletion(retry)).toMatchObject({ type: 'retry-too-old' })
  expect(await scenario.shows(r0)).toEqual(['1'])
})

test('a command that its node has resent does not count again at the first proposer, however brief the delay', async () => {
  const scenario = await begin()
  const { r0, r1, f, cluster } = scenario
  const { replicas, peerClocks } = f.node!.components!
  const call = replicas.call.bind(replicas)
  const late = Promise.withResolvers<unknown>()
  let deliver = (): void => {}
  replicas.call = (member, request, options, done) => {
    const time = peerClocks.hybridNow()
    replicas.call = call
    deliver = () => call(member, request, { ...options, time }, late.resolve)
    done({ type: 'failed' })
  }
  const sentAt = cluster.time.now
  expect(await increment(scenario, f, ONCE)).toMatchObject({ value: 1n })
  await fillWindow(scenario, r1)
  expect(cluster.time.now - sentAt).toBeLessThan(1000)
  deliver()
  expect(await cluster.time.runToCompletion(late.promise)).toMatchObject({ verdict: 'too-old' })
  expect(await scenario.shows(r0)).toEqual(['1'])
})

test('first attempts that queue behind more writes than the window holds all succeed', async () => {
  const { r0, cluster } = await begin()
  const writes = Array.from({ length: RESULTS_MAX + 1024 }, (_, i) => beginIncrement(r0, { idempotencyKey: `${i}` }))
  const outcomes = await cluster.time.runToCompletion(Promise.all(writes))
  expect(new Set(outcomes.map(({ type }) => type))).toEqual(new Set(['incremented']))
})
