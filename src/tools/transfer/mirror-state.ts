// Stores a mirror's position in a bucket of the target, so that the mirror needs no disk and may restart on any
// machine.
//
// The position may exceed the value limit. It is then written in parts to one of two slots, and a head record names
// the current slot. The head is written last, so a mirror that dies in between leaves the earlier position intact.

import { hash } from 'node:crypto'
import { bucketPath, kvPath } from '../../clients/client/transport/http.ts'
import { standbyEpochOf } from '../../core/membership/standby.ts'
import { type Answer, expectSuccess } from '../command/answers.ts'
import { flagAt, jsonObject, type JsonObject, numberAt, parseJson, textAt, textsAt } from '../command/json-object.ts'
import { listPages, readResults } from './bucket-reader.ts'
import type { ClusterConnection } from './cluster-connection.ts'
import { followedIn, type FollowedSettings } from './mirror-settings.ts'

export interface MirrorState {
  /** The feed cursor up to which the target has acknowledged every change. Null if nothing has been copied. */
  readonly cursor: string | null
  /** The keys that may have a write in flight, or on too few replicas for a read to find it. */
  readonly doubts: readonly string[]
  /** The target has everything that the source had at this time. */
  readonly syncedAtMs: number | null
  /** The standby epoch of the target bucket that got those changes. In any other, this position is void. */
  readonly epoch: number
  /** The keys that the cursor has passed although they could not be copied. */
  readonly skipped: readonly string[]
  /** The cluster that got the changes, since a restore can copy this record to another. Null in a state of 0.3.0. */
  readonly targetId: string | null
  /** With `--into`: the generation of the source bucket that the target is a copy of. */
  readonly sourceGeneration?: number | undefined
  /** A cursor has expired or was lost since the last prune, so deletes may have been missed. */
  readonly needsPrune?: boolean | undefined
  /**
   * The proof that allows a prune without `--prune`: the target was empty or pruned when the source had this
   * generation, and no rollback or loss was seen since. A key that only the target has was then deleted in the source.
   */
  readonly provenGeneration?: number | undefined
  /** The source's TTL and quota, as far as the target has followed them (`mirror-settings.ts`). */
  readonly sourceSettings?: FollowedSettings | undefined
}

/** The head record of one shard's state. */
export interface Head {
  readonly key: string
  readonly sourceId: string
  /** The number of shards into which that mirror had divided the bucket. */
  readonly shards: number
}

/** The part size is halved while the target refuses it as too large. The head record is below the minimum. */
const PART_BYTES = { min: 128, max: 1024 * 1024 }
const HEADERS = {
  'content-type': 'application/json',
  'quorate-context': 'latest',
  'quorate-ttl': 'none',
  'quorate-w': 'quorum',
  'quorate-sloppy': '?0',
}

/**
 * The id of a source under `--into`, which names both a cluster and a bucket. It contains no slash, because slashes
 * separate the parts of a state's key.
 */
export function namedSourceId(clusterId: string, bucket: string): string {
  return `${clusterId}:${bucket.replace(/[%/]/g, encodeURIComponent)}`
}

export class StateStore {
  readonly sourceId: string
  readonly #connection: ClusterConnection
  readonly #bucket: string
  readonly #prefix: string
  readonly #key: string
  #slot = 0
  #partBytes = PART_BYTES.max

  /** `name` is the target bucket. `sourceId` is the source's cluster, or the result of `namedSourceId`. */
  constructor(connection: ClusterConnection, bucket: string, name: string, sourceId: string, shard: string) {
    this.sourceId = sourceId
    this.#connection = connection
    this.#bucket = bucket
    this.#prefix = `${name}/`
    this.#key = `${name}/${sourceId}/${shard.replace('/', '-of-')}`
  }

  /**
   * Loads a state, by default this shard's own. Returns `damaged` if the key holds something else, or if the parts do
   * not match the head record.
   */
  async load(key: string = this.#key): Promise<MirrorState | 'damaged' | null> {
    const stored = await this.#get(key)
    if (stored === null) return null
    let state = objectOf(stored)
    if (state.has('parts')) {
      const slot = numberAt(state, 'slot') ?? 0
      if (key === this.#key) this.#slot = slot
      const parts: Buffer[] = []
      while (parts.length < (numberAt(state, 'parts') ?? 0)) {
        const part = await this.#get(`${key}/${slot}/${parts.length}`)
        if (part === null) return 'damaged'
        parts.push(part)
      }
      if (hash('sha256', Buffer.concat(parts), 'base64url') !== textAt(state, 'sha256')) return 'damaged'
      state = objectOf(Buffer.concat(parts))
    }
    if (!state.has('cursor')) return 'damaged'
    const sourceSettings = jsonObject(state.get('sourceSettings'))
    return {
      cursor: textAt(state, 'cursor'),
      doubts: textsAt(state, 'doubts'),
      syncedAtMs: numberAt(state, 'syncedAtMs'),
      // Up to release 0.11.0, a state had only the generation. It holds until `standby` changes a second time.
      epoch: numberAt(state, 'epoch') ?? standbyEpochOf(numberAt(state, 'generation') ?? 0, 1),
      skipped: textsAt(state, 'skipped'),
      targetId: textAt(state, 'targetId'),
      sourceGeneration: numberAt(state, 'sourceGeneration') ?? undefined,
      needsPrune: flagAt(state, 'needsPrune') || undefined,
      provenGeneration: numberAt(state, 'provenGeneration') ?? undefined,
      sourceSettings: sourceSettings.size === 0 ? undefined : followedIn(Object.fromEntries(sourceSettings)),
    }
  }

  async save(state: MirrorState): Promise<void> {
    const bytes = Buffer.from(JSON.stringify(state))
    while (!(await (bytes.length <= this.#partBytes ? this.#put(this.#key, bytes) : this.#putParts(bytes))))
      this.#partBytes = Math.max(PART_BYTES.min, Math.min(this.#partBytes, bytes.length) >> 1)
  }

  /** The states of all mirrors of the bucket, from any source. */
  async heads(): Promise<Head[]> {
    const heads: Head[] = []
    const listing = { bucket: this.#bucket, prefix: this.#prefix, levels: ['quorum'] } as const
    for await (const page of listPages(this.#connection, listing)) {
      for (const key of page.keys) {
        const [, sourceId, shards] = /^([^/]+)\/\d+-of-(\d+)$/.exec(key.slice(this.#prefix.length)) ?? []
        if (sourceId !== undefined) heads.push({ key, sourceId, shards: Number(shards) })
      }
    }
    return heads
  }

  /** Deletes these states, except this shard's own. */
  async forget(heads: readonly Head[]): Promise<void> {
    for (const { key } of heads.filter((head) => head.key !== this.#key))
      expectSuccess(await this.#connection.ask({ method: 'DELETE', path: kvPath(this.#bucket, key) }))
  }

  async #putParts(bytes: Buffer): Promise<boolean> {
    const slot = 1 - this.#slot
    const size = this.#partBytes
    const parts = Math.ceil(bytes.length / size)
    for (let at = 0; at < parts; at++)
      if (!(await this.#put(`${this.#key}/${slot}/${at}`, bytes.subarray(at * size, (at + 1) * size)))) return false
    const head = { slot, parts, sha256: hash('sha256', bytes, 'base64url') }
    if (!(await this.#put(this.#key, Buffer.from(JSON.stringify(head))))) return false
    this.#slot = slot
    return true
  }

  /** Writes one key. Returns false if the value was refused as too large and a smaller one may fit. */
  async #put(key: string, body: Buffer): Promise<boolean> {
    const path = kvPath(this.#bucket, key)
    const put = (): Promise<Answer> => this.#connection.ask({ method: 'PUT', path, headers: HEADERS, body })
    let answer = await put()
    // `--new-buckets refuse` exempts only the default cursor bucket, so any other must be created. If the token may not
    // do that, the refusal of the second put tells the user what to do.
    if (answer.status === 404) {
      await this.#connection.ask({ method: 'PUT', path: bucketPath(this.#bucket), json: {} })
      answer = await put()
    }
    if (answer.status === 413 && body.length > PART_BYTES.min) return false
    expectSuccess(answer)
    return true
  }

  /** Reads the newest value of a key, since a retried write may have left siblings. */
  async #get(key: string): Promise<Buffer | null> {
    const from = { bucket: this.#bucket, levels: ['quorum'] } as const
    const [results] = await Array.fromAsync(readResults(this.#connection, [key], from))
    const read = results?.get(key)
    return read?.ok ? (read.values.at(-1)?.bytes ?? null) : null
  }
}

function objectOf(bytes: Buffer): JsonObject {
  return jsonObject(parseJson(bytes.toString()))
}
