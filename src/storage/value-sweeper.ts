// The background work on value files. Files have no index, so each job scans the records in memory for the references
// that concern it.
// - Compaction moves the live values out of the files that have the most dead bytes.
// - Repair does the same for a damaged file, and takes what it cannot read from another replica.
// - The values of a bucket that is set to `memory` return there.
// - The scrub reads every value slowly, because anti-entropy compares only dots and cannot see damage.

import { decodeRecord } from '../core/causality/record.ts'
import { HAS_REFS } from '../core/causality/steady-record.ts'
import { NO_FILE, refOf, type ValueRef } from '../core/causality/value-ref.ts'
import { EVERY_HASH } from '../core/ring/key-hash.ts'
import { type Clock, sleep } from '../ports/clock.ts'
import type { Random } from '../ports/random.ts'
import type { DiskBudget } from './disk-budget.ts'
import type { RecordTest } from './memtable.ts'
import { isNoSpace } from './no-space.ts'
import { refsOf } from './references.ts'
import type { StorageState } from './storage-state.ts'
import type { Appender, ValueFile, ValueFiles } from './value-files.ts'
import type { Move, ValueMover } from './value-mover.ts'
import type { Located, ValueReader } from './value-reader.ts'
import type { ValuePlace, ValueSpiller } from './value-spiller.ts'
import type { WriteAheadLog } from './wal.ts'

export interface SweeperOptions {
  readonly clock: Clock
  readonly random: Random
  readonly state: StorageState
  readonly wal: WriteAheadLog
  readonly disk: DiskBudget
  readonly files: ValueFiles
  readonly mover: ValueMover
  readonly reader: ValueReader
  readonly spiller: ValueSpiller
  readonly placeOf: (bucket: string) => ValuePlace
}

/**
 * Compaction is due when the dead bytes exceed `share` of the live ones. As the disk fills, the threshold drops to the
 * remaining space, but not below `shareMin`. A pass scans every key, so it also needs `perKey` dead bytes per key.
 */
const DEAD = { share: 0.5, shareMin: 0.03, perKey: 4, shareOfFile: 1 / 256 }
/** A pass brings the dead bytes down to this share of their limit, and moves at most `liveShare` of the live ones. */
const PASS = { deadShare: 0.75, liveShare: 1 / 8 }
/** Limits the reads that one job has in flight. */
const GROUP = { valuesMax: 16, bytesMax: 1 << 20 }
const WAL_WAIT_MS = 100
const KEYS_PER_TURN = 4096
const SCRUB_PER_SECOND = { values: 250, bytes: 4 << 20 }
/** The bounds of the exponential backoff for values that no replica has supplied. */
const RETRY_MS = { min: 2000, max: 600_000 }

interface Read extends Located {
  readonly bytes: Uint8Array | null
}

export class ValueSweeper {
  compactedBytes = 0
  scrubbedBytes = 0
  repaired = 0
  /** The values that the last repair could neither read nor fetch. */
  unreadable = 0
  /** Whether the scrub runs at full speed until its pass ends. */
  isHurried = false
  readonly #options: SweeperOptions
  readonly #appender: Appender = { file: null }
  #retryAt = -Infinity
  #retryMs = RETRY_MS.min
  /** `ValueReader.discoveries` when the last repair began. */
  #discoveries = 0

  constructor(options: SweeperOptions) {
    this.#options = options
  }

  retrySoon(): void {
    this.#retryAt = -Infinity
    this.#retryMs = RETRY_MS.min
  }

  /** Compacts and repairs until nothing more is due. Rejects with the disk's error, unless that is ENOSPC. */
  async run(signal: AbortSignal): Promise<void> {
    const { files, wal, disk } = this.#options
    try {
      do {
        await files.removeDead(wal)
        if (files.all.size > 0) await disk.ask()
      } while (!signal.aborted && (await this.#pass(signal)))
    } catch (error) {
      if (!isNoSpace(error)) throw error
    }
  }

  /** Resolves with whether it has moved anything. */
  async #pass(signal: AbortSignal): Promise<boolean> {
    const { clock, state, mover, reader, spiller, wal, placeOf } = this.#options
    const { memtable } = state
    const damaged = reader.damagedFiles()
    if (damaged.length === 0) this.unreadable = 0
    if (this.#discoveries !== (this.#discoveries = reader.discoveries)) this.retrySoon()
    const retries = clock.monotonic() >= this.#retryAt
    const victims = this.#victims(damaged, retries)
    const returns = (bucket: string): boolean => retries && placeOf(bucket) === 'memory' && spiller.roomBytes(2) > 0
    const returning = new Set(memtable.buckets().filter((one) => memtable.usageOf(one).diskBytes > 0 && returns(one)))
    if (victims.size + returning.size === 0) return false
    let moves: Move[] = []
    let [bytes, moved, unreadable] = [0, 0, 0]
    const flush = async (): Promise<void> => {
      if (moves.length > 0) this.compactedBytes += await mover.toFile(this.#appender, moves)
      ;[moves, bytes] = [[], 0]
      // Wait in steps, because a full disk may stall the WAL and must not block a shutdown.
      for (const { lastLsn } = wal; wal.syncedLsn < lastLsn && !wal.failed && !signal.aborted;)
        await Promise.race([wal.synced(lastLsn), sleep(clock, WAL_WAIT_MS)])
    }
    const comesBack = (bucket: string): boolean => returning.has(bucket) && spiller.roomBytes(2) > 0
    for await (const group of this.#scan((ref, bucket) => victims.has(ref.file) || comesBack(bucket), signal)) {
      const values = await Promise.all(group.map(async (read) => read.bytes ?? (await reader.fetchCopy(read))))
      for (const [at, { name, dot, ref, bytes: own }] of group.entries()) {
        const value = values[at]
        if (!(value instanceof Uint8Array)) {
          unreadable++
          continue
        }
        const move = { name, dot, from: ref, bytes: value }
        if (comesBack(name.bucket)) mover.toMemory(move)
        else moves.push(move)
        if (own === null) this.repaired++
        bytes += value.length
        moved++
      }
      if (mover.isBatch(moves.length, bytes)) await flush()
    }
    await flush()
    if (!retries) return moved > 0
    this.unreadable = unreadable
    if (unreadable === 0) this.retrySoon()
    else this.#retryAt = clock.monotonic() + (this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS.max))
    return moved > 0
  }

  /** The files to empty, as far as disk space allows: damaged ones if `repairs`, then those with most dead bytes. */
  #victims(damaged: readonly number[], repairs: boolean): Set<number> {
    const { state, files, mover, disk } = this.#options
    const { references, totalKeys } = state.memtable
    const { freeBytes, spareBytes } = disk.room
    const live = (file: ValueFile): number => files.liveBytesOf(file)
    const intact = [...files.all.values()].filter((file) => live(file) > 0 && !damaged.includes(file.number))
    const wanted = Math.min(spareBytes / 2, references.bytes * PASS.liveShare)
    const victims = new Set<number>()
    let moving = 0
    const take = (file: ValueFile, bytesMax = wanted): boolean => {
      if (moving + live(file) > (moving === 0 ? freeBytes * PASS.deadShare : bytesMax)) return false
      moving += live(file)
      file.isSealed = true
      victims.add(file.number)
      return true
    }
    for (const number of repairs ? damaged : []) {
      const file = files.all.get(number)
      if (file === undefined || number === NO_FILE) victims.add(number)
      // A file with a lost value is never emptied, so it must not keep the other damaged files from being repaired.
      else take(file, freeBytes / 2)
    }
    const limit = Math.max(
      Math.min(references.bytes * DEAD.share, Math.max(references.bytes * DEAD.shareMin, spareBytes)),
      totalKeys * DEAD.perKey,
      mover.fileBytes * DEAD.shareOfFile,
    )
    let dead = intact.reduce((sum, file) => sum + file.bytes - live(file), 0)
    if (dead <= limit) return victims
    for (const file of intact.sort((a, b) => live(a) / a.bytes - live(b) / b.bytes))
      if (dead <= limit * PASS.deadShare || file.bytes - live(file) < file.bytes * DEAD.shareMin * PASS.deadShare) break
      else if (take(file)) dead -= file.bytes - live(file)
    return victims
  }

  /** Reads every value once. `run` repairs whatever is found damaged. */
  async scrub(signal: AbortSignal): Promise<void> {
    for await (const group of this.#scan((ref) => ref.file !== NO_FILE, signal)) {
      const bytes = group.reduce((sum, { ref }) => sum + ref.length, 0)
      this.scrubbedBytes += bytes
      const seconds = Math.max(group.length / SCRUB_PER_SECOND.values, bytes / SCRUB_PER_SECOND.bytes)
      if (!this.isHurried) await sleep(this.#options.clock, seconds * 1000, signal)
    }
  }

  /** Reads the wanted values in groups. It starts at a random partition, so that frequent restarts starve none. */
  async *#scan(isWanted: (ref: ValueRef, bucket: string) => boolean, signal: AbortSignal): AsyncGenerator<Read[]> {
    const { clock, random, state, reader } = this.#options
    const partitions = state.memtable.partitions()
    const first = Math.floor(random.next() * partitions.length)
    let group: Promise<Read>[] = []
    let [bytes, examined] = [0, 0]
    const test: RecordTest = (buffer, at, length, bucket, _keyAt, _hash, hasTail) => {
      examined++
      if (((buffer[at] as number) & HAS_REFS) === 0) return false
      return hasTail || refsOf(buffer.subarray(at, at + length)).some((ref) => isWanted(ref, bucket))
    }
    const pause = async (): Promise<void> => {
      examined = 0
      await sleep(clock, 0)
    }
    for (const partition of [...partitions.slice(first), ...partitions.slice(0, first)]) {
      for (const entry of state.memtable.scanMatching(partition, EVERY_HASH, test)) {
        for (const version of entry ? decodeRecord(entry.bytes).versions : []) {
          const ref = refOf(version)
          if (entry === null || ref === null || !isWanted(ref, entry.bucket)) continue
          const located = { name: { partition, bucket: entry.bucket, key: entry.key }, dot: version.dot, ref }
          const read = reader.read(ref).then((value) => ({ ...located, bytes: value }))
          read.catch(() => {})
          group.push(read)
          bytes += ref.length
        }
        if (group.length >= GROUP.valuesMax || bytes >= GROUP.bytesMax) {
          yield await Promise.all(group)
          ;[group, bytes, examined] = [[], 0, 0]
        } else if (examined >= KEYS_PER_TURN) await pause()
        if (signal.aborted) return
      }
      if (examined >= KEYS_PER_TURN) await pause()
    }
    yield await Promise.all(group)
  }
}
