// Checks G17 on a bucket that is deleted or cleared and used again many times. For its keys, a clear counts as a deletion.
// It has its own ledger, because the history of a key
// does not describe deletions of its bucket. Every write has a unique value and supersedes nothing.
//
// A value is *deleted* once a deletion that began after its write began has been acknowledged. The checks are:
// - A read or listing that begins afterwards does not show it.
// - No node stores it in a later bucket, or keeps it for ever.
// - A context from before an acknowledged deletion makes no read fail and supersedes no value.
// - A clear keeps the settings, and does not bring back those that a concurrent deletion has dropped.

import { parseStoredName } from '../../../core/bucket-generation.ts'
import { decodeRecord } from '../../../core/causality/record-encoding.ts'
import type { Version } from '../../../core/causality/version.ts'
import { FIXED_SETTINGS } from '../../../core/membership/bucket-settings.ts'
import type { GetOutcome } from '../../../dynamo/coordinator/operations.ts'
import type { BucketState } from '../../../server/node/api.ts'
import { loadedFrom } from '../../evidence/stored-values.ts'
import type { World } from '../../world.ts'
import { lossOf } from '../excuses.ts'

export const RECYCLED = 'recycled'

/** Whether the stored name is that of a bucket whose generations come and go, which the other checkers leave out. */
export function isRecycled(stored: string): boolean {
  return stored.startsWith(RECYCLED)
}

interface Write {
  readonly key: string
  readonly beganAt: number
  /** The step at which it was acknowledged as strict in a `siblings` bucket, or Infinity. */
  strictAt: number
}

/** What was certain when a read began. */
export interface ReadStart {
  readonly at: number
  /** The values whose writes began before this step were deleted. */
  readonly deletedBefore: number
}

export class DeletionLedger {
  readonly #world: World
  readonly #writes = new Map<string, Write>()
  /** Orders the events, several of which may share a simulated instant. */
  #step = 0
  #deletedBefore = 0
  /** Writes that began after this step are not affected by any deletion so far. Infinity if the last is uncertain. */
  #safeAfter = 0

  constructor(world: World) {
    this.#world = world
  }

  /** Returns the value to write. */
  beginWrite(key: string): string {
    const value = `${RECYCLED} ${this.#writes.size}`
    this.#writes.set(value, { key, beganAt: ++this.#step, strictAt: Infinity })
    return value
  }

  noteStrict(value: string): void {
    const write = this.#writes.get(value)
    if (write) write.strictAt = ++this.#step
  }

  /** Returns the function to call if the deletion is acknowledged. Deletions must not overlap. */
  beginDeletion(): () => void {
    const beganAt = ++this.#step
    this.#safeAfter = Infinity
    return () => {
      this.#deletedBefore = beganAt
      this.#safeAfter = ++this.#step
    }
  }

  beginRead(): ReadStart {
    return { at: ++this.#step, deletedBefore: this.#deletedBefore }
  }

  /** The read carried no context, or one from before an acknowledged deletion. `isWhole`: no copy was ever destroyed. */
  checkRead(start: ReadStart, key: string, host: string, outcome: GetOutcome, isWhole: boolean): void {
    if (outcome.type === 'context-not-reached')
      this.#report(`a read of ${key} through ${host} waited for a context of a deleted bucket`)
    if (outcome.type !== 'found' && outcome.type !== 'not-found') return
    this.#world.violations.judges('G17 deleted buckets', lossOf(this.#world))
    const shown = outcome.type === 'found' ? valuesOf(outcome.versions) : []
    for (const value of shown)
      if (this.#isDeleted(value, start.deletedBefore))
        this.#report(`a read of ${key} through ${host} shows "${value}", which was deleted with its bucket`)
    if (!isWhole || outcome.receipt.guarantee !== 'strict') return
    for (const [value, write] of this.#writes)
      if (write.key === key && write.beganAt > this.#safeAfter && write.strictAt < start.at && !shown.includes(value))
        this.#report(`a strict read of ${key} through ${host} lacks "${value}", written after the last deletion`)
  }

  checkListing({ deletedBefore }: ReadStart, host: string, keys: readonly string[]): void {
    const writes = [...this.#writes.values()]
    for (const key of keys)
      if (!writes.some((write) => write.key === key && write.beganAt > deletedBefore))
        this.#report(`a listing through ${host} shows ${key}, which was deleted with its bucket`)
  }

  checkDeleted(host: string, after: BucketState): void {
    if (after.configured) this.#report(`${host} has the settings of a bucket that was just deleted`)
  }

  /**
   * Only settings that the host knew before are compared, because it may learn during the clear that the bucket is
   * configured.
   */
  checkCleared(host: string, before: BucketState, after: BucketState): void {
    if (
      before.configured &&
      !(after.configured && FIXED_SETTINGS.every((name) => after.settings[name] === before.settings[name]))
    )
      this.#report(`clearing a bucket through ${host} changed its settings`)
  }

  /**
   * Checks that no deleted value is stored in `generation`, which began with the last acknowledged deletion, or in a
   * later one. Reads rarely reveal that, because anti-entropy soon treats such a value as superseded.
   */
  checkStoredSince(generation: number): void {
    const leftover = this.findLeftover(generation)
    if (leftover !== null) this.#report(`${leftover}, in a later bucket of that name`)
  }

  /** Describes the first deleted value that a node stores in `generationMin` or later, or returns null. */
  findLeftover(generationMin = 0): string | null {
    for (const { name, node, disk } of this.#world.cluster.hosts) {
      const memtable = node?.components?.storage.memtable
      for (const partition of memtable?.partitions() ?? [])
        for (const { bucket, bytes } of memtable?.scan(partition, null) ?? []) {
          if (!isRecycled(bucket) || parseStoredName(bucket).generation < generationMin) continue
          const versions = decodeRecord(bytes).versions.flatMap((version) => loadedFrom(disk, version) ?? [])
          const value = valuesOf(versions).find((one) => this.#isDeleted(one, this.#deletedBefore))
          if (value !== undefined) return `${name} still stores the deleted value "${value}"`
        }
    }
    return null
  }

  #isDeleted(value: string, deletedBefore: number): boolean {
    return (this.#writes.get(value)?.beganAt ?? 0) < deletedBefore
  }

  /** Reports nothing after a restore from an old backup, because that node serves the old bucket until it reaches a peer. */
  #report(what: string): void {
    if (this.#world.isWatched && this.#world.disksTrusted) this.#world.violations.add('G17', what)
  }
}

function valuesOf(versions: readonly Version[]): string[] {
  return versions.flatMap(({ content }) => (content ? Buffer.from(content.bytes).toString() : []))
}
