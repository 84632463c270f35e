// Some replicas' replies to a write are lost with their links. The remaining replies must not decide alone whether the
// write created the key.

import { expect, test } from 'vitest'
import type { CausalContext } from '../../../../../src/core/causality/context-token.ts'
import { Scenario } from '../scenario.ts'

const REPAIR = { antiEntropy: false, handoff: false, readRepair: false, readAllRate: 0 }

/**
 * Writes through r0. r1 and r2 apply the write, but their replies are lost, so it is sent again after the links
 * reconnect.
 */
async function overwrite(scenario: Scenario, context: CausalContext | undefined): Promise<unknown> {
  const { r0, r1, r2, cluster } = scenario
  const pending = scenario.beginPut(r0, 'new', { sloppy: false, ...(context && { context }) })
  for (const primary of [r1, r2]) cluster.network.cut(primary.name, r0.name)
  await cluster.time.runFor(20)
  for (const primary of [r1, r2]) {
    cluster.network.resetBetween(primary.name, r0.name)
    cluster.network.resetBetween(r0.name, primary.name)
  }
  cluster.network.healAll()
  return cluster.time.runToCompletion(pending)
}

test('an overwrite is not reported as a creation because one replica had no value', async () => {
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: REPAIR })
  await scenario.cutOff(scenario.r0)
  const context = await scenario.write(scenario.r1, 'old', { sloppy: false, w: 2 })
  await scenario.reunite()
  expect(await overwrite(scenario, context)).toMatchObject({ type: 'stored', created: false })
})

test('a write to a new key is reported as a creation', async () => {
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: REPAIR })
  expect(await overwrite(scenario, undefined)).toMatchObject({ type: 'stored', created: true })
})
