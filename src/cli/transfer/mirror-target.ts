// The bucket that a mirror writes: creates it, and makes its keys equal to the source's.
//
// Reads and writes use a majority of the primary replicas, whatever the bucket's settings, so each read sees all that the
// mirror has written. Idempotency keys cover the retries of one process. A write that is given up adds its key to `doubts`.

import { bucketPath } from '../../client/http.ts'
import type { Level } from '../../core/membership/bucket-settings.ts'
import { expectJson } from '../answers.ts'
import { type CommandIo, warn } from '../command-io.ts'
import { CommandError } from '../exit-status.ts'
import { objectsAt, textAt } from '../json-object.ts'
import { escapeText, quote } from '../terminal-text.ts'
import { BucketWriter, type Outcome } from './bucket-writer.ts'
import { type Bucket, configuredBuckets, lookUpBucket } from './buckets.ts'
import type { Connection } from './connection.ts'
import { type Deletion, type Failed, KeyStore, mayApply } from './key-store.ts'
import type { KeyRecord } from './record.ts'
import { Backoff, isTransient } from './retry.ts'

/** Gives a bucket that is not configured the source's settings, and refuses one of another mode. */
export async function prepareTarget(
  connection: Connection,
  { name, settings }: Bucket,
  io: CommandIo,
): Promise<Bucket> {
  let node: string | undefined
  let refusal = ''
  if (!(await configuredBuckets(connection)).some((one) => one.name === name)) {
    const request = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(settings) }
    const answer = await connection.ask(() => ({ method: 'PUT', path: bucketPath(name), ...request }))
    try {
      expectJson(answer, 'n', false)
      node = answer.origin
    } catch (error) {
      if (!(error instanceof CommandError)) throw error
      refusal = `cannot give ${quote(name)} the settings of the source: ${error.message}`
    }
  }
  const bucket = await lookUpBucket(connection, name, node)
  const [held, wanted] = [bucket.settings, settings].map(({ conflict }) => escapeText(String(conflict)))
  if (held !== wanted) {
    const advice = `the source has conflict=${wanted}; delete the bucket, or create it in that mode`
    throw new CommandError(`${refusal && `${refusal}\n`}the bucket ${quote(name)} has conflict=${held}, but ${advice}`)
  }
  if (refusal !== '') warn(io, `the target keeps its default settings; ${refusal.replace(/\n */g, ': ')}`)
  return bucket
}

/** A generation rises with every clear or deletion of the bucket. Null from nodes before release 0.3.0. */
export async function generationOf(connection: Connection, bucket: string): Promise<number | null> {
  const answer = await connection.ask(() => ({ method: 'GET', path: bucketPath(bucket) }))
  expectJson(answer, 'n', false)
  const generation = answer.headers.get('quorate-generation')
  return generation === undefined ? null : Number(generation)
}

export class MirrorTarget {
  /** The keys with a write that failed and may still take effect. */
  readonly doubts: Set<string> = new Set()
  /** When the latest of them was added, by `performance.now()`. */
  doubtedAt: number = performance.now()
  readonly counts = { written: 0, deleted: 0, unchanged: 0 }
  readonly #connection: Connection
  readonly #bucket: Bucket
  readonly #headers: Readonly<Record<string, string>>
  readonly #writers: Readonly<Record<'quorum' | 'all', BucketWriter>>
  #absent: string[] = []
  #failure: CommandError | null = null

  constructor(connection: Connection, bucket: Bucket, io: CommandIo) {
    this.#connection = connection
    this.#bucket = bucket
    const mode = String(bucket.settings['conflict'])
    this.#headers = { 'quorate-w': 'quorum', 'quorate-sloppy': '?0', 'quorate-expect-conflict': mode }
    const writer = (readLevels: readonly Level[]): BucketWriter =>
      new BucketWriter(connection, bucket, {
        policy: 'replace',
        concurrency: 1000,
        w: 'quorum',
        readLevels,
        isPlain: true,
        headers: this.#headers,
        onConversion: (notice) => warn(io, notice),
        onDoubt: (key) => this.#doubt(key),
        onOutcome: (outcome, key) => this.#note(outcome, key),
      })
    this.#writers = { quorum: writer(['quorum']), all: writer(['all', 'quorum']) }
  }

  /**
   * Writes at most 1000 records; one without values deletes its key. Resolves once all writes are acknowledged. With
   * `all`, a read that cannot reach every replica falls back to a quorum, and `connection.retries` grows.
   */
  async apply(records: readonly KeyRecord[], level: 'quorum' | 'all'): Promise<void> {
    const writer = this.#writers[level]
    for (const record of records) await writer.add(record, '')
    await writer.finish()
    await this.#delete(this.#absent.splice(0), level)
    const failure = this.#failure
    this.#failure = null
    if (failure !== null) throw failure
  }

  /** Whether every member can be reached, so that none holds a write that the others cannot see. */
  async isWhole(): Promise<boolean> {
    const members = objectsAt(await this.#connection.get('/v1/cluster', 'members'), 'members')
    return members.every((member) => textAt(member, 'reachableFrom') === 'here')
  }

  #doubt(key: string): void {
    this.doubts.add(key)
    this.doubtedAt = performance.now()
  }

  #note(outcome: Outcome, key: string): void {
    if (outcome.type === 'failed') this.#fail(key, outcome.reason)
    // The values that an expired one replaced must go too.
    else if (outcome.type === 'expired') this.#absent.push(key)
    else this.counts[outcome.type === 'written' ? 'written' : 'unchanged']++
  }

  #fail(key: string, reason: string): void {
    this.#failure ??= new CommandError(
      `cannot write ${quote(key)} in ${quote(this.#bucket.name)}: ${escapeText(reason)}`,
    )
  }

  async #delete(keys: readonly string[], level: Level): Promise<void> {
    const store = new KeyStore(this.#connection, this.#bucket.name)
    const backoff = new Backoff(this.#connection.retryMs)
    for (let open = keys; open.length > 0;) {
      const options = { ...this.#headers, 'quorate-r': String(open === keys ? level : 'quorum') }
      const failed = new Map<string, Failed>()
      const deletions: Deletion[] = []
      for await (const group of store.read(open, options)) {
        for (const [key, found] of group) {
          if (found.type === 'failed' && found.code === 'value-lost') deletions.push({ key })
          else if (found.type === 'failed') failed.set(key, found)
          else if (found.values.length > 0) deletions.push({ key, etag: found.etag })
          else this.counts.unchanged++
        }
      }
      const results = await store.delete(deletions, options)
      for (const [at, { key }] of deletions.entries()) {
        const result = results[at]
        if (result?.type !== 'failed') this.counts.deleted++
        else failed.set(key, result)
        if (result?.type === 'failed' && mayApply(result)) this.#doubt(key)
      }
      const permanent = [...failed].find(([, { status }]) => !isTransient(status) && status !== 412)
      const [key, failure] = permanent ?? [...failed][0] ?? []
      if (key === undefined || failure === undefined) return
      if (permanent !== undefined || !(await backoff.wait())) return this.#fail(key, failure.reason)
      this.#connection.onRetry?.(failure.reason)
      this.#connection.retries += failed.size
      open = [...failed.keys()]
    }
  }
}
