// Finds and deletes the keys that a backup lacks.
//
// A backup and a listing cannot be merged in order, because that order depends on the bucket's name. So the backup's
// live keys go into a set, and each listed key that is not in it goes into a list, with its ETag. That happens before
// the restore changes anything, and the user agrees to that list. Only one kind of key joins it later: a key that the
// restore would have overwritten, if its value in the backup expires before that write.
//
// Invariant: a key is deleted only if it is on the list, and only after all writes have succeeded. Outside caches,
// the delete carries the ETag, so a value that a client has written since stays, even if the delete is retried. The
// record of a transaction is deleted last, and only if no key that the transaction may have written has stayed.

import { isRecordKey } from '../../../support/prefix-scope.ts'
import { CommandError, EXIT } from '../../command/exit-status.ts'
import { counted, quote } from '../../command/text.ts'
import { fractionAt, listPages, readResults } from '../bucket-reader.ts'
import type { Bucket } from '../buckets.ts'
import type { Progress } from '../environment.ts'
import { type KeyJob, runKeyJobs } from '../key-loop.ts'
import { type Deletion, isAbsent } from '../key-store.ts'
import { wantedValues } from '../write-plan.ts'
import { writtenPrefixOf } from './key-filter.ts'
import { LeftKeys } from './left-keys.ts'
import type { Report } from './report.ts'
import type { RestoreRun } from './run.ts'
import { type Scratch, ScratchList, ScratchSet } from './scratch.ts'
import type { RestoreTarget } from './settings.ts'

/** The most deletes in a batch. It is limited because they share one timeout. */
const BATCH_KEYS_MAX = 500

/** A key that the cluster has and the backup lacks. */
export interface Surplus extends Deletion {
  readonly bucket: string
  /** See `writtenPrefixOf`. */
  readonly written?: string | undefined
}

export class Pruner {
  readonly #run: RestoreRun
  readonly #targets: readonly RestoreTarget[]
  /** The keys that have a live value in the backup, under the names of their targets. */
  readonly #saved: ScratchSet
  readonly #surplus: ScratchList<Surplus>
  readonly #justExpired: Surplus[] = []
  /** By bucket, the keys that stay because they have changed since the plan. */
  readonly #spared = new Map<string, LeftKeys>()
  #count = 0

  /** At most `keysMax` of the backup's keys may pass the run's filter. */
  constructor(run: RestoreRun, targets: readonly RestoreTarget[], scratch: Scratch, keysMax: number) {
    this.#run = run
    this.#targets = targets
    this.#saved = new ScratchSet(scratch.setFile, keysMax)
    this.#surplus = new ScratchList(scratch.listFile)
  }

  /** Makes the list of keys to delete, and returns its length. It changes nothing in the cluster. */
  async plan(): Promise<number> {
    const { filter, env } = this.#run
    using progress = await env.startProgress()
    await this.#readBackup(progress)
    for (const target of this.#targets)
      for (const prefix of filter.listingsOf(target.source.name, target.bucket.isAtomic))
        await this.#findSurplus(target, prefix, progress)
    return this.#count
  }

  /** The keys on the list. */
  *listed(): Generator<Surplus, void> {
    for (const batch of this.#surplus.batches(BATCH_KEYS_MAX)) yield* batch
  }

  async #readBackup(progress: Progress): Promise<void> {
    const { backup, filter } = this.#run
    let target: RestoreTarget | undefined
    for await (const part of backup.parts((fraction) => progress.update(fraction, "collecting the backup's keys"))) {
      if (part.type === 'bucket') target = this.#targets.find(({ source }) => source.name === part.name)
      if (part.type !== 'record' || target === undefined || filter.skips(target.source.name, part)) continue
      if (wantedValues(part.record.values, true).length > 0) this.#saved.add(idOf(target.bucket.name, part.record.key))
    }
  }

  async #findSurplus(target: RestoreTarget, prefix: string, progress: Progress): Promise<void> {
    const { connection, filter } = this.#run
    const { name: bucket, readLevels: levels, settings } = target.bucket
    // Only its value tells whether a record is chosen.
    const mayBeChosen = (key: string): boolean =>
      (target.bucket.isAtomic && isRecordKey(key)) || filter.chooses(target.source.name, key)
    // Any replica of a cache may answer a read alone, with a key that the others have evicted. So all replicas are
    // listed, and the deletes have no condition, because a condition would fail on the replicas that have evicted the
    // key.
    const isCache = settings['eviction'] === true
    let compared = 0
    let fraction = 0
    for await (const page of listPages(connection, { bucket, prefix, levels, salvage: isCache })) {
      if (page.mayLackKeys)
        throw new CommandError(
          `cannot list all keys of ${quote(bucket)}, because replicas are down or resyncing; nothing was restored; run it again when they are back`,
          EXIT.quorumNotMet,
        )
      const keys = page.keys.filter((key) => mayBeChosen(key) && !this.#saved.has(idOf(bucket, key)))
      if (isCache) for (const key of keys) this.#add({ bucket, key })
      else await this.#addWithEtags(target, keys)
      compared += page.keys.length
      if (page.keys[0] !== undefined) fraction = fractionAt(bucket, page.keys[0])
      progress.update(fraction, `${bucket}: ${counted(compared, 'key')} compared with the backup`)
    }
  }

  /**
   * Reads the keys, and adds the chosen ones that exist to the list. A key whose value is lost has no ETag, and is
   * deleted without a condition.
   */
  async #addWithEtags({ source, bucket }: RestoreTarget, keys: readonly string[]): Promise<void> {
    const { connection, filter } = this.#run
    for await (const group of readResults(connection, keys, { bucket: bucket.name, levels: bucket.readLevels })) {
      for (const [key, read] of group) {
        const written = read.ok ? writtenPrefixOf(key, read.values) : undefined
        if (isAbsent(read) || !filter.chooses(source.name, key, written)) continue
        this.#add({ bucket: bucket.name, key, etag: read.ok ? read.etag : undefined, written })
      }
    }
  }

  #add(surplus: Surplus): void {
    this.#surplus.push(surplus)
    this.#count++
  }

  /**
   * Notes a record that is not written because it has expired. If it had already expired during `plan`, its key was
   * handled there.
   */
  noteExpired(bucket: string, key: string): void {
    if (this.#saved.has(idOf(bucket, key))) this.#justExpired.push({ bucket, key })
  }

  /** Adds the keys from `noteExpired` to the list, if they have a value. It waits for at least `keysMin` of them. */
  async listExpired(keysMin: number = BATCH_KEYS_MAX): Promise<void> {
    while (this.#justExpired.length >= keysMin) {
      const byBucket = Map.groupBy(this.#justExpired.splice(0, BATCH_KEYS_MAX), ({ bucket }) => bucket)
      for (const target of this.#targets)
        await this.#addWithEtags(target, byBucket.get(target.bucket.name)?.map(({ key }) => key) ?? [])
    }
  }

  /** Deletes the keys on the list, and stops after the first batch with a failure. */
  async prune(targets: readonly RestoreTarget[], report: Report): Promise<void> {
    await this.listExpired(1)
    await this.#deleteAll(targets, report, ({ key }) => !isRecordKey(key))
    let kept = 0
    await this.#deleteAll(targets, report, ({ bucket, key, written = '' }) => {
      const stays = isRecordKey(key) && this.#spared.get(bucket)?.mayHave(written) === true
      if (stays) kept++
      return isRecordKey(key) && !stays
    })
    if (kept > 0)
      this.#run.env.warn(`${counted(kept, 'transaction')} may have written keys that stay, and so will not run again`)
  }

  async #deleteAll(
    targets: readonly RestoreTarget[],
    report: Report,
    isDue: (surplus: Surplus) => boolean,
  ): Promise<void> {
    const { options, env } = this.#run
    const batchKeys = Math.min(options.concurrency, BATCH_KEYS_MAX)
    using progress = await env.startProgress()
    for (const batch of this.#surplus.batches(batchKeys)) {
      if (report.tally.failed > 0) return
      const byBucket = Map.groupBy(batch.filter(isDue), ({ bucket }) => bucket)
      for (const { bucket } of targets) {
        const deletions = byBucket.get(bucket.name) ?? []
        if (options.dryRun) for (const { key } of deletions) report.addDeleted(bucket.name, key)
        else if (deletions.length > 0) await this.#delete(bucket, deletions, report)
      }
      if (!options.dryRun)
        progress.update(report.deleted / this.#count, `${report.deleted} of ${counted(this.#count, 'key')} deleted`)
    }
  }

  #spare(bucket: string, key: string, report: Report): void {
    report.addSpared(bucket, key)
    this.#spared.getOrInsertComputed(bucket, () => new LeftKeys()).add(key)
  }

  async #delete({ name, readLevels }: Bucket, deletions: readonly Deletion[], report: Report): Promise<void> {
    const { connection, options } = this.#run
    const headers = { 'quorate-sloppy': '?0', ...(options.w && { 'quorate-w': String(options.w) }) }
    const jobs = deletions.map((deletion) => this.#jobOf(name, deletion, report))
    await runKeyJobs(connection, jobs, { bucket: name, levels: readLevels, headers })
  }

  #jobOf(bucket: string, deletion: Deletion, report: Report): KeyJob {
    const { key } = deletion
    let isInDoubt = false
    return {
      key,
      begin: () => deletion,
      // The condition has failed, and only this read tells a key that has a newer value from one that is gone already.
      afterRead: (reading) => {
        if (reading === 'lost' || reading.values.length > 0) this.#spare(bucket, key, report)
        else if (isInDoubt) report.addDeleted(bucket, key)
        return 'done'
      },
      afterWrite() {
        report.addDeleted(bucket, key)
        return 'done'
      },
      afterDoubt() {
        isInDoubt = true
        return deletion
      },
      fail: ({ message }) => report.add({ type: 'failed', reason: message }, bucket, key),
    }
  }
}

function idOf(bucket: string, key: string): string {
  return `${bucket.length}:${bucket}${key}`
}
