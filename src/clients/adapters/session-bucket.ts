// Reads and writes sessions in a `siblings` bucket, so that a destroyed session stays destroyed.
//
// If logout deleted the key, a request that loaded the session earlier would bring it back when it saved. Here logout
// writes a marker instead, and a save replaces only what its request had read. A late save thus becomes a sibling of
// the marker, and a key with a marker among its siblings has no session.
//
// Invariant: a record is written only under a context that covers no marker, and it includes the merge of every record
// that the context covers.

import { isConflict } from '../client/errors/errors.ts'
import type { Codec, WriteResult } from '../client/index.ts'
import { Connection, type ConnectionOptions, ttlOf } from './connection.ts'
import {
  isMarker,
  isStoredSession,
  lifetimeMs,
  mergeRecords,
  remainingMs,
  type SessionRecord,
  type StoredSession,
} from './session-record.ts'

/** A logout marker outlives its session by this much. A request that saves even later could revive the session. */
const MARKER_EXTRA_MS = 3_600_000
/** How often a merge is repeated when other processes fill the key with siblings between its read and its write. */
const MERGE_ATTEMPTS_MAX = 10

const CODEC: Codec<StoredSession> = {
  contentType: 'application/json',
  encode: (stored) => JSON.stringify(stored),
  decode(bytes) {
    const value: unknown = JSON.parse(new TextDecoder().decode(bytes))
    if (!isStoredSession(value)) throw new TypeError('it is not a session; give QuorateStore a bucket of its own')
    return value
  },
}

export interface SessionState {
  /** The merge of all records, or null if there is none. */
  readonly record: SessionRecord | null
  /** The TTL of the session's marker, or null if it has none. */
  readonly markerTtlMs: number | null
  readonly context: string | null
}

export interface SaveResult {
  /** What the session holds after the save, or null if it is destroyed. */
  readonly stored: SessionRecord | null
  /** The context for the request's next save. */
  readonly context: string | null
}

/** The saves that arrived while an earlier one of the same session was being written. */
interface WaitingSaves {
  readonly records: SessionRecord[]
  readonly written: PromiseWithResolvers<SessionRecord | null>
}

export class SessionBucket {
  readonly #connection: Connection<StoredSession>
  readonly #defaultTtlMs: number
  /** The sessions that are being saved. Further saves wait, so a process adds at most one sibling at a time. */
  readonly #saving = new Map<string, WaitingSaves | null>()

  constructor(options: ConnectionOptions, defaultTtlMs: number) {
    this.#connection = new Connection(
      options,
      {
        adapter: 'QuorateStore',
        ownOptions: ['ttl'],
        defaultBucket: 'sessions',
        defaultSettings: { conflict: 'siblings', durability: 'durable', r: 'quorum', w: 'quorum' },
        // With sloppy quorums, one side of a partition could serve a session that the other has ended.
        isStrict: true,
        whyUnusable: ({ conflict }) =>
          conflict === 'siblings'
            ? null
            : `its conflict setting is ${conflict}, under which a late save could undo a logout; use a siblings bucket`,
      },
      CODEC,
    )
    this.#defaultTtlMs = defaultTtlMs
  }

  get timeoutMs(): number {
    return this.#connection.timeoutMs
  }

  /** Reads a session. If it is destroyed, the state has no record. */
  async load(id: string): Promise<SessionState> {
    const state = await this.#read(id)
    if (state.markerTtlMs === null || state.record === null) return state
    // The answer is right even if this fails, and the next read tries again.
    await this.#writeMarker(id, state).catch(() => {})
    return { ...state, record: null }
  }

  /** Writes a record that was derived from what `context` covers. */
  async save(id: string, record: SessionRecord, context: string | null): Promise<SaveResult> {
    let waiting = this.#saving.get(id)
    if (waiting !== undefined) {
      waiting ??= { records: [], written: Promise.withResolvers() }
      this.#saving.set(id, waiting)
      waiting.records.push(record)
      return { stored: await waiting.written.promise, context }
    }
    this.#saving.set(id, null)
    try {
      return await this.#write(id, record, context)
    } finally {
      void this.#writeWaiting(id)
    }
  }

  async destroy(id: string): Promise<void> {
    await this.#writeMarker(id, await this.#read(id))
  }

  /** The stored keys, including those of destroyed sessions. */
  async *ids(): AsyncGenerator<string, void> {
    const bucket = await this.#connection.forReads()
    yield* bucket.keys()
  }

  close(): Promise<void> {
    return this.#connection.close()
  }

  async #read(id: string): Promise<SessionState> {
    const bucket = await this.#connection.forReads()
    const { siblings, context } = await bucket.getEntry(id)
    const values = siblings.map(({ value }) => value)
    const records = values.filter((value): value is SessionRecord => !isMarker(value))
    const markerTtls = values.filter(isMarker).map(({ ttlMs }) => ttlMs)
    return {
      record: records.length > 0 ? mergeRecords(records) : null,
      markerTtlMs: markerTtls.length > 0 ? Math.max(...markerTtls) : null,
      context,
    }
  }

  async #write(id: string, record: SessionRecord, context: string | null): Promise<SaveResult> {
    try {
      const result = await this.#writeRecord(id, record, context)
      // Siblings expire one by one, so they are merged now: otherwise the record could outlive a marker or a newer
      // field.
      const stored = result.siblings > 1 ? await this.#merge(id, [record]) : record
      return { stored, context: result.context }
    } catch (error) {
      if (!isConflict(error, 'too-many-siblings')) throw error
      return { stored: await this.#merge(id, [record]), context }
    }
  }

  async #writeWaiting(id: string): Promise<void> {
    for (let waiting = this.#saving.get(id); waiting; waiting = this.#saving.get(id)) {
      this.#saving.set(id, null)
      await this.#merge(id, waiting.records).then(waiting.written.resolve, waiting.written.reject)
    }
    this.#saving.delete(id)
  }

  /**
   * Replaces all siblings with their merge with `records`, and returns that merge. If the session is destroyed, it
   * writes a fresh marker instead and returns null.
   */
  async #merge(id: string, records: readonly SessionRecord[]): Promise<SessionRecord | null> {
    for (let attempt = 1; ; attempt++) {
      const state = await this.#read(id)
      const record = mergeRecords(state.record === null ? records : [state.record, ...records])
      try {
        if (state.markerTtlMs === null) await this.#writeRecord(id, record, state.context)
        else await this.#writeMarker(id, { ...state, record })
        return state.markerTtlMs === null ? record : null
      } catch (error) {
        if (!isConflict(error, 'too-many-siblings') || attempt === MERGE_ATTEMPTS_MAX) throw error
      }
    }
  }

  #writeRecord(id: string, record: SessionRecord, context: string | null): Promise<WriteResult> {
    return this.#connection.write((bucket) =>
      bucket.set(id, record, { context, ttl: ttlOf(remainingMs(record, Date.now(), this.#defaultTtlMs)) }),
    )
  }

  async #writeMarker(id: string, { record, markerTtlMs }: SessionState): Promise<void> {
    const sessionMs = record === null ? this.#defaultTtlMs : lifetimeMs(record, Date.now(), this.#defaultTtlMs)
    const ttlMs = Math.max(markerTtlMs ?? 0, sessionMs + MARKER_EXTRA_MS)
    // A marker wins over everything, so it may replace values that were never read.
    await this.#connection.write((bucket) => bucket.set(id, { destroyed: true, ttlMs }, { ttl: ttlOf(ttlMs) }))
  }
}
