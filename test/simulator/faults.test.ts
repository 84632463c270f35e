// Tests that faults have their intended effect, and that the report shows kinds that never occurred.

import { expect, test } from 'vitest'
import { DEFAULT_BUCKET } from '../../src/core/membership/bucket-settings.ts'
import { DEFAULT_REPAIR_OPTIONS } from '../../src/server/node/options.ts'
import { fill, slow } from '../../src/simulator/faults/disk-faults.ts'
import { FaultContext } from '../../src/simulator/faults/fault-context.ts'
import { Report } from '../../scripts/simulator/reports/report.ts'
import { runSeed } from '../../src/simulator/run.ts'
import { planOf } from '../../src/simulator/plans/full-plan.ts'
import { NO_DISK_FAULTS } from '../../src/simulator/machines/simulated-disk.ts'
import { basePlanOf, type SeedPlan } from '../../src/simulator/plans/seed-plan.ts'
import { Scene } from './checkers/scene.ts'

test('the end of a slow-disk fault does not end an overlapping full-disk fault', async () => {
  const { world } = await Scene.open({ disks: true })
  const { cluster } = world
  const context = new FaultContext(world)
  for (const host of cluster.hosts) host.serving = host.name === 'node-0'
  const { disk } = cluster.host('node-0')
  const faults = Promise.all([fill(context, 1000), slow(context, 100), fill(context, 100)])
  expect([...world.faults]).toEqual([
    ['full-disk', 1],
    ['slow-disk', 1],
  ])
  await cluster.time.runFor(500)
  expect(disk.faults.meanMs).toBe(NO_DISK_FAULTS.meanMs)
  expect(disk.faults.capacityBytes).toBeLessThan(Infinity)
  await cluster.time.runToCompletion(faults)
  expect(disk.faults).toEqual(NO_DISK_FAULTS)
})

test('the failed-read fault makes reads fail, and the report lists unused kinds with a zero', async () => {
  const plan = {
    ...planOf(2),
    memory: false,
    lossesMax: 1,
    ownLevels: false,
    faults: ['failed-read', 'isolate'],
  } as const
  const result = await runSeed(2, {
    plan: { ...plan, buckets: plan.buckets.slice(0, 2), repairOptions: DEFAULT_REPAIR_OPTIONS },
  })
  expect(result.violations).toEqual([])
  expect(result.effects['reads failed']).toBeGreaterThan(0)
  expect(new Report([result, result]).text).toMatch(/^ +wipe +0$/m)
})

test('the keys of one call meet different faults', async () => {
  const settings = { ...DEFAULT_BUCKET, conflict: 'lww', w: 'all', sloppy: false } as const
  const plan = {
    ...planOf(1),
    buckets: [{ name: 'b', settings, keys: [] }],
    ...({ nodes: 6, memory: false, pipelined: true, strategies: ['pipeline', 'pipeline', 'pipeline'] } as const),
    ...({ faults: ['isolate'], meanFaultIntervalMs: 700, meanFaultDurationMs: 700, meanThinkMs: 120 } as const),
  }
  const { violations, operations } = await runSeed(1, { plan, activeUntilMs: 20_000 })
  expect(violations).toEqual([])
  for (const method of ['get', 'put'])
    for (const summary of ['all succeed', 'some fail'])
      expect(Object.keys(operations)).toContain(`${method} of several keys: ${summary}`)
})

const SMALL: SeedPlan = {
  ...basePlanOf(1),
  ...{ nodes: 3, partitions: 8, memory: false, repairOptions: DEFAULT_REPAIR_OPTIONS, bytesMax: 1 << 26 },
  ...{ strategies: ['careful', 'blind', 'latest'], meanThinkMs: 60, meanFaultIntervalMs: 200, ownLevels: false },
  buckets: [{ name: 'b', settings: DEFAULT_BUCKET, keys: ['k0', 'k1', 'k2'] }],
}

test('clients wait for admission while a member is slow, and the report counts the verdicts', async () => {
  const pools = { shared: { operations: 1, bytes: 1e6 }, flow: { operations: 1, bytes: 1e6 } }
  const result = await runSeed(1, { plan: { ...SMALL, pools, faults: ['slow-member'] }, activeUntilMs: 3000 })
  expect(result.violations).toEqual([])
  expect(result.effects['requests that waited for admission']).toBeGreaterThan(0)
  expect(new Report([result]).text).toMatch(/^checkers +judged +excused$[^]*^ {2}G7 receipts +[1-9]\d* +0$/m)
})

test('clients fill small disks until their writes are refused', async () => {
  const result = await runSeed(1, { plan: { ...SMALL, faults: ['filling-disks'] }, activeUntilMs: 8000 })
  expect(result.violations).toEqual([])
  expect(Object.keys(result.operations)).toContainEqual(expect.stringMatching(/^put storage-full/))
})

test('the members of one machine crash together', async () => {
  const crashes: [at: number, member: string][] = []
  const { violations } = await runSeed(1, {
    plan: { ...SMALL, nodes: 4, machines: 3, faults: ['machine-crash'], operationsMin: 20, faultsMin: 1 },
    onWorld: ({ cluster }) => cluster.onEnd.push(({ name }) => crashes.push([cluster.time.now, name])),
  })
  expect(violations).toEqual([])
  expect(crashes.filter(([at]) => at === crashes[0]?.[0]).map(([, name]) => name)).toEqual(['node-0', 'node-0.p2'])
})
