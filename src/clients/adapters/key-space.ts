// A plain map from any string to any value in one bucket, which is what Keyv and unstorage expect of a backend.

import { isUtf8 } from 'node:buffer'
import { deserialize, serialize } from 'node:v8'
import type { Bucket, Client, Codec } from '../client/index.ts'
import { type BucketNeeds, Connection, type ConnectionOptions, ttlOf } from './connection.ts'
import { forEachListed } from './in-groups.ts'
import { isHashed, storedKey, storedPrefix } from './stored-keys.ts'

const TEXT = 'text/plain; charset=utf-8'
const BYTES = 'application/octet-stream'
const STRUCTURED = 'application/x-v8-serialized'

/** Strings and bytes are stored as they are, so that other clients can read them. */
function contentTypeOf(value: unknown): string {
  if (typeof value === 'string' && value.isWellFormed()) return TEXT
  return value instanceof Uint8Array ? BYTES : STRUCTURED
}

const CODEC: Codec<unknown> = {
  encode: (value) => (contentTypeOf(value) === STRUCTURED ? serialize(value) : (value as string | Uint8Array)),
  decode(bytes, { contentType }): unknown {
    // The client gives a codec a copy that it may keep.
    const copy = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    if (contentType === STRUCTURED) return deserialize(copy)
    return contentType === BYTES || !isUtf8(copy) ? copy : copy.toString()
  },
}

/** The value under a hashed key. It includes the key, because a listing cannot recover that from the hash. */
type KeyedValue = readonly [key: string, value: unknown]

export interface Item {
  readonly value: unknown
  readonly writtenAt: Date
  readonly expiresAt: Date | null
}

export class KeySpace {
  readonly #connection: Connection<unknown>

  constructor(options: ConnectionOptions, needs: Pick<BucketNeeds, 'adapter' | 'ownOptions' | 'defaultBucket'>) {
    this.#connection = new Connection(
      options,
      {
        ...needs,
        defaultSettings: { conflict: 'lww' },
        whyUnusable: ({ conflict = 'lww' }) =>
          ['lww', 'siblings', 'atomic'].includes(conflict) ? null : `it holds values of the type ${conflict}`,
      },
      CODEC,
    )
  }

  get client(): Client {
    return this.#connection.client
  }

  async get(key: string): Promise<Item | undefined> {
    const bucket = await this.#connection.forReads()
    const stored = storedKey(key)
    const newest = (await bucket.getEntry(stored)).siblings.at(-1)
    if (newest === undefined) return undefined
    const [, value] = entryOf(stored, newest.value)
    return { value, writtenAt: newest.timestamp, expiresAt: newest.expiresAt }
  }

  /** Without a TTL the bucket's default applies. A negative TTL has already passed. */
  async set(key: string, value: unknown, ttlMs: number | undefined): Promise<void> {
    if (value === undefined || (ttlMs !== undefined && ttlMs < 0)) return void (await this.delete(key))
    const stored = storedKey(key)
    const content = isHashed(stored) ? ([key, value] satisfies KeyedValue) : value
    const ttl = ttlMs === Infinity ? null : ttlMs ? ttlOf(ttlMs) : undefined
    await this.#connection.write((bucket) => bucket.set(stored, content, { ttl, contentType: contentTypeOf(content) }))
  }

  async delete(key: string): Promise<boolean> {
    return this.#connection.write((bucket) => bucket.delete(storedKey(key)))
  }

  async *entries(prefix: string): AsyncGenerator<KeyedValue, void> {
    const bucket = await this.#connection.forReads()
    for await (const { key, value } of bucket.entries({ prefix: storedPrefix(prefix) })) {
      const entry = entryOf(key, value)
      if (entry[0].startsWith(prefix)) yield entry
    }
  }

  async *keys(prefix: string): AsyncGenerator<string, void> {
    const bucket = await this.#connection.forReads()
    for await (const stored of bucket.keys({ prefix: storedPrefix(prefix) })) {
      const key = await keyOf(bucket, stored)
      if (key?.startsWith(prefix)) yield key
    }
  }

  async clear(prefix: string): Promise<void> {
    const bucket = await this.#connection.forReads()
    const { eviction } = await this.client.bucketSettings(bucket.name)
    if (!eviction) return forEachListed(this.keys(prefix), (key) => this.delete(key))
    await this.#clearCache(bucket, prefix)
    // A delete waits only for W replicas, and the second listing waits for the others.
    await this.#clearCache(bucket, prefix)
  }

  /** Any replica of a cache may answer a read alone, and hold keys that the others have evicted. */
  #clearCache(bucket: Bucket<unknown>, prefix: string): Promise<void> {
    return forEachListed(bucket.keys({ prefix: storedPrefix(prefix), salvage: true }), async (stored) => {
      const key = await keyOf(bucket, stored)
      // A hashed key that reads as a miss may have the prefix, and counts as evicted if it has not.
      if (key === undefined || key.startsWith(prefix)) await this.#connection.write((handle) => handle.delete(stored))
    })
  }

  close(): Promise<void> {
    return this.#connection.close()
  }
}

/** Undefined for a hashed key that has no value. */
async function keyOf(bucket: Bucket<unknown>, stored: string): Promise<string | undefined> {
  return isHashed(stored) ? ((await bucket.get(stored)) as KeyedValue | undefined)?.[0] : stored
}

function entryOf(stored: string, content: unknown): KeyedValue {
  return isHashed(stored) && Array.isArray(content) ? [String(content[0]), content[1]] : [stored, content]
}
