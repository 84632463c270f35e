// Saves the writes that the creation of a bucket has left behind. A member that was absent may have accepted non-strict
// writes under the default settings, and those do not fit the new generation. Nobody asked to drop them, so the member
// writes them to a file in its data directory, in the format of `quorate export`.
//
// Invariant: the records and hints stay until that file is durable, or until the bucket is cleared or deleted.

import { bucketNameOf } from '../../core/bucket-generation.ts'
import { sameDot } from '../../core/causality/dot.ts'
import { decodeRecord } from '../../core/causality/record-encoding.ts'
import { isReferenced } from '../../core/causality/value-ref.ts'
import { compareByTimestamp, type Version } from '../../core/causality/version.ts'
import { hash64, hexOf } from '../../core/hash64.ts'
import { EVERY_HASH } from '../../core/ring/key-hash.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import { QuorateError, reportIfBug } from '../../errors.ts'
import { lineOf, valuesOf } from '../../support/export-record.ts'
import type { Clock } from '../../support/ports/clock.ts'
import type { Disk, DiskFile } from '../../support/ports/disk.ts'
import { TEMPORARY } from '../storage/format/file-header.ts'
import { SKIPPED_PER_YIELD } from '../storage/memtable/memtable.ts'
import type { Storage } from '../storage/storage.ts'
import { TimeSlicer, WORK } from './throttle.ts'

export interface SetAsideDeps {
  readonly storage: Storage
  readonly clock: Clock
  readonly buckets: {
    /** The stored names of the generations whose writes have yet to be saved. */
    readonly leftBehind: ReadonlySet<string>
    forgetLeftBehind(stored: string): void
  }
}

export interface SetAsideReport {
  readonly bucket: string
  /** The name of the file with the saved writes, or null if the writes were dropped. */
  readonly file: string | null
  /** What happened and what to do, as a sentence whose subject (the member) is left out. */
  readonly text: string
}

interface Counts {
  readonly keys: number
  readonly unreadable: number
}

const CHUNK_CHARS = 1 << 18
const NAME_CHARS_MAX = 64

export class SetAside {
  readonly #deps: SetAsideDeps
  readonly #listeners: ((report: SetAsideReport) => void)[] = []
  /** The buckets whose writes the last pass could not save. */
  stalled: readonly string[] = []

  constructor(deps: SetAsideDeps) {
    this.#deps = deps
  }

  get pending(): ReadonlySet<string> {
    return this.#deps.buckets.leftBehind
  }

  onSaved(listener: (report: SetAsideReport) => void): void {
    this.#listeners.push(listener)
  }

  async pass(signal: AbortSignal): Promise<void> {
    const { storage, buckets } = this.#deps
    const stalled: string[] = []
    for (const stored of this.pending) {
      const bucket = bucketNameOf(stored)
      const report = (file: string | null, text: string): void =>
        this.#listeners.forEach((listener) => listener({ bucket, file, text }))
      const what = `that the creation of the bucket ${JSON.stringify(bucket)} left behind`
      if (storage.directory === null) report(null, `dropped the writes ${what}, because it has no data directory`)
      else {
        const file = this.#fileNameOf(stored)
        const counts = await this.#save(storage.directory, file, stored, signal).catch(reportIfBug)
        if (!counts) {
          stalled.push(bucket)
          continue
        }
        const { keys, unreadable } = counts
        if (unreadable > 0)
          report(
            null,
            `could not read ${unreadable} of the values ${what}, and dropped them; their files go into quarantine`,
          )
        const where = `in the file ${file} of its data directory, which "quorate import" reads`
        if (keys > 0) report(file, `set aside ${keys} ${keys === 1 ? 'key' : 'keys'} ${what}, ${where}`)
      }
      buckets.forgetLeftBehind(stored)
    }
    this.stalled = stalled
  }

  /** Names the file for a generation. The name depends on the LSN, so that no attempt replaces an earlier file. */
  #fileNameOf(stored: string): string {
    const readable = bucketNameOf(stored)
      .replaceAll(/[^\w-]/g, '_')
      .slice(0, NAME_CHARS_MAX)
    return `set-aside-${readable}-${hexOf(hash64(stored, BigInt(this.#deps.storage.lastLsn))).slice(0, 8)}.jsonl`
  }

  /** Writes a generation's keys durably to the file `name`. Leaves no file if there are no keys. */
  async #save(disk: Disk, name: string, stored: string, signal: AbortSignal): Promise<Counts> {
    const { bytes, diskBytes } = this.#deps.storage.memtable.usageOf(stored)
    this.#requireRoom(bytes + diskBytes)
    const temporary = name + TEMPORARY
    try {
      const file = await disk.open(temporary, 'create')
      let counts: Counts
      try {
        counts = await this.#write(file, stored, signal)
      } finally {
        await file.close()
      }
      if (counts.unreadable > 0) await this.#deps.storage.values?.keepDamagedFiles()
      if (counts.keys > 0) await disk.rename(temporary, name)
      await disk.syncDirectory()
      return counts
    } finally {
      if ((await disk.list()).includes(temporary)) await disk.remove(temporary)
    }
  }

  async #write(file: DiskFile, stored: string, signal: AbortSignal): Promise<Counts> {
    const slicer = new TimeSlicer(this.#deps.clock)
    let keys = 0
    let unreadable = 0
    let text = ''
    const flush = async (): Promise<void> => {
      const chunk = Buffer.from(text)
      text = ''
      this.#requireRoom(chunk.length)
      if (chunk.length > 0) await file.append([chunk])
    }
    for (const name of this.#keysOf(stored)) {
      if (slicer.isOver(name ? WORK.merged : SKIPPED_PER_YIELD * WORK.passedOver)) await slicer.next(signal)
      if (signal.aborted) throw new QuorateError('closed', 'the node is stopping')
      if (name === null) continue
      const versions = await this.#versionsOf(name)
      unreadable += versions.filter(isReferenced).length
      const values = valuesOf(versions.filter((version) => !isReferenced(version)))
      if (values.length === 0) continue
      keys++
      text += lineOf({ key: name.key, values })
      if (text.length >= CHUNK_CHARS) await flush()
    }
    await flush()
    await file.sync()
    return { keys, unreadable }
  }

  #requireRoom(bytes: number): void {
    const { storage } = this.#deps
    // Reading `isFull` also triggers a new measurement of the free space.
    if ((storage.space.isFull && storage.status.capacity.exceeded.disk) || bytes > storage.space.diskRoomBytes)
      throw new QuorateError('storage-full', 'the disk has no room for the file')
  }

  /** Yields each key once, and null wherever the caller may pause. */
  *#keysOf(bucket: string): IterableIterator<KeyName | null> {
    const { memtable, hints } = this.#deps.storage
    const hinted = new Map<string, KeyName>()
    for (const { partition, bucket: own, key } of hints.all())
      if (own === bucket) hinted.set(key, { partition, bucket, key })
    yield* hinted.values()
    for (const partition of memtable.partitions())
      for (const entry of memtable.scanMatching(partition, EVERY_HASH, (_buffer, _at, _bytes, own) => own === bucket))
        yield entry && !hinted.has(entry.key) ? { partition, bucket, key: entry.key } : null
  }

  async #versionsOf(name: KeyName): Promise<Version[]> {
    const { storage } = this.#deps
    const entry = storage.memtable.get(name.partition, name.bucket, name.key)
    const held = entry ? await storage.load(name, decodeRecord(entry.bytes).versions, 'none') : []
    // Hints come first, because their values are in memory and so always readable.
    return [...storage.hints.get(name).flatMap(({ keyState }) => keyState.versions), ...held]
      .filter(({ dot }, at, all) => all.findIndex((other) => sameDot(dot, other.dot)) === at)
      .sort(compareByTimestamp)
  }
}
