// Reads and writes sessions in a `siblings` bucket, so that a destroyed session stays destroyed.
//
// If logout deleted the key, a request that loaded the session earlier would bring it back when it saved. Here logout
// writes a marker instead, and a save replaces only what its request had read. A late save thus becomes a sibling of
// the marker, and a key with a marker among its siblings has no session.
//
// @fastify/session regenerates a session under the same key, and an application may log out in that way. If two processes
// could both end one generation, the merge might keep the one that still has the user. So a change of generation is a
// conditional write. Other saves have no condition: they cannot bring an earlier generation back.
//
// Invariant: a record is written only under a context that covers no marker, and it includes the merge of every record
// that the context covers.

import { isConflict, QuorateError, TimeoutError, UnavailableError } from '../client/errors/errors.ts'
import type { Bucket, CallOptions, Codec, Level, SetOptions, WriteResult } from '../client/index.ts'
import { EXCEEDS_QUOTA } from '../client/session/advice.ts'
import { clock } from '../client/time.ts'
import { BucketConnection, type ConnectionOptions, ttlOf } from './bucket-connection.ts'
import { PendingWrites } from './pending-writes.ts'
import {
  generationOf,
  isMarker,
  isStoredSession,
  lifetimeMs,
  mergeRecords,
  remainingMs,
  revise,
  type SessionFields,
  type SessionRecord,
  type StoredRecord,
  type StoredSession,
} from './session-record.ts'
import { sessionKey } from './stored-keys.ts'

/** A logout marker outlives its session by this much. A request that saves even later could revive the session. */
const MARKER_EXTRA_MS = 3_600_000
/** How often a merge is repeated when other processes fill the key with siblings between its read and its write. */
const MERGE_ATTEMPTS_MAX = 10
/** How long a regeneration is repeated while saves of other processes come between its read and its write. */
const CONTENTION_MS_MAX = 60_000
/** A regeneration fails once this many of its writes have had an unknown outcome. */
const UNKNOWN_OUTCOMES_MAX = 3
/** How long a regeneration waits for a majority, if the store is set up to work without one. */
const MAJORITY_WAIT_MS = 2000

/** Stands for a value that is neither a record nor a marker. It counts as absent, so a save or a logout replaces it. */
const UNREADABLE = { unreadable: true } as const

type StoredValue = StoredSession | typeof UNREADABLE

const CODEC: Codec<StoredValue> = {
  contentType: 'application/json',
  encode: (stored) => JSON.stringify(stored),
  decode(bytes) {
    try {
      const value: unknown = JSON.parse(new TextDecoder().decode(bytes))
      return isStoredSession(value) ? value : UNREADABLE
    } catch {
      return UNREADABLE
    }
  },
}

export interface SessionState {
  /** The merge of all records, or null if there is none. */
  readonly record: SessionRecord | null
  /** The records among the key's siblings. */
  readonly records: readonly StoredRecord[]
  /** The TTL of the session's marker, or null if it has none. */
  readonly markerTtlMs: number | null
  readonly context: string | null
  readonly etag: string | null
}

export interface SaveResult {
  /** What the session holds after the save, or null if it is destroyed. */
  readonly stored: SessionRecord | null
  /** The context for the request's next save. */
  readonly context: string | null
}

interface WrittenRecord extends WriteResult {
  readonly record: SessionRecord
}

/** The saves that arrived while an earlier one of the same session was being written. */
interface WaitingSaves {
  readonly records: SessionRecord[]
  readonly written: PromiseWithResolvers<SessionRecord | null>
}

export class SessionBucket {
  readonly #connection: BucketConnection<StoredValue>
  readonly #defaultTtlMs: number
  /** The sessions that are being saved. Further saves wait, so a process adds at most one sibling at a time. */
  readonly #saving = new Map<string, WaitingSaves | null>()
  /** Saves wait for these. The client orders the calls of a key, so a save would always get between read and write. */
  readonly #regenerations = new PendingWrites()

  constructor(options: ConnectionOptions, defaultTtlMs: number) {
    this.#connection = new BucketConnection(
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

  /** Replaces the session with `session`, which is of a new generation. Returns null unless it was in `generation`. */
  async regenerate(
    id: string,
    generation: string,
    session: SessionFields,
  ): Promise<Pick<WrittenRecord, 'record' | 'context'> | null> {
    const written = await this.#regenerations.add(id, this.#endGeneration(id, generation, session))
    if (written === false) return null
    const { record, context, siblings } = written
    // The regeneration holds even if the merge fails, because a read merges too.
    const stored = siblings > 1 ? await this.#merge(id, [record]).catch(() => record) : record
    return stored !== null && generationOf(id, stored.session) === generationOf(id, session)
      ? { record, context }
      : null
  }

  async destroy(id: string): Promise<void> {
    await this.#writeMarker(id, await this.#read(id))
  }

  /** The stored keys, including those of destroyed sessions. `load` takes a hashed one in place of its id. */
  async *ids(): AsyncGenerator<string, void> {
    const bucket = await this.#connection.forReads()
    yield* bucket.keys()
  }

  close(): Promise<void> {
    return this.#connection.close()
  }

  async #read(id: string, options?: CallOptions): Promise<SessionState> {
    const bucket = await this.#connection.forReads()
    const { siblings, context, etag } = await bucket.getEntry(sessionKey(id), options)
    const values = siblings.map(({ value }) => value).filter((value): value is StoredSession => value !== UNREADABLE)
    const records = values.filter((value): value is StoredRecord => !isMarker(value))
    const markerTtls = values.filter(isMarker).map(({ ttlMs }) => ttlMs)
    return {
      record: records.length > 0 ? mergeRecords(records) : null,
      records,
      markerTtlMs: markerTtls.length > 0 ? Math.max(...markerTtls) : null,
      context,
      etag,
    }
  }

  /** Reads, and writes if the key is still the same, until that succeeds. Returns false if the generation has ended. */
  async #endGeneration(id: string, generation: string, session: SessionFields): Promise<WrittenRecord | false> {
    await this.#connection.forReads()
    const { options, isOptional } = majorityOf(this.#connection)
    let majority: CallOptions | null = options
    const unknownOutcomes: QuorateError[] = []
    const deadline = clock.now() + CONTENTION_MS_MAX

    const tryOnce = async (bucket: Bucket<StoredValue>): Promise<WrittenRecord | false> => {
      const { record: base, records, markerTtlMs, context, etag } = await this.#read(id, majority ?? {})
      if (base === null || markerTtlMs !== null) return false
      // A write whose outcome is unknown may be visible without having passed, so it is made again.
      const isOwn = (record: SessionRecord): boolean =>
        unknownOutcomes.length > 0 && generationOf(id, record.session) === generationOf(id, session)
      const others = records.filter((record) => !isOwn(record))
      if (others.length > 0 && generationOf(id, mergeRecords(others).session) !== generation) return false
      const record = revise(base, session, Date.now())
      const how = majority === null ? { context } : { ...majority, ifMatch: etag }
      return { ...(await this.#put(bucket, id, record, how)), record }
    }

    for (;;) {
      try {
        return await this.#connection.write(tryOnce)
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error
        if (error.outcome === 'unknown') unknownOutcomes.push(error)
        const hasChanged = error.code === 'precondition-failed' || error.code === 'too-many-siblings'
        const lacksMajority = majority !== null && error instanceof UnavailableError && error.code !== 'rate-limited'
        const mayResolve = error.outcome === 'unknown' && unknownOutcomes.length < UNKNOWN_OUTCOMES_MAX
        if (hasChanged && clock.now() > deadline) throw unknownOutcomes.at(-1) ?? contended()
        if (lacksMajority && isOptional) majority = null
        else if (!hasChanged && !mayResolve) throw unknownOutcomes.at(-1) ?? error
      }
    }
  }

  async #write(id: string, record: SessionRecord, context: string | null): Promise<SaveResult> {
    await this.#regenerations.of(id)
    try {
      const result = await this.#writeRecord(id, record, context)
      // Siblings expire one by one, so they are merged now: otherwise the record could outlive a marker or a newer
      // field.
      const stored = result.siblings > 1 ? await this.#merge(id, [record]) : record
      return { stored, context: result.context }
    } catch (error) {
      // A full bucket refuses a sibling, but takes the merge that replaces the others. This save may be a logout.
      if (!isConflict(error, 'too-many-siblings') && !(isFull(error) && context !== null)) throw error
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
    let refused = null as { readonly error: unknown; readonly etag: string | null } | null
    for (let attempt = 1; ; attempt++) {
      await this.#regenerations.of(id)
      const state = await this.#read(id)
      // No other save came between the read and the write, so the merge itself is too large for the full bucket.
      if (refused?.etag === state.etag) throw refused.error
      const record = mergeRecords(state.record === null ? records : [state.record, ...records])
      try {
        if (state.markerTtlMs === null) await this.#writeRecord(id, record, state.context)
        else await this.#writeMarker(id, { ...state, record })
        return state.markerTtlMs === null ? record : null
      } catch (error) {
        refused = isFull(error) ? { error, etag: state.etag } : null
        if (!(refused || isConflict(error, 'too-many-siblings')) || attempt === MERGE_ATTEMPTS_MAX) throw error
      }
    }
  }

  #writeRecord(id: string, record: SessionRecord, context: string | null): Promise<WriteResult> {
    return this.#connection.write((bucket) => this.#put(bucket, id, record, { context }))
  }

  #put(bucket: Bucket<StoredValue>, id: string, record: SessionRecord, options: SetOptions): Promise<WriteResult> {
    const key = sessionKey(id)
    const ttl = ttlOf(remainingMs(record, Date.now(), this.#defaultTtlMs))
    return bucket.set(key, key === id ? record : { ...record, id }, { ...options, ttl })
  }

  async #writeMarker(id: string, { record, markerTtlMs }: SessionState): Promise<void> {
    const sessionMs = record === null ? this.#defaultTtlMs : lifetimeMs(record, Date.now(), this.#defaultTtlMs)
    const ttlMs = Math.max(markerTtlMs ?? 0, sessionMs + MARKER_EXTRA_MS)
    // A marker wins over everything, so it may replace values that were never read.
    const options = { ttl: ttlOf(ttlMs), [EXCEEDS_QUOTA]: true }
    await this.#connection.write((bucket) => bucket.set(sessionKey(id), { destroyed: true, ttlMs }, options))
  }
}

/**
 * The options under which a condition is exact. They lower none of the bucket's quorums. A majority is optional if the
 * application has chosen to serve sessions without one, by sloppy or small quorums.
 */
function majorityOf({ settings, isStrict, timeoutMs }: BucketConnection<StoredValue>): {
  readonly options: CallOptions
  readonly isOptional: boolean
} {
  if (settings === undefined) return { options: { r: 'quorum', w: 'quorum', sloppy: false }, isOptional: !isStrict }
  const raised = (level: Level): Level | undefined =>
    level === 'one' || (typeof level === 'number' && 2 * level <= settings.n) ? 'quorum' : undefined
  const r = raised(settings.r)
  const w = raised(settings.w)
  const isOptional = !isStrict || r !== undefined || w !== undefined
  const timeout = isOptional ? Math.min(timeoutMs, MAJORITY_WAIT_MS) : undefined
  return { options: { r, w, sloppy: false, timeout }, isOptional }
}

function isFull(error: unknown): boolean {
  return error instanceof QuorateError && error.code === 'bucket-full'
}

function contended(): Error {
  const message = `the session was not regenerated, because other saves came first for ${CONTENTION_MS_MAX} ms; destroy it instead`
  return new TimeoutError('contended', message, { outcome: 'not-applied' })
}
