// Runs a sample of `npm run simulate -- --crash-points`, and tests that its checker detects lost writes.

import { describe, expect, test } from 'vitest'
import { type Moment, nameOf, pointNamed, pointsOf } from '../../scripts/simulator/crash-points/points.ts'
import type { StorageScript } from '../../scripts/simulator/crash-points/storage-script.ts'
import { StorageWorkload } from '../../scripts/simulator/crash-points/storage-workload.ts'
import { Judge, replayOf, tableOf, WORKLOADS } from '../../scripts/simulator/crash-points/sweep.ts'
import { IS_RELEASE } from '../suites.ts'
import { runScript } from './run-script.ts'

/** The crashes of each workload before a release. Other runs take an eighth. */
const SAMPLES: Readonly<Record<string, number>> = {
  ...{ records: 200, busy: 120, hints: 200, large: 60, filling: 20 },
  ...{ 'records-tiny-files': 120, 'hints-tiny-files': 150, values: 200, compaction: 200 },
  ...{ joining: 8, leaving: 8, staying: 8, replacing: 8, 'beside-a-replacement': 8 },
  ...{ delivering: 8, receiving: 8, 'bulk-receiving': 20, 'bulk-sending': 20 },
}
const OF_HINTS: ReadonlySet<string> = new Set(['delivering', 'receiving'])
const OF_BULK: ReadonlySet<string> = new Set(['bulk-receiving', 'bulk-sending'])
/** These scenarios are about messages between members, and have few disk operations. */
const OF_MEMBERS: ReadonlySet<string> = new Set([
  ...['joining', 'leaving', 'staying', 'replacing', 'beside-a-replacement'],
  ...OF_HINTS,
  ...OF_BULK,
])

describe('crash points', () => {
  const judge = new Judge()

  // Each crash of a member needs a new cluster, so CI takes only one of those workloads.
  const workloads = WORKLOADS.map(({ name }) => name).filter(
    (name) => IS_RELEASE || !OF_MEMBERS.has(name) || name === 'joining',
  )

  test.each(workloads)('%s: recovery keeps all acknowledged data, invents none and keeps working', async (workload) => {
    const { operations, metrics } = await judge.baseline(workload)
    const all = await judge.points(workload)
    const sample = Math.ceil((SAMPLES[workload] ?? NaN) / (IS_RELEASE ? 1 : 8))
    const points = await judge.points(workload, sample)
    const failures: string[] = []
    for (const point of points) {
      const failure = await judge.judge(point)
      if (failure) failures.push(`${replayOf(point)}: ${failure.operation}: ${failure.what}`)
    }
    expect(failures).toEqual([])
    expect(points.length).toBe(sample)
    console.log(`${workload}: ${points.length} of ${all.length} crashes, ${operations.length} operations`)
    expect(operations.length).toBeGreaterThan(100)
    if (OF_HINTS.has(workload)) expect(metrics['hints delivered']).toBeGreaterThan(0)
    if (OF_BULK.has(workload)) expect(metrics['keys packed']).toBeGreaterThan(10)
    if (workload === 'values')
      for (const metric of ['bytes spilled', 'bytes compacted', 'value files removed'])
        expect(metrics[metric]).toBeGreaterThan(5)
    if (OF_MEMBERS.has(workload)) return
    // The workload must be substantial and include every kind of disk operation.
    expect(operations.length).toBeGreaterThan(200)
    expect(all.length).toBeGreaterThan(1500)
    expect(metrics['checkpoints']).toBeGreaterThanOrEqual(3)
    for (const kind of ['list', 'open', 'read', 'append', 'sync', 'truncate', 'rename', 'remove', 'sync-directory'])
      if (kind !== 'truncate' || (workload !== 'filling' && workload !== 'large'))
        expect(operations.some((operation) => operation.startsWith(kind))).toBe(true)
  })

  test('with one variant per point, still cover the moments before and after every disk operation and use every variant', async () => {
    const { operations } = await judge.baseline('records')
    const points = await judge.points('records', Infinity, 1)
    expect(points.map(({ operation, moment }) => `${moment} ${operation}`)).toEqual(
      operations.flatMap((_, i) => [`before ${i + 1}`, `after ${i + 1}`]),
    )
    const all = await judge.points('records')
    expect(new Set(points.map(({ variant }) => variant))).toEqual(new Set(all.map(({ variant }) => variant)))
  })

  test.each([
    ['one segment', 64 << 10, 1],
    ['a new segment every two changes', 8 << 10, 3],
  ])('fail exactly where a write was acknowledged before its fsync: %s', async (_, checkpointBytesMin, segments) => {
    const CHANGES = 5
    const script: StorageScript = {
      name: 'too-early',
      limits: { segmentBytesMax: 4 << 10, checkpointBytesMin },
      run: async (stage) => {
        await stage.open()
        for (let i = 0; i < CHANGES; i++) {
          const synced = stage.change((storage) => storage.putRecord(3, 'b', 'k', Buffer.alloc(600, i), []))
          stage.promised = stage.made - 1
          await synced
        }
        await stage.close()
      },
    }
    const workload = new StorageWorkload(script)
    const baseline = await workload.baseline()
    expect(baseline.operations.filter((operation) => operation.startsWith('open log-'))).toHaveLength(segments)
    const appends = baseline.operations.flatMap((operation, i) =>
      operation.startsWith('append-synced 6') ? [i + 1] : [],
    )
    expect(appends).toHaveLength(CHANGES)
    // The window runs from the operation after the previous append, which may start a segment, to the write's own
    // append.
    const began = baseline.operations.findIndex((operation) => operation === 'rename manifest.tmp manifest') + 2
    const isEarly = (operation: number, moment: Moment): boolean => {
      const next = appends.findIndex((append) => operation < append || (operation === append && moment === 'before'))
      const before = next > 0 ? (appends[next - 1] as number) : began
      return next >= 0 && operation > before
    }
    const objected: string[] = []
    const early: string[] = []
    for (const point of pointsOf(workload.name, baseline)) {
      if (point.variant !== 'power-least') continue
      if (isEarly(point.operation, point.moment)) early.push(nameOf(point))
      const what = await baseline.judge(point)
      if (what === null) continue
      expect(what).toContain('was promised')
      objected.push(nameOf(point))
    }
    expect(objected).toEqual(early)
    expect(objected.length).toBeGreaterThanOrEqual(CHANGES)
  })

  if (IS_RELEASE)
    test('run from the command line in worker processes', async () => {
      const of = ['--crash-points', '--workload', 'hints', '--sample', '6']
      const all = await runScript('scripts/simulate/run.ts', ...of)
      expect(all.stdout).toMatch(/^hints +\d+ +\d+ +6 +0$/m)
      const one = ['--crash-points', '--point', 'hints:20:after:power-least']
      const again = await runScript('scripts/simulate/run.ts', ...one)
      expect(again.stdout).toContain('after operation 20: ')
      expect([all.status, again.status]).toEqual([0, 0])
    })

  test('have names that can be parsed and replayed', () => {
    const point = { workload: 'records', operation: 17, moment: 'after', variant: 'power-any-order-1' } as const
    expect(pointNamed(nameOf(point))).toEqual(point)
    expect(pointNamed('records:17')).toBeNull()
    const result = { workload: 'records', metrics: { changes: 3 }, operations: 9, variants: 1, points: 4, failures: [] }
    const failed = { ...result, failures: [{ point, operation: 'list', what: 'gone' }] }
    expect(tableOf([result, failed])).toMatch(/records +9 +1 +4 +1/)
    expect(tableOf([failed])).toContain('--crash-points --point records:17:after:power-any-order-1')
  })
})
