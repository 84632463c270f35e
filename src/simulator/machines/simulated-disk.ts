// One machine's data directory as a Disk, with a page cache that a power cut discards. This file models directory
// entries and operations; `simulated-file.ts` models file contents. Synced data survives every crash, unless an
// injected and counted fault destroys it.

import { sortedByName } from '../../core/membership/identity.ts'
import type { Disk, DiskFile, OpenMode } from '../../support/ports/disk.ts'
import { IoHash } from './io-hash.ts'
import type { SeededRandom } from './seeded-random.ts'
import { type PendingSync, SimulatedFile, systemError } from './simulated-file.ts'
import type { SimulatedProcess } from './simulated-process.ts'

/** Rates are probabilities per operation, from 0 to 1. */
export interface DiskFaults {
  readonly readError: number
  /** The sync fails with EIO, once; its pages are marked clean and are lost at the next power cut (fsyncgate). */
  readonly syncError: number
  readonly capacityBytes: number
  /** Mean milliseconds of an operation; a sync takes ten times as long. */
  readonly meanMs: number
  /** Mean milliseconds that a read or sync of a value file takes on top of that. */
  readonly valueFileMs: number
  /** The same for an append to the WAL. */
  readonly walMs: number
}

export const NO_DISK_FAULTS: DiskFaults = {
  readError: 0,
  syncError: 0,
  capacityBytes: Infinity,
  meanMs: 0.02,
  valueFileMs: 0,
  walMs: 0,
}

export interface DiskOptions {
  readonly random: SeededRandom
  readonly trace?: (event: string) => void
}

/** A copy of a directory, as a backup tool or a careless operator would make it. */
export type DiskImage = ReadonlyMap<string, Uint8Array>

export interface Corruption {
  readonly name: string
  readonly position: number
}

const VALUE_FILE_IO = /^(read|sync) .*values-\d+$/

type NameChange = (names: Map<string, SimulatedFile>) => void

export class SimulatedDisk {
  /** Whether the files descend from a backup that `rollBack` has restored. */
  isRolledBack = false
  readonly counters = {
    tornFiles: 0,
    lostNames: 0,
    bitRot: 0,
    misdirectedWrites: 0,
    syncErrors: 0,
    readErrors: 0,
    full: 0,
    wipes: 0,
    rollbacks: 0,
  }
  /** Covers every append. */
  readonly ioHash: IoHash = new IoHash()
  /** The value files that a fault has hit. `valueFaults` counts those faults, which destroy no record. */
  readonly damagedValueFiles: Set<string> = new Set()
  valueFaults = 0
  /** When the operations that have begun will be done. */
  busyUntil = 0
  faults: DiskFaults = NO_DISK_FAULTS
  /** Called before each operation takes effect, which is where a fault can crash the host. */
  beforeOperation: ((what: string) => void) | null = null
  /** Called after an operation has taken effect and before its promise settles. */
  afterOperation: ((what: string) => void) | null = null
  /** Called when an append finds no space. */
  onFull: (() => void) | null = null
  /** Called before a file is removed, for checkers. */
  beforeRemoval: ((name: string) => void) | null = null
  /** Called after a fault has hit a value file, for checkers. */
  afterValueFault: (() => void) | null = null
  readonly #random: SeededRandom
  readonly #trace: (event: string) => void
  #names = new Map<string, SimulatedFile>()
  #durableNames = new Map<string, SimulatedFile>()
  #changes: NameChange[] = []

  constructor(options: DiskOptions) {
    this.#random = options.random
    this.#trace = options.trace ?? ((): void => {})
  }

  /** The Disk for one process. Its operations have no effect after that process is killed. */
  attach(process: SimulatedProcess): Disk {
    for (const file of this.#names.values()) file.leave(this.#random)
    return {
      list: () => this.#operate(process, 'list', 1, () => this.names()),
      open: (name, mode) => this.#operate(process, `open ${name}`, 1, () => this.#open(process, name, mode)),
      rename: (from, to) =>
        this.#operate(process, `rename ${from} ${to}`, 1, () => {
          const file = this.#names.get(from)
          if (file === undefined) throw systemError('ENOENT', from)
          this.#change((names) => {
            names.delete(from)
            names.set(to, file)
          })
        }),
      remove: (name) =>
        this.#operate(process, `remove ${name}`, 1, () => {
          if (!this.#names.has(name)) throw systemError('ENOENT', name)
          this.beforeRemoval?.(name)
          this.#change((names) => names.delete(name))
        }),
      syncDirectory: () => {
        const count = this.#changes.length
        return this.#operate(process, 'sync-directory', 10, () => this.#commit(Math.min(count, this.#changes.length)))
      },
      // Not counted as an operation: it changes nothing, so it is not a crash point.
      space: () =>
        process.alive
          ? Promise.resolve({
              free: Math.max(0, this.faults.capacityBytes - this.usedBytes),
              total: this.faults.capacityBytes,
            })
          : new Promise(() => {}),
    }
  }

  /**
   * Randomly keeps or loses unsynced sectors and directory entries. (Killing the process alone loses nothing.)
   * Directory changes persist in order, as on a journaling file system. With `anyOrder`, a later change may survive an
   * earlier one.
   */
  powerCut(random: SeededRandom = this.#random, anyOrder: boolean = false): void {
    const pending = this.#changes.length
    if (anyOrder) this.#changes = this.#changes.filter(() => random.chance(0.5))
    const kept = anyOrder ? this.#changes.length : random.integer(0, pending + 1)
    this.counters.lostNames += pending - kept
    this.#commit(kept)
    this.#changes = []
    const files = new Set([...this.#names.values(), ...this.#durableNames.values()])
    for (const file of files) if (file.loseUnsynced(random)) this.counters.tornFiles++
    this.#names = new Map(this.#durableNames)
    this.#trace(`disk power-cut kept ${kept} of ${pending} names`)
  }

  wipe(): void {
    this.counters.wipes++
    this.isRolledBack = false
    this.#names = new Map()
    this.#durableNames = new Map()
    this.#changes = []
    this.#trace('disk wipe')
  }

  /** A copy of all files, with their unsynced data. */
  image(): DiskImage {
    return new Map([...this.#names].map(([name, file]) => [name, Buffer.from(file.content())]))
  }

  /** Replaces all content with an image, which is durable at once. */
  restore(image: DiskImage): void {
    this.#names = new Map([...image].map(([name, bytes]) => [name, new SimulatedFile(bytes)]))
    this.#durableNames = new Map(this.#names)
    this.#changes = []
    this.#trace('disk restore')
  }

  /** Restores a backup that may lack synced data. This counts towards `dataLosses`. */
  rollBack(image: DiskImage): void {
    this.counters.rollbacks++
    this.isRolledBack = true
    this.restore(image)
  }

  /** The image that a worst-case power cut would leave. */
  syncedImage(): DiskImage {
    return new Map([...this.#durableNames].map(([name, file]) => [name, Buffer.from(file.syncedContent())]))
  }

  /** Flips one synced bit. It avoids what a file's last sync wrote, because corruption there looks like a torn write. */
  rotBeforeLastSync(matching: (name: string) => boolean = () => true): Corruption | null {
    const files = sortedByName(this.#names).filter(([name, file]) => file.lastSyncFrom > 0 && matching(name))
    if (files.length === 0) return null
    const [name, file] = this.#random.pick(files)
    const position = this.#random.integer(0, file.lastSyncFrom)
    file.flip(position, 1 << this.#random.integer(0, 8))
    this.counters.bitRot++
    this.#trace(`disk rot ${name} ${position}`)
    return { name, position }
  }

  /** Simulates a misdirected write: moves a sector from before a file's last sync to a wrong offset in that file. */
  misplaceBeforeLastSync(): Corruption | null {
    for (const [name, file] of this.#random.shuffle(sortedByName(this.#names))) {
      const position = file.misplace(this.#random)
      if (position === null) continue
      this.counters.misdirectedWrites++
      this.#trace(`disk misplaced ${name} ${position}`)
      return { name, position }
    }
    return null
  }

  /** Flips one bit of a value file. */
  rotValue(name: string, position: number): void {
    this.#names.get(name)?.flip(position, 1 << this.#random.integer(0, 8))
    this.#trace(`disk rot ${name} ${position}`)
    this.#noteValueFault(name)
  }

  /** Deletes a value file for good. A process that has it open can still use it. */
  loseValues(name: string): void {
    this.#unlink(name)
    this.#noteValueFault(name)
  }

  /** Deletes any other file for good. It counts as bit rot, because it too leaves a hole in the data. */
  lose(name: string): void {
    this.counters.bitRot++
    this.#unlink(name)
  }

  #unlink(name: string): void {
    this.#change((names) => names.delete(name))
    this.#commit(this.#changes.length)
    this.#trace(`disk lost ${name}`)
  }

  /** Fails exactly the matching reads from now on. It replaces `beforeOperation`. */
  failReadsOf(matching: (name: string, position: number) => boolean): void {
    this.beforeOperation = (what) => {
      const [operation, position, , name = ''] = what.split(' ')
      const fails = operation === 'read' && matching(name, Number(position))
      this.faults = { ...this.faults, readError: fails ? 1 : 0 }
    }
  }

  #noteValueFault(name: string): void {
    this.valueFaults++
    this.damagedValueFiles.add(name)
    this.afterValueFault?.()
  }

  /** How often synced data was destroyed or could not be read. */
  get dataLosses(): number {
    return this.counters.wipes + this.counters.rollbacks + this.corruptions
  }

  /** How often a fault left a hole in the middle of the data. */
  get corruptions(): number {
    const { bitRot, misdirectedWrites, readErrors } = this.counters
    return bitRot + misdirectedWrites + readErrors
  }

  get usedBytes(): number {
    let used = 0
    for (const file of this.#names.values()) used += file.size
    return used
  }

  /** The file's content after a worst-case power cut, which is what checkers consider durable. */
  syncedContent(name: string): Uint8Array | null {
    return this.#durableNames.get(name)?.syncedContent() ?? null
  }

  /**
   * The length of the file's prefix in which corruption can be told from a torn write, or 0 if its name is not synced.
   */
  bytesBeforeLastSync(name: string): number {
    return this.#durableNames.get(name)?.lastSyncFrom ?? 0
  }

  names(): string[] {
    return [...this.#names.keys()].sort()
  }

  syncedNames(): readonly string[] {
    return [...this.#durableNames.keys()].sort()
  }

  #open(process: SimulatedProcess, name: string, mode: OpenMode): DiskFile {
    let file = this.#names.get(name)
    if (mode !== 'existing') {
      if (file !== undefined) throw systemError('EEXIST', name)
      const created = new SimulatedFile(new Uint8Array(0), mode === 'create-log')
      this.#change((names) => names.set(name, created))
      file = created
    }
    if (file === undefined) throw systemError('ENOENT', name)
    return this.#handle(process, name, file, mode === 'create-log')
  }

  #handle(process: SimulatedProcess, name: string, file: SimulatedFile, isLog: boolean): DiskFile {
    let open = true
    process.open.files++
    const guarded = <T>(what: string, cost: number, act: () => T): Promise<T> =>
      this.#operate(process, `${what} ${name}`, cost, () => {
        if (!open) throw systemError('EBADF', name)
        return act()
      })
    return {
      get size() {
        return file.size
      },
      append: (chunks) => {
        // Appends enter the page cache at once, in call order. The promise settles later.
        if (!process.alive) return new Promise(() => {})
        if (!open) return Promise.reject(systemError('EBADF', name))
        const length = chunks.reduce((sum, chunk) => sum + chunk.length, 0)
        if (this.usedBytes + length > this.faults.capacityBytes) {
          this.counters.full++
          this.onFull?.()
          return guarded('append-full', 1, () => {
            throw systemError('ENOSPC', name)
          })
        }
        file.append(chunks)
        for (const chunk of chunks) this.ioHash.add(process.clock.monotonic(), name, chunk)
        if (!isLog) return guarded(`append ${length}`, 1, () => {})
        const promised = file.capture()
        return guarded(`append-synced ${length}`, 11, () => this.#sync(name, file, promised))
      },
      read: (position, length) =>
        guarded(`read ${position} ${length}`, 1, () => {
          if (this.#random.chance(this.faults.readError)) {
            this.counters.readErrors++
            throw systemError('EIO', name)
          }
          return file.read(position, length)
        }),
      sync: () => {
        const promised = file.capture()
        return guarded('sync', 10, () => this.#sync(name, file, promised))
      },
      truncate: (size) => guarded(`truncate ${size}`, 1, () => file.truncate(size)),
      close: () =>
        guarded('close', 1, () => {
          open = false
          process.open.files--
          file.close()
        }),
    }
  }

  #sync(name: string, file: SimulatedFile, promised: PendingSync): void {
    if (this.#random.chance(this.faults.syncError)) {
      this.counters.syncErrors++
      file.failSync(promised)
      throw systemError('EIO', name)
    }
    file.commit(promised)
  }

  #change(change: NameChange): void {
    this.#changes.push(change)
    change(this.#names)
  }

  /** Makes the oldest `count` directory changes durable, in order, as a journal does. */
  #commit(count: number): void {
    for (const change of this.#changes.splice(0, count)) change(this.#durableNames)
  }

  /** Runs `act` in the process after a random delay, unless the process has died by then. */
  #operate<T>(process: SimulatedProcess, what: string, cost: number, act: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      if (!process.alive) return
      const { meanMs, valueFileMs, walMs } = this.faults
      const extraMs = what.startsWith('append-synced')
        ? walMs
        : valueFileMs > 0 && VALUE_FILE_IO.test(what)
          ? valueFileMs
          : 0
      const doneAt = process.now + this.#random.exponential(meanMs * cost + extraMs)
      this.busyUntil = Math.max(this.busyUntil, doneAt)
      process.at(doneAt, () => {
        this.#trace(`disk ${process.name} ${what}`)
        this.beforeOperation?.(what)
        if (!process.alive) return
        let commit: () => void
        try {
          const result = act()
          commit = (): void => resolve(result)
        } catch (error) {
          commit = (): void => reject(error)
        }
        this.afterOperation?.(what)
        if (process.alive) commit()
      })
    })
  }
}
