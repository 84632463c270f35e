// Removes from a data directory whatever the state in memory no longer has. It does so only by triggering the routine
// work for all files: the compaction of value files, and checkpoints. So a crash at any point is one that recovery
// already handles.

import { named } from '../../core/name-list.ts'
import { QuorateError } from '../../errors.ts'
import { type Clock, sleep } from '../../support/ports/clock.ts'
import type { CheckpointScheduler } from './checkpoints/checkpoint-scheduler.ts'
import { MANIFEST, numberOf, plainNameOf, QUARANTINE, TEMPORARY } from './format/file-header.ts'
import type { MeteredDisk } from './space/metered-disk.ts'
import { isNoSpace } from './space/no-space.ts'
import type { ValueStore } from './values/value-store.ts'
import type { WriteAheadLog } from './wal/wal.ts'

export interface FileCompactionOptions {
  readonly clock: Clock
  readonly disk: MeteredDisk
  readonly wal: WriteAheadLog
  readonly checkpoints: CheckpointScheduler
  readonly values: ValueStore
}

/** What a compaction reports to the operator. Each item is a sentence whose subject (the member) is left out. */
export interface Findings {
  /** Where old values may remain, and what to do about it. */
  readonly problems: string[]
  /** Files that may hold copies of old values, but that no node wrote, so compaction leaves them alone. */
  readonly warnings: string[]
}

const POLL_MS = 25
/** Part of the name that a copy of a data file is likely to have. */
const DATA_FILE = /(?:log|checkpoint|values)-\d{8}|^quarantine-|^set-aside-/

export class FileCompaction {
  /** The live data that the current stage has yet to write. */
  bytesLeft = 0
  readonly #options: FileCompactionOptions

  constructor(options: FileCompactionOptions) {
    this.#options = options
  }

  get usedBytes(): number {
    return this.#options.disk.usedBytes
  }

  /** Whether the WAL is waiting for disk space, which blocks compaction too. */
  get isBlocked(): boolean {
    return this.#options.wal.isOutOfSpace
  }

  /**
   * Compacts all files. The caller runs one compaction at a time. Rejects with `closed`, `storage-failed` or the disk's
   * error.
   */
  async run(signal: AbortSignal): Promise<Findings> {
    const { disk, values } = this.#options
    const before = new Set(await disk.list())
    const kept = await values.eraseDead((bytesLeft) => this.#pause(bytesLeft, signal))
    const isRewritten = await this.#rewriteLog(signal)
    this.bytesLeft = 0
    await disk.syncDirectory()

    const problems: string[] = []
    const damaged = kept.filter(({ isDamaged }) => isDamaged).map(({ name }) => name)
    const withoutSpace = kept.filter(({ isDamaged }) => !isDamaged).map(({ name }) => name)
    if (!isRewritten) withoutSpace.unshift('its log')
    if (withoutSpace.length > 0)
      problems.push(`has too little disk space to rewrite ${named(withoutSpace)}; free some space`)
    if (damaged.length > 0)
      problems.push(`cannot rewrite ${named(damaged)} because of damaged values; run "quorate repair --wait" on it`)

    const names = await disk.list()
    const isLeftOver = (name: string): boolean => isRewritten && before.has(name) && isShortLived(name)
    const copies = names.filter((name) => isKeptForOperator(name) || isLeftOver(name))
    if (copies.length > 0)
      problems.push(`keeps ${named(copies)} in its data directory; delete such files once you do not need them`)
    const foreign = names.filter((name) => plainNameOf(name) === null && !copies.includes(name))
    const warnings =
      foreign.length > 0 ? [`has not checked ${named(foreign)} in its data directory, which no node wrote`] : []
    return { problems, warnings }
  }

  /** Replaces all existing WAL segments and checkpoints. Resolves with false if the disk is too full. */
  async #rewriteLog(signal: AbortSignal): Promise<boolean> {
    const { wal, checkpoints } = this.#options
    // Wait for the queued entries, which would otherwise go into the new segment.
    const { lastLsn } = wal
    while (wal.syncedLsn < lastLsn && !wal.isOutOfSpace) await this.#pause(0, signal)
    if (wal.isOutOfSpace) return false
    try {
      checkpoints.rewriteAll(await wal.rotate())
    } catch (error) {
      if (isNoSpace(error)) return false
      throw error
    }
    while (checkpoints.isRewriting && !checkpoints.isOutOfSpace && !this.isBlocked)
      await this.#pause(checkpoints.bytesToRewrite, signal)
    return !checkpoints.isRewriting
  }

  /**
   * Waits for one polling interval. Compaction polls because a full disk may stall the work that it waits for, and that
   * must not block a shutdown.
   */
  async #pause(bytesLeft: number, signal: AbortSignal): Promise<void> {
    const { clock, wal } = this.#options
    this.bytesLeft = bytesLeft
    await sleep(clock, POLL_MS, signal)
    if (wal.failed) throw wal.failed
    if (signal.aborted) throw new QuorateError('closed', 'the node is stopping')
  }
}

/** Whether the file may hold values, and only the operator removes it. */
function isKeptForOperator(name: string): boolean {
  const plain = plainNameOf(name)
  if (plain === null) return DATA_FILE.test(name)
  return plain !== MANIFEST && (name.startsWith(QUARANTINE) || name.startsWith('set-aside-') || /\.\d+$/.test(name))
}

/** Whether a file of this name, if the storage uses it, is gone after a rewrite. */
function isShortLived(name: string): boolean {
  return numberOf('segment', name) !== null || (name.endsWith(TEMPORARY) && DATA_FILE.test(name))
}
