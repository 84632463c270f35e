// An idempotent write that is held up on its way must not be applied after its result has left the window.

import { expect, test } from 'vitest'
import { RESULTS_MAX } from '../../../src/core/atomic/result-window.ts'
import { invariant } from '../../../src/errors.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { beginAtomic, beginIncrement, increment } from './atomic-helpers.ts'
import { MIB, type Scenario } from './scenario.ts'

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
  const { r0, f, cluster } = scenario
  cluster.network.cut(f.name, r0.name)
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
