// Tests that the seeds with values on disk exercise them, and that the checkers of G21 object to what they should.

import { describe, expect, test } from 'vitest'
import { refOf, type ValueRef } from '../../src/core/causality/value-ref.ts'
import { DEFAULT_BUCKET } from '../../src/core/membership/bucket-settings.ts'
import { DEFAULT_REPAIR_OPTIONS } from '../../src/server/node/options.ts'
import { planOf } from '../../src/simulator/plans/full-plan.ts'
import { recordAt } from '../../src/simulator/evidence/holdings.ts'
import { runSeed, type SeedResult, type Stage } from '../../src/simulator/run.ts'
import { basePlanOf, type SeedPlan } from '../../src/simulator/plans/seed-plan.ts'
import type { Host } from '../../src/simulator/simulated-cluster.ts'
import { valuesName } from '../../src/dynamo/storage/format/file-header.ts'

const BUCKET = { name: 'b', settings: { ...DEFAULT_BUCKET, values: 'disk' }, keys: ['k0', 'k1', 'k2'] } as const
const PLAN: SeedPlan = {
  ...basePlanOf(1),
  ...{ nodes: 3, memory: false, buckets: [BUCKET], repairOptions: DEFAULT_REPAIR_OPTIONS, faults: [] },
  ...{ strategies: ['careful', 'latest', 'blind'], ownLevels: false, valueBytesMax: 300, bytesMax: 1 << 26 },
  valueLimits: { diskValueBytesMin: 8, valueFileBytesMin: 600, openValueFilesMax: 2, spillAtBytes: Infinity },
}

interface Copy {
  readonly host: Host
  readonly ref: ValueRef
}

/** Writes one value, waits until its three copies are on disk, and reads it after `harm`. */
function withCopies(harm: (copies: readonly Copy[]) => void): Promise<SeedResult> {
  const work = async ({ world: { cluster, history }, clients: [client] }: Stage): Promise<void> => {
    if (!client) throw new Error('the plan has no client')
    await cluster.time.runToCompletion(client.perform('put', BUCKET, 'k0'))
    await cluster.time.runFor(2000)
    harm(
      cluster.hosts.map((host) => {
        const storage = host.node?.components?.storage
        const version = storage && recordAt(storage, history.of('b', 'k0'))?.versions[0]
        const ref = version && refOf(version)
        if (!ref) throw new Error(`${host.name} does not have the value on disk`)
        return { host, ref }
      }),
    )
    await cluster.time.runToCompletion(client.perform('get', BUCKET, 'k0'))
  }
  return runSeed(1, { plan: PLAN, work })
}

function rot({ host, ref }: Copy): void {
  host.disk.rotValue(valuesName(ref.file), ref.offset)
}

/** Damages a copy as a bug would, without a fault that accounts for it. */
function spoil({ host, ref }: Copy): void {
  const bytes = host.disk.syncedContent(valuesName(ref.file))
  bytes?.fill(0)
}

function textOfG21(violations: SeedResult['violations']): string {
  return violations.flatMap(({ guarantee, what }) => (guarantee === 'G21' ? what : [])).join('\n')
}

describe('values on disk', () => {
  test('are in about a third of the seeds, and not in those that other tests name', () => {
    const hasThem = (seed: number): boolean => planOf(seed).valueLimits !== null
    const count = Array.from({ length: 300 }, (_, seed) => seed).filter(hasThem).length
    expect(count).toBeGreaterThan(75)
    expect(count).toBeLessThan(125)
    expect([1, 7, 8, 15, 91, 5425].filter(hasThem)).toEqual([])
  })

  test('are spilled, compacted and returned to memory, with the same history whether or not checkers watch', async () => {
    const valueLimits = { diskValueBytesMin: 8, valueFileBytesMin: 1500, openValueFilesMax: 2, spillAtBytes: 6000 }
    const faults = ['value-placement', 'value-placement', 'slow-value-files', 'value-rot'] as const
    const options = { plan: { ...PLAN, valueLimits, faults, meanFaultIntervalMs: 700 }, activeUntilMs: 15_000 }
    const { violations, effects, hash } = await runSeed(1, options)
    expect(violations).toEqual([])
    for (const effect of [
      'value bytes spilled',
      'value bytes compacted',
      'value files removed',
      'values returned to memory',
    ])
      expect(effects[effect], effect).toBeGreaterThan(0)
    expect((await runSeed(1, { ...options, isUnwatched: true })).hash).toBe(hash)
  })

  test('are repaired from the last intact copy', async () => {
    const { violations, effects, operations } = await withCopies((copies) => copies.slice(1).forEach(rot))
    expect(violations).toEqual([])
    expect(effects['values repaired from peers']).toBe(2)
    expect(operations['final get found']).toBe(3)
  })

  test('may be reported as lost once faults have damaged every copy', async () => {
    const { violations, operations } = await withCopies((copies) => copies.forEach(rot))
    expect(violations).toEqual([])
    expect(operations['final get value-lost']).toBe(3)
  })

  test('must not be damaged without a fault', async () => {
    const { violations } = await withCopies((copies) => copies.slice(0, 1).forEach(spoil))
    expect(textOfG21(violations)).toContain('where the value is not synced')
  })

  test('must not be reported as lost if a node has discarded the last intact copy', async () => {
    const { violations } = await withCopies(([first, ...others]) => {
      others.forEach(rot)
      const values = first?.host.node?.components?.storage.values
      if (values) values.reader.read = () => Promise.resolve(null)
    })
    expect(textOfG21(violations)).toContain('answers value-lost')
  })

  test('are repaired in a second damaged file while the first holds a lost value', async () => {
    const work = async ({ world: { cluster, history }, clients: [client] }: Stage): Promise<void> => {
      for (const key of BUCKET.keys) {
        if (client) await cluster.time.runToCompletion(client.perform('put', BUCKET, key))
        await cluster.time.runFor(2000)
      }
      const damage = (host: Host, key: string): void => {
        const storage = host.node?.components?.storage
        const [ref] = (storage && recordAt(storage, history.of('b', key)))?.versions.map(refOf) ?? []
        if (ref) rot({ host, ref })
      }
      for (const host of cluster.hosts) damage(host, 'k0')
      if (client) await cluster.time.runToCompletion(client.perform('get', BUCKET, 'k0'))
      for (const key of ['k1', 'k2']) damage(cluster.host('node-0'), key)
    }
    // Each value gets a file of its own.
    const valueLimits = { diskValueBytesMin: 8, valueFileBytesMin: 8, openValueFilesMax: 2, spillAtBytes: Infinity }
    const { violations, effects } = await runSeed(1, { plan: { ...PLAN, valueLimits }, work })
    expect(violations).toEqual([])
    expect(effects['values repaired from peers']).toBe(2)
  })
})
