// Opens a directory with an injected fault and checks the outcome. Four are allowed: the exact state; a truncated torn
// tail; reported corruption with everything else intact; or a `config` error. Anything else is a violation. The checker
// locates each change from the directory's history and does not parse the file format.

import { DotSet } from '../../../src/core/causality/dot-set.ts'
import { QuorateError } from '../../../src/errors.ts'
import { contentOf, differenceOf } from '../../../scripts/simulator/crash-points/content.ts'
import type { Storage } from '../../../src/dynamo/storage/storage.ts'
import { CrashDisk } from './crash-disk.ts'
import { cellsOf, clocksOf, type Directory, limitsOf, type Step } from './directories.ts'
import { openStorage } from './fixture.ts'
import { type DiskFault, isCheckpoint, isWal, newestWal } from './disk-faults.ts'

export type Outcome = 'exact' | 'cut' | 'corrupt' | 'refused'

export interface Finding {
  readonly outcome: Outcome | 'wrong'
  readonly wrong: readonly string[]
}

const HANGS_MS = 10_000

export class DiskFaultChecker {
  readonly #directory: Directory
  /**
   * For each step, the WAL bytes that it wrote. Null if that segment was removed, so that only a checkpoint holds the
   * change.
   */
  readonly #placeOf: readonly (readonly { file: string; from: number; to: number }[] | null)[]
  readonly #last: Step
  readonly #newestWal: string

  constructor(directory: Directory) {
    this.#directory = directory
    const { steps, image } = directory
    this.#last = steps.at(-1) as Step
    this.#newestWal = newestWal(image)
    this.#placeOf = steps.map((step, i) => {
      const before = steps[i - 1]?.sizes
      const parts = [...step.sizes]
        .filter(([file]) => isWal(file))
        .map(([file, to]) => ({ file, from: before?.get(file) ?? 0, to }))
        .filter(({ from, to }) => to > from)
      return parts.every(({ file }) => image.has(file)) ? parts : null
    })
  }

  /** `thorough` adds the slower restart checks, which large fault sets run on a sample only. */
  async judge(diskFault: DiskFault, thorough: boolean): Promise<Finding> {
    const disk = CrashDisk.of(diskFault.image)
    try {
      return await within(this.#judged(diskFault, disk, thorough))
    } catch (error) {
      // Only `config` is an acceptable refusal. `storage-failed` could hide any unexpected exception.
      if (error instanceof QuorateError && error.code === 'config') return { outcome: 'refused', wrong: [] }
      return { outcome: 'wrong', wrong: [error instanceof Error ? (error.stack ?? error.message) : String(error)] }
    }
  }

  async #judged(diskFault: DiskFault, disk: CrashDisk, thorough: boolean): Promise<Finding> {
    const limits = limitsOf(this.#directory.plan)
    const storage = await openStorage(disk, { seed: 9, ...limits })
    const isCorrupted = storage.recovery.corrupted.length > 0
    const content = contentOf(storage)
    const outcome = isCorrupted ? 'corrupt' : content === this.#last.content ? 'exact' : 'cut'
    const wrong: string[] = []
    if (outcome === 'cut' && !diskFault.isDouble) wrong.push(...this.#wrongWithCut(diskFault, content))
    if (isCorrupted || diskFault.isDouble) wrong.push(...this.#wrongWithRest(diskFault, storage))
    if (!isLenient(diskFault) && storage.identity !== this.#directory.identity)
      wrong.push('the storage identity changed')
    const odd = [...disk.names.keys()].filter((name) => name.endsWith('.tmp') && diskFault.image.has(name))
    if (odd.length > 0) wrong.push(`${odd.join()} left over`)
    const { kept } = diskFault
    try {
      if (isCorrupted) await continueCorrupted(diskFault, storage, disk, thorough ? limits : null, wrong)
      else if (thorough) await resume(storage, disk, wrong)
    } catch (error) {
      wrong.push(
        `the storage failed after recovery: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`,
      )
    }
    if (kept !== undefined && ![kept, `quarantine-${kept}`].some((name) => disk.names.has(name)))
      wrong.push(`${kept} is removed`)
    return { outcome: wrong.length > 0 ? 'wrong' : outcome, wrong }
  }

  /** Unreported loss is allowed only at the end of an unclosed WAL: a truncated suffix, or its very last batch. */
  #wrongWithCut(diskFault: DiskFault, content: string): string[] {
    const { plan, steps } = this.#directory
    const silent = `unreported loss: ${differenceOf(content, this.#last.content)}`
    if (plan.close || diskFault.touched.some(({ file }) => file !== this.#newestWal)) return [silent]
    const found = steps.findLastIndex((step) => step.content === content)
    if (found < 0) return [`recovered a state that never existed: ${silent}`]
    const touched = this.#touchedSteps(diskFault)
    const first = steps.findIndex((_, i) => touched.has(i))
    const isAllowed = diskFault.isCut
      ? first >= 0 && found >= first - 1
      : first === steps.length - 1 && found === first - 1
    return isAllowed ? [] : [silent]
  }

  /**
   * After reported corruption, everything that the fault did not touch must be present, and every value must have been
   * written to its cell.
   */
  #wrongWithRest(diskFault: DiskFault, storage: Storage): string[] {
    const { written, dots, steps } = this.#directory
    const wrong: string[] = []
    const touched = this.#touchedSteps(diskFault)
    const lenient = isLenient(diskFault)
    const found = cellsOf(storage)
    for (const cell of new Set([...written.keys(), ...found.keys()])) {
      const value = found.get(cell)
      if (value && !written.get(cell)?.has(value.toString('hex')))
        wrong.push(`${cell} holds ${value.toString('latin1')}`)
      const newest = this.#last.cells.get(cell)
      if (!lenient && !same(value, newest) && this.#isIntact(cell, newest, diskFault, touched))
        wrong.push(`${cell} was not touched, and holds ${value?.toString('latin1') ?? 'nothing'}`)
    }
    for (const [partition, clock] of clocksOf(storage)) {
      if (!clock.isSubsetOf(dots.get(partition) ?? DotSet.empty()))
        wrong.push(`the clock of ${partition} holds ${clock}`)
    }
    steps.forEach((step, i) => {
      if (lenient || i === 0 || touched.has(i) || this.#placeOf[i] === null) return
      for (const [partition, clock] of step.clocks) {
        const gained = clock.subtract(steps[i - 1]?.clocks.get(partition) ?? DotSet.empty())
        if (!gained.isSubsetOf(storage.clockOf(partition)))
          wrong.push(`the clock of ${partition} lacks ${gained}, which was not touched`)
      }
    })
    return wrong
  }

  #touchedSteps({ touched }: DiskFault): ReadonlySet<number> {
    const isTouched = (file: string, from: number, to: number): boolean =>
      touched.some((part) => part.file === file && part.from < to && from < part.to)
    const found = new Set<number>()
    this.#placeOf.forEach((parts, i) => {
      if (parts?.some(({ file, from, to }) => isTouched(file, from, to))) found.add(i)
    })
    return found
  }

  /**
   * Whether the cell's latest write or removal is stored in untouched bytes. A fault anywhere in a checkpoint touches
   * the whole file.
   */
  #isIntact(cell: string, newest: Buffer | undefined, diskFault: DiskFault, touched: ReadonlySet<number>): boolean {
    const { steps, image } = this.#directory
    const step = steps.findLastIndex((one, i) => i > 0 && !same(one.cells.get(cell), valueAt(steps[i - 1], cell)))
    if (this.#placeOf[step] !== null) return !touched.has(step)
    const affected = new Set(diskFault.touched.map(({ file }) => file))
    const checkpoints = [...image].filter(([name]) => isCheckpoint(name))
    const reporting = newest ? checkpoints.filter(([, bytes]) => Buffer.from(bytes).includes(newest)) : []
    if (reporting.length > 0) return reporting.some(([name]) => !affected.has(name))
    return checkpoints.every(([name]) => !affected.has(name))
  }
}

/**
 * Checks that corruption is reported at every start until `quarantineDone`, and not afterwards. If `again` is set,
 * restarts with those limits first.
 */
async function continueCorrupted(
  diskFault: DiskFault,
  storage: Storage,
  disk: CrashDisk,
  again: ReturnType<typeof limitsOf> | null,
  wrong: string[],
): Promise<void> {
  await write(storage)
  const expected = contentOf(storage)
  let current = storage
  let on = disk
  if (again) {
    on = disk.powerCut()
    current = await openStorage(on, { seed: 10, ...again })
    if (current.recovery.corrupted.length === 0) wrong.push('corruption was not reported again at the next start')
    if (contentOf(current) !== expected) wrong.push(`started again: ${differenceOf(contentOf(current), expected)}`)
  }
  const corrupted = current.recovery.corrupted.map(({ file }) => file).filter((file) => on.names.has(file))
  await current.quarantineDone()
  const names = new Set(on.names.keys())
  for (const file of new Set(corrupted)) {
    if (!diskFault.image.has(file)) continue
    if (![...names].some((name) => name.startsWith(`quarantine-${file}`)))
      wrong.push(`corrupt file ${file} was not quarantined`)
  }
  await reopened(on.powerCut(), expected, 'quarantined', wrong)
  if (!again) return
  await current.close()
  const last = await reopened(CrashDisk.of(on.image()), expected, 'quarantined and closed', wrong)
  if (!last.recovery.wasClean) wrong.push('the shutdown after quarantine was not clean')
}

async function resume(storage: Storage, disk: CrashDisk, wrong: string[]): Promise<void> {
  await write(storage)
  await reopened(disk.powerCut(), contentOf(storage), 'wrote more', wrong)
}

async function write(storage: Storage): Promise<void> {
  storage.putRecord(99, 'b', 'new', Buffer.from('new'), [{ actor: 'ffffffffffffffff', counter: 1 }])
  storage.putRecord(16, 'b', 'k1', Buffer.from('overwritten'), [])
  await storage.synced(storage.setCatalog('members', null))
}

async function reopened(disk: CrashDisk, expected: string, when: string, wrong: string[]): Promise<Storage> {
  const storage = await openStorage(disk, { seed: 11 })
  const [corruption] = storage.recovery.corrupted
  if (corruption) wrong.push(`${when}, then corruption in ${corruption.file}: ${corruption.what}`)
  const content = contentOf(storage)
  if (content !== expected) wrong.push(`${when}, then ${differenceOf(content, expected)}`)
  return storage
}

/** Such a fault may destroy the evidence of which storage owns the directory, and with it all the data. */
function isLenient({ isUsurped, isDouble }: DiskFault): boolean {
  return isUsurped === true || isDouble === true
}

function valueAt(step: Step | undefined, cell: string): Buffer | undefined {
  return step?.cells.get(cell)
}

function same(a: Buffer | undefined, b: Buffer | undefined): boolean {
  return a === undefined || b === undefined ? a === b : a.equals(b)
}

async function within<T>(work: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined
  const tooLate = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error('the storage hangs')), HANGS_MS)
  })
  try {
    return await Promise.race([work, tooLate])
  } finally {
    clearTimeout(timer)
  }
}
