// Decodes a collection from an earlier version of it.
//
// A node that serves reads of a busy collection meets a new value after each commit, and parsing all its members each
// time would keep the node from serving other keys. But most of the bytes are those of a version that it has decoded.
// So it looks for that version's chunks in the new bytes, parses only what lies between them, and applies the
// difference.
//
// The matching is a heuristic, so its result is used only if it encodes to exactly the new bytes.

import { type Collection, type Entry, hasAt, parseEntries } from './decoded-collection.ts'
import type { Chunk } from './member-list.ts'

/** A few bytes of a value, by which its later versions are recognized. */
export interface Sample {
  readonly at: number
  /** A binary string. */
  readonly text: string
}

const SAMPLES = 8
const SAMPLE_BYTES = 64
const SAMPLES_FOUND_MIN = 4
/** How far a sample may have moved. */
const SHIFT_BYTES_MAX = 4096
/**
 * A chunk that has moved is searched for by its first `HEAD_BYTES`, within `SEARCH_BYTES_MAX` of the last chunk that
 * was found.
 */
const HEAD_BYTES = 256
const SEARCH_BYTES_MAX = 32 * 1024
/** If more than this share of a value has changed, it is faster to parse all of it. */
const CHANGED_SHARE_MAX = 1 / 2

const OPENING = Buffer.from('[')
const CLOSING = Buffer.from(']')

/** A part of the new bytes that is in no chunk, and the chunk that was found before it. */
interface Gap<Value> {
  readonly after: Chunk<Value> | null
  readonly bytes: Buffer
}

export function samplesOf(bytes: Buffer): Sample[] {
  return Array.from({ length: SAMPLES }, (_, index) => {
    const at = Math.floor(((index + 0.5) * bytes.length) / SAMPLES)
    return { at, text: bytes.toString('latin1', at, at + SAMPLE_BYTES) }
  })
}

export function isSimilar(bytes: Buffer, samples: readonly Sample[]): boolean {
  const found = samples.filter(({ at, text }) =>
    bytes.subarray(Math.max(0, at - SHIFT_BYTES_MAX), at + SHIFT_BYTES_MAX).includes(text, 0, 'latin1'),
  )
  return found.length >= SAMPLES_FOUND_MIN
}

/**
 * Decodes `bytes` by reusing `earlier`. Returns null if the bytes differ too much, or are not what `encode` returns for
 * any collection.
 */
export function decodeFrom<Value>(earlier: Collection<Value>, bytes: Buffer): Collection<Value> | null {
  const difference = differenceOf(earlier, bytes)
  if (difference === null) return null
  const removed = new Map<string, undefined>()
  for (const { members } of difference.missing) for (const { name } of members) removed.set(name, undefined)
  const stored = new Map<string, Value>()
  for (const gap of difference.gaps) {
    const entries = parseEntries(earlier.type, Buffer.concat([OPENING, gap.bytes, CLOSING]))
    if (entries === null) return null
    noteChanges(earlier, gap.after, entries, removed, stored)
  }
  const collection = earlier.with(removed).with(stored)
  return collection.encodesTo(bytes) ? collection : null
}

/**
 * The chunks that the bytes lack, and the parts of the bytes that are in no chunk. Null if either exceeds
 * `CHANGED_SHARE_MAX`.
 */
function differenceOf<Value>(
  earlier: Collection<Value>,
  bytes: Buffer,
): { readonly missing: readonly Chunk<Value>[]; readonly gaps: readonly Gap<Value>[] } | null {
  const missing: Chunk<Value>[] = []
  const gaps: Gap<Value>[] = []
  const changedBytesMax = CHANGED_SHARE_MAX * bytes.length
  let missingBytes = 0
  let after: Chunk<Value> | null = null
  // Each part follows a bracket or a comma.
  let at = 1
  for (const chunk of earlier.chunks) {
    const part = earlier.bytesOf(chunk)
    const foundAt = positionOf(part, bytes, at)
    if (foundAt === null) {
      missing.push(chunk)
      missingBytes += part.length
      if (missingBytes > changedBytesMax) return null
      continue
    }
    if (foundAt > at) gaps.push({ after, bytes: bytes.subarray(at, foundAt - 1) })
    after = chunk
    at = foundAt + part.length + 1
  }
  if (at < bytes.length) gaps.push({ after, bytes: bytes.subarray(at, -1) })
  const gapBytes = gaps.reduce((sum, gap) => sum + gap.bytes.length, 0)
  return gapBytes > changedBytesMax ? null : { missing, gaps }
}

function positionOf(part: Uint8Array, bytes: Buffer, from: number): number | null {
  if (hasAt(bytes, from, part)) return from
  const distance = bytes.subarray(from, from + SEARCH_BYTES_MAX).indexOf(part.subarray(0, HEAD_BYTES))
  return distance > 0 && hasAt(bytes, from + distance, part) ? from + distance : null
}

/** Deletes from `removed` the members that are still present, and adds the new or changed members to `stored`. */
function noteChanges<Value>(
  earlier: Collection<Value>,
  after: Chunk<Value> | null,
  entries: readonly Entry<Value>[],
  removed: Map<string, undefined>,
  stored: Map<string, Value>,
): void {
  const isSorted = earlier.type.compare !== undefined
  let lastOrder = after?.members.at(-1)?.order ?? -1
  for (const [name, value] of entries) {
    const old = earlier.find(name)
    // In a hash or a set, a member that follows a newer one has been removed and added again.
    const hasStayed = old !== undefined && (isSorted || old.order > lastOrder)
    lastOrder = hasStayed ? old.order : Infinity
    if (hasStayed) removed.delete(name)
    if (!hasStayed || old.value !== value) stored.set(name, value)
  }
}
