// Crashes at every disk operation between opening a corrupt directory and the end of `quarantineDone`. Until that is
// called, every start must report the corruption again. Nothing recovered or written since may be lost, quarantine must
// still succeed afterwards, and the corrupt files must be kept. Only a release run tries every crash.

import { expect, test, vi } from 'vitest'
import { contentOf, differenceOf } from '../../../scripts/simulator/crash-points/content.ts'
import { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import { CrashDisk } from './crash-disk.ts'
import { type Directory, limitsOf, makeDirectory, type Plan, PLANS } from './directories.ts'
import { openStorage } from './fixture.ts'
import { changedBytes, files, type DiskFault, truncations } from './disk-faults.ts'
import { sampleOf } from './sample.ts'

// One sweep computes for up to a minute on a fast machine.
vi.setConfig({ testTimeout: 900_000 })

const DISK_FAULTS_EACH = 4
const CRASH_EFFECTS = ['killed', 'all lost', 'chance'] as const

/** How far the run got before the crash. */
interface Progress {
  opened: boolean
  written: boolean
  asked: boolean
  isQuarantined: boolean
}

async function corruptingDiskFaults(directory: Directory, other: Directory): Promise<DiskFault[]> {
  const all = [...changedBytes(directory), ...truncations(directory), ...files(directory, other)]
  const found: DiskFault[] = []
  for (const diskFault of new SeededRandom(directory.plan.name).shuffle(all)) {
    const storage = await openStorage(CrashDisk.of(diskFault.image), { seed: 20 })
    // Skip faults that make the directory appear to belong to another storage.
    if (storage.recovery.corrupted.length > 0 && !diskFault.isUsurped) found.push(diskFault)
    if (found.length === DISK_FAULTS_EACH) break
  }
  return found
}

async function complete(disk: CrashDisk, plan: Plan, progress: Progress): Promise<void> {
  const storage = await openStorage(disk, { seed: 21, ...limitsOf(plan) })
  progress.opened = true
  await storage.synced(storage.putRecord(99, 'b', 'new', Buffer.from('new'), []))
  progress.written = true
  // Like a node, sync the writes before calling `quarantineDone`.
  progress.asked = true
  await storage.quarantineDone()
  progress.isQuarantined = true
}

interface Known {
  readonly plan: Plan
  /** The contents right after opening, and after a run without a crash. */
  readonly before: string
  readonly after: string
  /** The files that the first start reports as corrupt. */
  readonly corrupted: readonly string[]
}

/** Matches by prefix: a file that is quarantined again after a crash gets a numbered suffix. */
function isInQuarantine(disk: CrashDisk, name: string): boolean {
  return [...disk.names.keys()].some((there) => there.startsWith(`quarantine-${name}`))
}

/** Crashes at operation `dieAt`, recovers, and returns the violations found. */
async function crashAt(diskFault: DiskFault, dieAt: number, how: string, known: Known): Promise<string[]> {
  const disk = CrashDisk.of(diskFault.image)
  disk.dieAt = dieAt
  const progress = { opened: false, written: false, asked: false, isQuarantined: false }
  const running = complete(disk, known.plan, progress)
  running.catch(() => {})
  // The run uses no real timers, so a few event loop iterations are enough.
  for (let iteration = 0; iteration < 4 && !progress.isQuarantined; iteration++)
    await new Promise((resolve) => setImmediate(resolve))
  const chance = how === 'all lost' ? undefined : new SeededRandom(`${diskFault.what} ${dieAt} ${how}`)
  const left = how === 'killed' ? CrashDisk.of(disk.image()) : disk.powerCut(chance)
  const wrong: string[] = []
  const storage = await openStorage(left, { seed: 22 })
  const content = contentOf(storage)
  const { before, after } = known
  if (content !== after && (progress.written || content !== before)) wrong.push(differenceOf(content, after))
  const isReported = storage.recovery.corrupted.length > 0
  if (!isReported && !progress.asked) wrong.push('corruption was not reported again before quarantineDone')
  if (isReported && progress.isQuarantined) wrong.push('corruption was reported again after quarantineDone')
  for (const name of known.corrupted)
    if (!left.names.has(name) && !isInQuarantine(left, name)) wrong.push(`corrupt file ${name} was removed`)
  await storage.synced(storage.putRecord(99, 'b', 'new', Buffer.from('new'), []))
  await storage.quarantineDone()
  for (const name of known.corrupted)
    if (!isInQuarantine(left, name)) wrong.push(`corrupt file ${name} was not quarantined`)
  const end = left.powerCut()
  const again = await openStorage(end, { seed: 23 })
  const odd = [...end.names.keys()].filter((name) => /^damage-in-|\.tmp$/.test(name))
  if (odd.length > 0) wrong.push(`left over after quarantine: ${odd.join()}`)
  if (again.recovery.corrupted.length > 0)
    wrong.push(`corruption after quarantine: ${again.recovery.corrupted[0]?.what}`)
  if (contentOf(again) !== after)
    wrong.push(`wrong contents after quarantine: ${differenceOf(contentOf(again), after)}`)
  return wrong.map((text) => `${diskFault.what}, operation ${dieAt}, ${how}: ${text}`)
}

/** Quarantine is the same after a clean close and after a kill, so each layout of files comes once. */
const LAYOUTS = PLANS.filter(
  ({ name, close, ranges }) => !name.startsWith('only a log') && (!close || ranges === 'restored'),
)

test.each(LAYOUTS)('$name', async (plan) => {
  const [directory, other] = [await makeDirectory(plan, 1), await makeDirectory(plan, 2)]
  const wrong: string[] = []
  let crashes = 0
  for (const diskFault of await corruptingDiskFaults(directory, other)) {
    const whole = CrashDisk.of(diskFault.image)
    const first = await openStorage(CrashDisk.of(diskFault.image), { seed: 21 })
    const before = contentOf(first)
    const files = new Set(first.recovery.corrupted.map(({ file }) => file))
    const corrupted = [...files].filter((file) => diskFault.image.has(file) && file !== 'manifest')
    await complete(whole, plan, { opened: false, written: false, asked: false, isQuarantined: false })
    const after = contentOf(await openStorage(CrashDisk.of(whole.image()), { seed: 22 }))
    const known = { plan, before, after, corrupted }
    const points = CRASH_EFFECTS.flatMap((how) =>
      Array.from({ length: whole.operations }, (_, at) => ({ how, dieAt: at + 1 })),
    )
    for (const { dieAt, how } of sampleOf(points, diskFault.what)) {
      crashes++
      wrong.push(...(await crashAt(diskFault, dieAt, how, known)))
    }
  }
  console.log(`${plan.name}: ${crashes} crashes`)
  expect(wrong.slice(0, 10)).toEqual([])
  expect(crashes).toBeGreaterThan(75)
})
