// Deleting or clearing a bucket starts a new generation, and so does creating it with a member absent. The code calls
// every earlier generation *deleted*.
//
// Each generation has its own stored name, which replaces the bucket's name once a request has entered the coordinator:
// in peer requests, records, hints and anti-entropy pages. Data of a deleted generation therefore cannot reach a later
// one, however late it arrives and whatever a crash leaves behind.
//
// Invariants: generation 0 is stored under the bucket's plain name, and no valid bucket name has a generation suffix.

const MARKER = '\0gen:'
const SUFFIX = /^[1-9]\d{0,7}$/

/** The highest generation. The bound lets a generation and a settings revision share one safe integer. */
export const GENERATION_MAX: number = 2 ** 25 - 1
/** The most bytes by which a stored name exceeds the bucket's name. */
export const SUFFIX_BYTES_MAX: number = MARKER.length + String(GENERATION_MAX).length

export interface BucketGeneration {
  readonly bucket: string
  readonly generation: number
}

export function storedNameOf(bucket: string, generation: number): string {
  return generation === 0 ? bucket : `${bucket}${MARKER}${generation}`
}

export function parseStoredName(stored: string): BucketGeneration {
  const at = stored.lastIndexOf(MARKER)
  const suffix = at < 1 ? '' : stored.slice(at + MARKER.length)
  return SUFFIX.test(suffix)
    ? { bucket: stored.slice(0, at), generation: Number(suffix) }
    : { bucket: stored, generation: 0 }
}

/** The name under which clients know the bucket. */
export function bucketNameOf(stored: string): string {
  return stored.includes(MARKER) ? parseStoredName(stored).bucket : stored
}
