// A crash at every operation between a start over damage and its settlement: until that was asked for the damage is told again at each
// start, nothing of what was found or written since gets lost, and in the end it can be settled all the same. The damaged files are kept.

import { expect, test } from 'vitest'
import { contentOf, differenceOf } from '../../src/simulator/crash-points/content.ts'
import { SeededRandom } from '../../src/simulator/seeded-random.ts'
import { CrashDisk } from './crash-disk.ts'
import { type Directory, limitsOf, makeDirectory, type Plan, PLANS } from './directories.ts'
import { openStorage } from './fixture.ts'
import { changedBytes, files, type DiskFault, truncations } from './disk-faults.ts'

const DISK_FAULTS_EACH = 4
const CRASH_EFFECTS = ['killed', 'all lost', 'chance 1', 'chance 2'] as const

/** How far it came. */
interface Progress {
  opened: boolean
  written: boolean
  asked: boolean
  noteCorruptionReplaced: boolean
}

async function corruptingDiskFaults(clusterView: Directory, other: Directory): Promise<DiskFault[]> {
  const all = [...changedBytes(clusterView), ...truncations(clusterView), ...files(clusterView, other)]
  const found: DiskFault[] = []
  for (const diskFault of new SeededRandom(clusterView.plan.name).shuffle(all)) {
    const storage = await openStorage(CrashDisk.of(diskFault.image), { seed: 20 })
    // A file of another storage in the manifest's place makes this one another storage.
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
  // As a node does: what is rebuilt is in the log before it asks.
  progress.asked = true
  await storage.quarantineDone()
  progress.noteCorruptionReplaced = true
}

interface Known {
  readonly plan: Plan
  /** What is told when it is opened, and when all of it came to its end. */
  readonly before: string
  readonly after: string
  /** Files in which the first start finds damage. */
  readonly corrupted: readonly string[]
}

/** Another start may have found it damaged before the crash, and again after it. */
function isSetAside(disk: CrashDisk, name: string): boolean {
  return [...disk.names.keys()].some((there) => there.startsWith(`quarantine-${name}`))
}

/** What is wrong after it. */
async function crashAt(diskFault: DiskFault, dieAt: number, how: string, known: Known): Promise<string[]> {
  const disk = CrashDisk.of(diskFault.image)
  disk.dieAt = dieAt
  const progress = { opened: false, written: false, asked: false, noteCorruptionReplaced: false }
  const running = complete(disk, known.plan, progress)
  running.catch(() => {})
  // Nothing of it waits for real time.
  for (let turn = 0; turn < 4 && !progress.noteCorruptionReplaced; turn++)
    await new Promise((resolve) => setImmediate(resolve))
  const chance = how === 'all lost' ? undefined : new SeededRandom(`${diskFault.what} ${dieAt} ${how}`)
  const left = how === 'killed' ? CrashDisk.of(disk.image()) : disk.powerCut(chance)
  const wrong: string[] = []
  const storage = await openStorage(left, { seed: 22 })
  const content = contentOf(storage)
  const { before, after } = known
  if (content !== after && (progress.written || content !== before)) wrong.push(differenceOf(content, after))
  const isReported = storage.recovery.corrupted.length > 0
  if (!isReported && !progress.asked) wrong.push('not told again, though nobody has settled it')
  if (isReported && progress.noteCorruptionReplaced) wrong.push('told again, though it was settled')
  for (const name of known.corrupted)
    if (!left.names.has(name) && !isSetAside(left, name)) wrong.push(`${name} was damaged and is gone`)
  await storage.synced(storage.putRecord(99, 'b', 'new', Buffer.from('new'), []))
  await storage.quarantineDone()
  for (const name of known.corrupted)
    if (!isSetAside(left, name)) wrong.push(`${name} was damaged and is not set aside`)
  const end = left.powerCut()
  const again = await openStorage(end, { seed: 23 })
  const odd = [...end.names.keys()].filter((name) => /^damage-in-|\.tmp$/.test(name))
  if (odd.length > 0) wrong.push(`settled, and ${odd.join()} left over`)
  if (again.recovery.corrupted.length > 0) wrong.push(`settled, and then ${again.recovery.corrupted[0]?.what}`)
  if (contentOf(again) !== after) wrong.push(`settled, and then ${differenceOf(contentOf(again), after)}`)
  return wrong.map((text) => `${diskFault.what}, operation ${dieAt}, ${how}: ${text}`)
}

test.each(PLANS.filter(({ name }) => !name.startsWith('only a log')))('$name', { timeout: 120_000 }, async (plan) => {
  const [clusterView, other] = [await makeDirectory(plan, 1), await makeDirectory(plan, 2)]
  const wrong: string[] = []
  let crashes = 0
  for (const diskFault of await corruptingDiskFaults(clusterView, other)) {
    const whole = CrashDisk.of(diskFault.image)
    const first = await openStorage(CrashDisk.of(diskFault.image), { seed: 21 })
    const before = contentOf(first)
    const files = new Set(first.recovery.corrupted.map(({ file }) => file))
    const corrupted = [...files].filter((file) => diskFault.image.has(file) && file !== 'manifest')
    await complete(whole, plan, { opened: false, written: false, asked: false, noteCorruptionReplaced: false })
    const after = contentOf(await openStorage(CrashDisk.of(whole.image()), { seed: 22 }))
    const known = { plan, before, after, corrupted }
    for (let dieAt = 1; dieAt <= whole.operations; dieAt++) {
      for (const how of CRASH_EFFECTS) {
        crashes++
        wrong.push(...(await crashAt(diskFault, dieAt, how, known)))
      }
    }
  }
  process.stdout.write(`${plan.name}: ${crashes} crashes\n`)
  expect(wrong.slice(0, 10)).toEqual([])
  expect(crashes).toBeGreaterThan(500)
})
