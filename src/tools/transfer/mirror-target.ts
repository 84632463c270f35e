// Makes the keys of the bucket that a mirror writes equal to the source's.
//
// Reads and writes use a majority of the primary replicas, whatever the bucket's settings, so each read sees all that
// the mirror has written. A write with an unknown outcome adds its key to `doubts`. Writes have no idempotency keys,
// which the target would store for a day, long after the source has dropped the values.

import type { Failure } from '../../clients/client/operations.ts'
import type { Level } from '../../core/membership/bucket-settings.ts'
import type { ExportRecord } from '../../support/export-record.ts'
import { CommandError, EXIT } from '../command/exit-status.ts'
import { escapeText, quote } from '../command/text.ts'
import { BucketWriter } from './bucket-writer.ts'
import type { Bucket } from './buckets.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import type { Warn } from './environment.ts'
import { type KeyJob, runKeyJobs } from './key-loop.ts'
import { concernsKey } from './key-store.ts'
import type { Outcome } from './record-job.ts'

const READ_LEVELS = { quorum: ['quorum'], all: ['all', 'quorum'] } as const

/**
 * The most keys that can be skipped. They are stored with every cursor, and more of them suggest a cause that concerns
 * the whole bucket.
 */
const SKIPPED_MAX = 10_000

export class MirrorTarget {
  /** The keys that could not be copied, each with the reason that this run has reported. */
  readonly skipped: Map<string, string> = new Map()
  /** The keys with a write that failed and may still take effect. */
  readonly doubts: Set<string> = new Set()
  /** When the latest of them was added, by `performance.now()`. */
  doubtedAt: number = performance.now()
  readonly counts = { written: 0, deleted: 0, unchanged: 0 }
  readonly bucket: Bucket
  /** The standby epoch in which the target accepts this mirror's writes. */
  epoch: number
  readonly #connection: ClusterConnection
  readonly #warn: Warn
  readonly #writers: Readonly<Record<'quorum' | 'all', BucketWriter>>
  #absent: string[] = []
  #failure: CommandError | null = null

  constructor(connection: ClusterConnection, bucket: Bucket, epoch: number, warn: Warn) {
    this.#connection = connection
    this.bucket = bucket
    this.#warn = warn
    this.epoch = epoch
    const writer = (readLevels: readonly Level[]): BucketWriter =>
      new BucketWriter(connection, bucket, {
        policy: 'replace',
        concurrency: 1000,
        readLevels,
        isPlain: true,
        headers: () => this.#headers(),
        onConversion: warn,
        onDoubt: (key) => this.#doubt(key),
        onOutcome: (outcome, key) => this.#note(outcome, key),
      })
    this.#writers = { quorum: writer(READ_LEVELS.quorum), all: writer(READ_LEVELS.all) }
  }

  /**
   * Writes at most 1000 records; one without values deletes its key. Resolves once all writes are acknowledged. With
   * `all`, a read that cannot reach every replica falls back to a quorum, and `connection.retries` grows.
   */
  async apply(records: readonly ExportRecord[], level: 'quorum' | 'all'): Promise<void> {
    const writer = this.#writers[level]
    for (const record of records) await writer.add(record, '')
    await writer.finish()
    const deletions = this.#absent.splice(0).map((key) => this.#deletionOf(key))
    const options = { bucket: this.bucket.name, levels: READ_LEVELS[level], headers: this.#headers() }
    await runKeyJobs(this.#connection, deletions, options)
    const failure = this.#failure
    this.#failure = null
    if (failure !== null) throw failure
  }

  /** Sets a key aside until the loop retries it, so that the others can go on. */
  skip(key: string, reason: string): void {
    const name = quote(this.bucket.name)
    if (this.skipped.get(key) !== reason) this.#warn(`${quote(key)} in ${name} is skipped: ${escapeText(reason)}`)
    this.skipped.set(key, reason)
    if (this.skipped.size > SKIPPED_MAX)
      throw new CommandError(
        `more than ${SKIPPED_MAX} keys of ${name} cannot be copied; fix the cause and run the mirror again`,
      )
  }

  /** Whether every member can be reached, so that none holds a write that the others cannot see. */
  async isWhole(): Promise<boolean> {
    const { members } = await this.#connection.confirm()
    return members.every((member) => member.reachableFrom === 'here')
  }

  #headers(): Record<string, string> {
    return {
      'quorate-w': 'quorum',
      'quorate-sloppy': '?0',
      'quorate-expect-conflict': String(this.bucket.settings['conflict']),
      'quorate-mirror': String(this.epoch),
    }
  }

  #doubt(key: string): void {
    this.doubts.add(key)
    this.doubtedAt = performance.now()
  }

  #note(outcome: Outcome, key: string): void {
    if (outcome.type === 'failed') this.#fail(key, outcome.reason, outcome.refusal)
    // The record has no live value, so its key is deleted: the target may still hold the values that it replaced.
    else if (outcome.type === 'expired') this.#absent.push(key)
    else this.#count(key, outcome.type === 'written' ? 'written' : 'unchanged')
  }

  #count(key: string, outcome: keyof MirrorTarget['counts']): void {
    this.counts[outcome]++
    this.skipped.delete(key)
  }

  #fail(key: string, reason: string, refusal?: Failure): void {
    if (refusal && concernsKey(refusal)) return this.skip(key, `target: ${reason}`)
    const message = `cannot write ${quote(key)} in ${quote(this.bucket.name)}: ${escapeText(reason)}`
    this.#failure ??= new CommandError(message, EXIT.failed, undefined, refusal?.code)
  }

  #deletionOf(key: string): KeyJob {
    const end = (outcome: 'deleted' | 'unchanged'): 'done' => {
      this.#count(key, outcome)
      return 'done'
    }
    return {
      key,
      begin: () => 'read',
      afterRead(reading) {
        if (reading === 'lost') return { key }
        return reading.values.length === 0 ? end('unchanged') : { key, etag: reading.etag }
      },
      afterWrite: () => end('deleted'),
      afterDoubt: () => {
        this.#doubt(key)
        return 'read'
      },
      fail: (failure, isRefusal) => this.#fail(key, failure.message, isRefusal ? failure : undefined),
    }
  }
}
