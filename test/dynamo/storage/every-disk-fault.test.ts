// Applies every single fault to small directories of all kinds. Recovery must never return a wrong value, lose synced
// data silently or throw an unexpected error, and the storage must keep working afterwards. `disk-faults.ts` generates
// the faults, and `disk-fault-checker.ts` defines the allowed outcomes. Only a release run tries them all.

import { afterAll, describe, expect, test, vi } from 'vitest'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { type Directory, makeDirectory, PLANS, type Plan } from './directories.ts'
import { DiskFaultChecker, type Outcome } from './disk-fault-checker.ts'
import { changedBytes, files, type DiskFault, isCheckpoint, isWal, pairs, truncations } from './disk-faults.ts'
import { sampleOf } from './sample.ts'

// One sweep computes for up to a minute on a fast machine.
vi.setConfig({ testTimeout: 900_000 })

const PAIRS = 150

const counts: Record<Outcome, number> = { exact: 0, cut: 0, corrupt: 0, refused: 0 }

async function checkAll(directory: Directory, diskFaults: Iterable<DiskFault>, thoroughEach: number): Promise<void> {
  const checker = new DiskFaultChecker(directory)
  const found: string[] = []
  let count = 0
  for (const diskFault of sampleOf(diskFaults, directory.plan.name)) {
    const { outcome, wrong } = await checker.judge(diskFault, count++ % thoroughEach === 0)
    if (outcome === 'wrong') found.push(`${diskFault.what}: ${wrong.slice(0, 3).join(' | ')}`)
    else counts[outcome]++
    if (found.length === 10) break
  }
  expect(found).toEqual([])
  expect(count).toBeGreaterThan(0)
}

async function twoDirectories(plan: Plan): Promise<[Directory, Directory]> {
  return [await makeDirectory(plan, 1), await makeDirectory(plan, 2)]
}

describe.each(PLANS)('$name', (plan) => {
  test('the directory matches its plan and opens without faults', async () => {
    const directory = await makeDirectory(plan)
    const names = [...directory.image.keys()]
    expect(names.some(isCheckpoint)).toBe(plan.generations > 0)
    if (plan.segmentBytesMax < 1000) expect(names.filter(isWal).length).toBeGreaterThan(2)
    if (plan.generations > 0) expect([...directory.gone.keys()].filter(isWal).length).toBeGreaterThan(0)
    if (plan.generations > 1 && plan.ranges !== 'restored')
      expect([...directory.gone.keys()].filter(isCheckpoint).length).toBeGreaterThan(0)
    if (plan.ranges) expect(names.filter(isCheckpoint).length).toBeGreaterThan(4)
    const unaffected: DiskFault = { what: 'nothing', image: directory.image, touched: [], isCut: false }
    expect(await new DiskFaultChecker(directory).judge(unaffected, true)).toEqual({ outcome: 'exact', wrong: [] })
  })

  test('every byte changed', async () => {
    const directory = await makeDirectory(plan)
    await checkAll(directory, changedBytes(directory), 12)
  })

  test('every file truncated at every offset', async () => {
    const directory = await makeDirectory(plan)
    await checkAll(directory, truncations(directory), 12)
  })

  test('files missing, swapped, copied, rolled back, restored, foreign or extended', async () => {
    const [directory, other] = await twoDirectories(plan)
    await checkAll(directory, files(directory, other), 1)
  })

  test('random pairs of faults', async () => {
    const directory = await makeDirectory(plan)
    await checkAll(directory, pairs(directory, new SeededRandom(`pairs of ${plan.name}`), PAIRS), 1)
  })
})

test('the plans yield more than 10,000 faults', async () => {
  let count = 0
  for (const plan of PLANS) {
    const [directory, other] = await twoDirectories(plan)
    for (const diskFaults of [changedBytes(directory), truncations(directory), files(directory, other)])
      for (const _ of diskFaults) count++
  }
  expect(count).toBeGreaterThan(10_000)
})

afterAll(() => {
  const all = Object.values(counts).reduce((sum, count) => sum + count, 0)
  console.log(`${all} disk faults: ${JSON.stringify(counts)}`)
})
