// A backdated write loses to the plain writes that are in flight, and beats what it replaces.

import { describe, expect, test } from 'vitest'
import { hybridFromMs } from '../../../../src/core/causality/hybrid-clock.ts'
import type { PutOptions } from '../../../../src/dynamo/coordinator/operations.ts'
import type { Host } from '../../../../src/simulator/simulated-cluster.ts'
import { BUCKET, configure, KEY, nodeOf, Scenario } from './scenario.ts'

const AFTER = { timestamp: 'after-context' } as const
const ALONE = { w: 1, sloppy: false } as const

const begin = (): Promise<Scenario> => Scenario.begin({ nodes: 3, bucket: { conflict: 'lww' } })

/** Reads the key, and returns the options with which `undo` would write it. */
async function conditionOf(scenario: Scenario, through: Host): Promise<Pick<PutOptions, 'context' | 'precondition'>> {
  const read = await scenario.get(through)
  if (read.type === 'found') return { context: read.context, precondition: { type: 'match', etags: [read.etag] } }
  if (read.type !== 'not-found') throw new Error(`the read failed with ${read.type}`)
  return { ...(read.context && { context: read.context }), precondition: { type: 'none' } }
}

async function showsAfterRepair(scenario: Scenario): Promise<string[] | null> {
  await scenario.reunite()
  await scenario.untilNoHints()
  return scenario.shows(scenario.r0, { r: 'all' })
}

describe.for([
  { name: 'with', option: AFTER, wins: true },
  { name: 'without', option: {}, wins: false },
])('$name the option, a plain write in flight wins: $wins', ({ option, wins }) => {
  test.for(['put', 'delete', 'create'] as const)('against a %s', async (kind) => {
    const scenario = await begin()
    const { r0, r2, cluster } = scenario
    if (kind !== 'create') await scenario.write(r0, 'bad', { w: 'all' })
    await scenario.cutOff(r2)
    await scenario.write(r2, 'customer', ALONE)
    const options = { ...(await conditionOf(scenario, r0)), ...option }
    const outcome =
      kind === 'delete'
        ? await cluster.time.runToCompletion(
            nodeOf(r0).coordinator.delete({ bucket: BUCKET, key: KEY, timeoutMs: 4000, ...options }),
          )
        : await scenario.put(r0, 'good', options)
    expect(outcome.receipt.guarantee).toBe('strict')
    const corrected = kind === 'delete' ? null : ['good']
    expect(await scenario.shows(r0)).toEqual(corrected)
    expect(await showsAfterRepair(scenario)).toEqual(wins ? ['customer'] : corrected)
  })

  test('if its coordinator’s clock is behind, so that it directly follows the replaced version', async () => {
    const scenario = await begin()
    const { r0, r2 } = scenario
    await scenario.cutOff(r2)
    r2.process!.clock.jump(-300)
    const context = await scenario.write(r0, 'bad')
    const written = await scenario.write(r2, 'customer', { ...ALONE, context })
    expect(written.timestamp).toBe(context.timestamp + 2)
    await scenario.write(r0, 'good', { ...(await conditionOf(scenario, r0)), ...option })
    expect(await showsAfterRepair(scenario)).toEqual([wins ? 'customer' : 'good'])
  })
})

test('a key whose tombstone has been purged is written without a context', async () => {
  const scenario = await begin()
  const { r0, cluster } = scenario
  await scenario.write(r0, 'good')
  await scenario.delete(r0)
  await scenario.until(() => cluster.hosts.every((host) => scenario.records(host) === 0), 600_000)
  await scenario.write(r0, 'good', { precondition: { type: 'none' }, ...AFTER })
  expect(await showsAfterRepair(scenario)).toEqual(['good'])
})

test('a write beats the tombstone that only one primary still holds', async () => {
  const scenario = await begin()
  const { r0, cluster } = scenario
  await scenario.write(r0, 'good')
  await scenario.delete(r0)
  const holders = (): Host[] => cluster.hosts.filter((host) => scenario.records(host) > 0)
  await scenario.until(() => holders().length <= 1, 600_000)
  expect(holders()).toHaveLength(1)
  const through = cluster.hosts.find((host) => !holders().includes(host))!
  const { timestamp } = await scenario.write(through, 'good', { precondition: { type: 'none' }, ...AFTER })
  expect(timestamp).toBeGreaterThan(hybridFromMs(1000))
  expect(await scenario.shows(r0, { r: 'all' })).toEqual(['good'])
})

test('the write is refused while a member runs the release before', async () => {
  const scenario = await begin()
  const { r0, r2 } = scenario
  await scenario.kill(r2)
  configure(r2, { featureLevel: 11 })
  await scenario.restart(r2)
  const outcome = await scenario.put(r0, 'good', { precondition: { type: 'none' }, ...AFTER })
  expect(outcome.type === 'timestamp-refused' && outcome.why).toContain('upgrade all members')
})
