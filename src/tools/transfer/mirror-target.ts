// The bucket that a mirror writes: creates it, and makes its keys equal to the source's.
//
// Reads and writes use a majority of the primary replicas, whatever the bucket's settings, so each read sees all that
// the mirror has written. A write with an unknown outcome adds its key to `doubts`. Writes have no idempotency keys,
// which the target would store for a day, long after the source has dropped the values.

import { bucketPath } from '../../clients/client/transport/http.ts'
import type { Failure } from '../../clients/client/operations.ts'
import { shellWord } from '../../support/shell-word.ts'
import { type Answer, bodyIn, expectJson, failure as errorOf } from '../command/answers.ts'
import { CommandError, EXIT } from '../command/exit-status.ts'
import { BODY } from '../command/bodies.ts'
import { escapeText, quote } from '../command/text.ts'
import type { Level } from '../../core/membership/bucket-settings.ts'
import { holdsKeys } from './bucket-reader.ts'
import { BucketWriter, type Outcome } from './bucket-writer.ts'
import { type Bucket, configuredBuckets, isStandby, lookUpBucket, type Settings } from './buckets.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import type { Warn } from './environment.ts'
import { concernsKey, type Deletion, isAbsent, KeyStore, readInGroups } from './key-store.ts'
import type { ExportRecord } from '../../support/export-record.ts'

const IF_NEW = { 'if-none-match': '*' }

/** Creates a bucket that does not exist as a standby with the source's settings, and refuses one of another mode. */
export async function prepareTarget(connection: ClusterConnection, { name, settings }: Bucket): Promise<Bucket> {
  let node: string | undefined
  const isConfigured = (await configuredBuckets(connection)).has(name)
  if (!isConfigured && !(await holdsKeys(connection, await lookUpBucket(connection, name)))) {
    const json = { ...settings, standby: true }
    const answer = await connection.ask({ method: 'PUT', path: bucketPath(name), headers: IF_NEW, json })
    // With 412, somebody else has just created it, such as another shard.
    if (answer.status !== 412 && bodyIn(answer, BODY.settings) === null) {
      const { message, status } = errorOf(answer)
      const advice = `or create it with the source's settings, such as: quorate bucket ${shellWord(name)} conflict=${escapeText(String(settings['conflict']))} standby=true`
      throw new CommandError(`cannot create ${quote(name)}: ${message}\nfix the cause, ${advice}`, status)
    }
    node = answer.origin
  }
  const bucket = await lookUpBucket(connection, name, node)
  const [held, wanted] = [bucket.settings, settings].map(({ conflict }) => escapeText(String(conflict)))
  if (held !== wanted)
    throw new CommandError(
      `the bucket ${quote(name)} has conflict=${held}, but the source has conflict=${wanted}; delete the bucket, or create it in that mode`,
    )
  return bucket
}

/** See `core/membership/standby.ts`. */
export interface StandbyState {
  readonly epoch: number
  readonly settings: Settings
  /** The ETag of the settings. */
  readonly etag: string
}

/** Nodes learn of a change at slightly different times, so `all` returns the latest state that any of them reports. */
export async function standbyStateOf(
  connection: ClusterConnection,
  bucket: string,
  nodes: 'one' | 'all',
): Promise<StandbyState> {
  const stateIn = (answer: Answer): StandbyState => {
    const settings = expectJson(answer, BODY.settings)
    const epoch = Number(answer.headers.get('quorate-standby-epoch') ?? -1)
    return { epoch, settings, etag: answer.headers.get('etag') ?? '' }
  }
  const first = await connection.askWithQuorum(bucketPath(bucket))
  const others = nodes === 'all' ? await connection.askEach(bucketPath(bucket)) : []
  const latest = [first, ...others].map(stateIn).reduce((a, b) => (b.epoch > a.epoch ? b : a))
  if (latest.epoch >= 0) return latest
  throw new CommandError('the mirror needs the header Quorate-Standby-Epoch; let your proxy pass it on')
}

/** Returns the bucket's standby epoch. Throws unless it is a standby. */
export async function requireStandby(connection: ClusterConnection, bucket: string): Promise<number> {
  const state = await standbyStateOf(connection, bucket, 'all')
  if (isStandby(state)) return state.epoch
  throw new CommandError(
    `the bucket ${quote(bucket)} is not a standby, so its clients may be writing it, and the mirror leaves it as it is. After a failover or a move, this mirror is no longer needed. If the source should overwrite this bucket, run this in the target: quorate bucket ${shellWord(bucket)} standby=true`,
  )
}

/**
 * Returns the bucket's generation, which rises with every clear or deletion. Nodes learn of a new generation at
 * slightly different times, so `all` returns the highest that any of them reports.
 */
export async function generationOf(
  connection: ClusterConnection,
  bucket: string,
  nodes: 'one' | 'all',
): Promise<number> {
  const answer = await connection.askWithQuorum(bucketPath(bucket))
  expectJson(answer, BODY.settings)
  const others = nodes === 'all' ? await connection.askEach(bucketPath(bucket)) : []
  const generations = [answer, ...others].flatMap(({ headers }) => headers.get('quorate-generation') ?? [])
  if (generations.length > 0) return Math.max(...generations.map(Number))
  throw new CommandError('the mirror needs the header Quorate-Generation; let your proxy pass it on')
}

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
  readonly #connection: ClusterConnection
  readonly #warn: Warn
  /** The writers share this object, so `epoch` changes their requests too. */
  readonly #headers: Record<string, string>
  readonly #writers: Readonly<Record<'quorum' | 'all', BucketWriter>>
  #absent: string[] = []
  #failure: CommandError | null = null

  constructor(connection: ClusterConnection, bucket: Bucket, epoch: number, warn: Warn) {
    this.#connection = connection
    this.bucket = bucket
    this.#warn = warn
    const mode = String(bucket.settings['conflict'])
    this.#headers = { 'quorate-w': 'quorum', 'quorate-sloppy': '?0', 'quorate-expect-conflict': mode }
    this.epoch = epoch
    const writer = (readLevels: readonly Level[]): BucketWriter =>
      new BucketWriter(connection, bucket, {
        policy: 'replace',
        concurrency: 1000,
        w: 'quorum',
        readLevels,
        isPlain: true,
        headers: this.#headers,
        onConversion: warn,
        onDoubt: (key) => this.#doubt(key),
        onOutcome: (outcome, key) => this.#note(outcome, key),
      })
    this.#writers = { quorum: writer(['quorum']), all: writer(['all', 'quorum']) }
  }

  /** The standby epoch in which the target accepts this mirror's writes. */
  get epoch(): number {
    return Number(this.#headers['quorate-mirror'])
  }

  set epoch(epoch: number) {
    this.#headers['quorate-mirror'] = String(epoch)
  }

  /**
   * Writes at most 1000 records; one without values deletes its key. Resolves once all writes are acknowledged. With
   * `all`, a read that cannot reach every replica falls back to a quorum, and `connection.retries` grows.
   */
  async apply(records: readonly ExportRecord[], level: 'quorum' | 'all'): Promise<void> {
    const writer = this.#writers[level]
    for (const record of records) await writer.add(record, '')
    await writer.finish()
    await this.#delete(this.#absent.splice(0), level)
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

  async #delete(keys: readonly string[], level: Level): Promise<void> {
    if (keys.length === 0) return
    let open = keys
    const last = await this.#connection.retry(async (attempt) => {
      const headers = { ...this.#headers, 'quorate-r': String(attempt.index === 0 ? level : 'quorum') }
      const store = new KeyStore(attempt, this.bucket.name, { headers })
      const failed = new Map<string, Failure>()
      const fail = (key: string, failure: Failure): void => {
        // A key that has changed since it was read is read again.
        if (failure.status === 412) failed.set(key, { ...failure, fault: 'cluster' })
        else if (failure.fault === 'request') this.#fail(key, failure.message, failure)
        else failed.set(key, failure)
      }
      const deletions: Deletion[] = []
      for await (const group of readInGroups(open, store)) {
        for (const [key, found] of group) {
          if (isAbsent(found)) this.#count(key, 'unchanged')
          else if (found.ok) deletions.push({ key, etag: found.etag })
          else if (found.code === 'value-lost') deletions.push({ key })
          else fail(key, found)
        }
      }
      const results = await store.delete(deletions)
      for (const [at, { key }] of deletions.entries()) {
        const result = results[at]
        if (result?.ok !== false) this.#count(key, 'deleted')
        else fail(key, result)
        if (result?.ok === false && result.outcome === 'unknown') this.#doubt(key)
      }
      open = [...failed.keys()]
      return [...failed.values()]
    })
    if (last !== null) this.#fail(open[0] ?? '', last.message)
  }
}
