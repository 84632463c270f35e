// Every single harm to small directories of all kinds: never a wrong value, never silence about what was synced, never another exception;
// and after damage the storage goes on. What is allowed is `disk-fault-checker.ts`, what is done `disk-faults.ts`.

import { afterAll, describe, expect, test } from 'vitest'
import { SeededRandom } from '../../src/simulator/seeded-random.ts'
import { type Directory, makeDirectory, PLANS, type Plan } from './directories.ts'
import { DiskFaultChecker, type Outcome } from './disk-fault-checker.ts'
import { changedBytes, files, type DiskFault, isCheckpoint, isWal, pairs, truncations } from './disk-faults.ts'

const PAIRS = 150

const counts: Record<Outcome, number> = { exact: 0, cut: 0, damage: 0, refused: 0 }

async function judgeAll(clusterView: Directory, diskFaults: Iterable<DiskFault>, thoroughEach: number): Promise<void> {
  const judge = new DiskFaultChecker(clusterView)
  const found: string[] = []
  let count = 0
  for (const diskFault of diskFaults) {
    const { outcome, wrong } = await judge.judge(diskFault, count++ % thoroughEach === 0)
    if (outcome === 'wrong') found.push(`${diskFault.what}: ${wrong.slice(0, 3).join(' | ')}`)
    else counts[outcome]++
    if (found.length === 10) break
  }
  expect(found).toEqual([])
}

async function duplicates(plan: Plan): Promise<[Directory, Directory]> {
  return [await makeDirectory(plan, 1), await makeDirectory(plan, 2)]
}

describe.each(PLANS)('$name', (plan) => {
  test('is what it is called, and opens', async () => {
    const clusterView = await makeDirectory(plan)
    const names = [...clusterView.image.keys()]
    expect(names.some(isCheckpoint)).toBe(plan.generations > 0)
    if (plan.segmentBytesMax < 1000) expect(names.filter(isWal).length).toBeGreaterThan(2)
    if (plan.generations > 0) expect([...clusterView.gone.keys()].filter(isWal).length).toBeGreaterThan(0)
    if (plan.generations > 1 && plan.ranges !== 'restored')
      expect([...clusterView.gone.keys()].filter(isCheckpoint).length).toBeGreaterThan(0)
    if (plan.ranges) expect(names.filter(isCheckpoint).length).toBeGreaterThan(4)
    const unaffected: DiskFault = { what: 'nothing', image: clusterView.image, touched: [], isCut: false }
    expect(await new DiskFaultChecker(clusterView).judge(unaffected, true)).toEqual({ outcome: 'exact', wrong: [] })
  })

  test('every byte changed', { timeout: 120_000 }, async () => {
    const clusterView = await makeDirectory(plan)
    await judgeAll(clusterView, changedBytes(clusterView), 12)
  })

  test('every file cut anywhere', { timeout: 120_000 }, async () => {
    const clusterView = await makeDirectory(plan)
    await judgeAll(clusterView, truncations(clusterView), 12)
  })

  test('files lost, swapped, copied, set back, brought back, foreign, added to', { timeout: 120_000 }, async () => {
    const [clusterView, other] = await duplicates(plan)
    await judgeAll(clusterView, files(clusterView, other), 1)
  })

  test('two of all that at once', { timeout: 120_000 }, async () => {
    const clusterView = await makeDirectory(plan)
    await judgeAll(clusterView, pairs(clusterView, new SeededRandom(`pairs of ${plan.name}`), PAIRS), 1)
  })
})

test('are many thousands', async () => {
  let count = 0
  for (const plan of PLANS) {
    const [clusterView, other] = await duplicates(plan)
    for (const diskFaults of [changedBytes(clusterView), truncations(clusterView), files(clusterView, other)])
      for (const _ of diskFaults) count++
  }
  expect(count).toBeGreaterThan(10_000)
})

afterAll(() => {
  const all = Object.values(counts).reduce((sum, count) => sum + count, 0)
  process.stdout.write(`${all} harms: ${JSON.stringify(counts)}\n`)
})
