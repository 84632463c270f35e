// Keeps recent R=1 answers for hot keys in the coordinator's memory, for buckets that set `localCacheMs`.
//
// Invariants: an answer's age counts from the start of the read that fetched it. No answer is served at or after the
// expiry of one of its values. Once a write through this node has ended, no answer is served from a read that began
// before that.

import type { GetOutcome } from '../../dynamo/coordinator/operations.ts'
import type { Version } from '../../core/causality/version.ts'
import { ownedBytes, ownedText } from '../../owned.ts'
import type { Answer } from './shared-answer.ts'

/** The conditions under which a cached answer may be served. */
export interface Validity {
  readonly bucket: string
  readonly settingsVersion: number
  readonly ageMsMax: number
}

interface Entry extends Validity {
  readonly answer: Answer
  /** When the read began, in monotonic time. */
  readonly readAt: number
  /** The earliest expiry among the values, in Unix milliseconds. */
  readonly expiresAtMs: number
  readonly bytes: number
}

export interface LocalCacheDeps {
  readonly bytesMax: number
  readonly monotonic: () => number
  /** The current time for expiry checks, in Unix milliseconds. */
  readonly nowMs: () => number
}

/** Estimates of the heap that an entry, a version, a metadata field and an interval of a context take besides their text. */
const OVERHEAD_BYTES = { entry: 1024, version: 512, field: 112, interval: 64 }
/** The largest share of the budget that one entry may take. */
const ENTRY_SHARE_MAX = 1 / 4

export class LocalCache {
  readonly #deps: LocalCacheDeps
  /** The entries by key, oldest first. */
  readonly #entries = new Map<string, Entry>()
  /** For each key, the one read in progress that may store its answer. */
  readonly #fills = new Map<string, Promise<GetOutcome>>()
  bytes = 0

  constructor(deps: LocalCacheDeps) {
    this.#deps = deps
  }

  get isIdle(): boolean {
    return this.#entries.size === 0 && this.#fills.size === 0
  }

  /**
   * Returns the cached answer, or null. Its receipt has the replica counts of the original read, and the age of the
   * entry.
   */
  get(id: string, settingsVersion: number): Answer | null {
    const entry = this.#entries.get(id)
    if (entry === undefined) return null
    const ageMs = this.#deps.monotonic() - entry.readAt
    const isExpired = entry.expiresAtMs !== Infinity && this.#deps.nowMs() >= entry.expiresAtMs
    if (ageMs >= entry.ageMsMax || isExpired || entry.settingsVersion !== settingsVersion) {
      this.#remove(id)
      return null
    }
    const { answer } = entry
    return { ...answer, receipt: { ...answer.receipt, guarantee: 'eventual', cachedMs: Math.ceil(ageMs) } }
  }

  /** Runs a read that has no context, and keeps its answer. */
  async fill(id: string, validity: Validity, read: () => Promise<GetOutcome>): Promise<GetOutcome> {
    if (this.#fills.has(id)) return read()
    const readAt = this.#deps.monotonic()
    const reading = read()
    this.#fills.set(id, reading)
    try {
      const outcome = await reading
      // A fallback knows only its hints, so its answer is not worth caching.
      const isKept = (outcome.type === 'found' || outcome.type === 'not-found') && outcome.receipt.hinted === 0
      // An expired value is not cached either, because the entry's size would not include its bytes.
      const isStale = outcome.type === 'not-found' && Boolean(outcome.expiredVersion?.content)
      if (isKept && !isStale && this.#fills.get(id) === reading) this.#store(id, outcome, readAt, validity)
      return outcome
    } finally {
      if (this.#fills.get(id) === reading) this.#fills.delete(id)
    }
  }

  /** Forgets the key's answer, and that of any read in progress. */
  drop(id: string): void {
    this.#fills.delete(id)
    this.#remove(id)
  }

  dropBuckets(isDropped: (bucket: string) => boolean): void {
    for (const [id, { bucket }] of this.#entries) if (isDropped(bucket)) this.#remove(id)
  }

  #store(id: string, { explain: _, ...found }: Answer, readAt: number, validity: Validity): void {
    const { bytesMax, monotonic } = this.#deps
    this.#remove(id)
    const versions = found.type === 'found' ? found.versions : []
    const contextBytes = OVERHEAD_BYTES.interval * (found.context?.seen.intervalCount ?? 0)
    const bytes = versions.reduce((sum, one) => sum + bytesOf(one), OVERHEAD_BYTES.entry + 2 * id.length + contextBytes)
    if (bytes > bytesMax * ENTRY_SHARE_MAX) return
    const now = monotonic()
    for (const [other, entry] of this.#entries) {
      if (this.bytes + bytes <= bytesMax && now - entry.readAt < entry.ageMsMax) break
      this.#remove(other)
    }
    const answer = found.type === 'found' ? { ...found, versions: versions.map(withOwnBytes) } : found
    const expiresAtMs = Math.min(...versions.map((version) => version.expiresAtMs ?? Infinity))
    this.#entries.set(ownedText(id), {
      ...validity,
      bucket: ownedText(validity.bucket),
      answer,
      readAt,
      expiresAtMs,
      bytes,
    })
    this.bytes += bytes
  }

  #remove(id: string): void {
    this.bytes -= this.#entries.get(id)?.bytes ?? 0
    this.#entries.delete(id)
  }
}

function bytesOf({ content }: Version): number {
  if (content === null) return OVERHEAD_BYTES.version
  const characters = content.meta.reduce((sum, [name, value]) => sum + name.length + value.length, 0)
  const overheadBytes = OVERHEAD_BYTES.version + OVERHEAD_BYTES.field * content.meta.length
  return overheadBytes + content.bytes.length + 2 * (characters + content.contentType.length)
}

function withOwnBytes(version: Version): Version {
  const { content } = version
  return content === null ? version : { ...version, content: { ...content, bytes: ownedBytes(content.bytes) } }
}
