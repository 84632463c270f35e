// What some homes had to say of a write broke off with their links, and the others do not speak for them.

import { expect, test } from 'vitest'
import type { CausalContext } from '../../../src/core/causality/context-token.ts'
import { Scenario } from './scenario.ts'

const REPAIR = { antiEntropy: false, handoff: false, readRepair: false, readAllRate: 0 }

/** r0 has missed a value, and overwrites it; r1 and r2 hear of that, but what they answer is lost. Then all is sent again. */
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

test('an overwrite is no creation for the word of the home that held nothing', async () => {
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: REPAIR })
  await scenario.cutOff(scenario.r0)
  const context = await scenario.write(scenario.r1, 'old', { sloppy: false, w: 2 })
  await scenario.reunite()
  expect(await overwrite(scenario, context)).toMatchObject({ type: 'stored', created: false })
})

test('a write that saw nothing is one', async () => {
  const scenario = await Scenario.begin({ nodes: 3, repairOptions: REPAIR })
  expect(await overwrite(scenario, undefined)).toMatchObject({ type: 'stored', created: true })
})
