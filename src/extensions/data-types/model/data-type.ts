// What counters, sets and maps have in common. Each version of such a key holds a whole state. Replicas keep concurrent
// versions as siblings; a coordinator joins them, and writes every change under a new dot.
//
// A state records a removal only implicitly: it has seen the element's dot and lacks the element. A concurrent version
// may still hold that element. So when a version expires, its additions disappear, but its *removals* must still apply
// for as long as a concurrent version may be live.

import type { DotSet } from '../../../core/causality/dot-set.ts'
import { isExpiryMarker, keptIn } from '../../../core/causality/expiry-marker.ts'
import { isMarker } from '../../../core/causality/expiry.ts'
import { msFromHybrid } from '../../../core/causality/hybrid-clock.ts'
import { type Content, isLive, type Version } from '../../../core/causality/version.ts'

export interface DataType<State> {
  readonly empty: State
  /** Commutative, associative and idempotent. */
  readonly join: (a: State, b: State) => State
  /**
   * Removes everything that the state holds. With a `scope`, a type that tracks dots removes only the entries that
   * `scope` has seen and that `spares` does not keep.
   */
  readonly clear: (state: State, scope: DotSet | null, spares?: (name: string) => boolean) => State
  /** Whether the state has no value left, as after a complete `clear`. */
  readonly isCleared: (state: State) => boolean
  /** Extracts the removals from an encoded state. They must outlive its expiry. */
  readonly removalsOf: (bytes: Uint8Array) => Uint8Array
  /** Applies the results of `removalsOf`, in any order with the same outcome. Throws `MalformedBytes`. */
  readonly without: (state: State, removals: Uint8Array) => State
  /** The dots that a context needs in order to cover the state. Null if this type's `clear` ignores contexts. */
  readonly dotsOf: (state: State) => DotSet | null
  /**
   * The value that clients see, as pieces of JSON text. States share the pieces, so the caller must not change them.
   */
  readonly render: (state: State) => readonly Uint8Array[]
  readonly encode: (state: State) => Buffer
  /** Throws `MalformedBytes`. A `similar` state from `pack` saves work, and has no effect on the result. */
  readonly decode: (bytes: Uint8Array, similar?: State) => State
  /**
   * Returns an equal state in a compact form, whose parts `decode` can reuse. Null if it is too small for that to pay.
   */
  readonly pack?: (state: State) => Packed<State> | null
}

export interface Packed<State> {
  readonly state: State
  /** An estimate. */
  readonly memoryBytes: number
}

/** Clients' metadata names are in lower case, so the value of a PUT cannot be mistaken for a state. */
const STATE_META_NAME = 'S'
const RENEWAL_META_NAME = 'R'

/**
 * Wraps an encoded state as the content of a version. `removedAtMs` is the time of the latest removal in the state's
 * history, or 0 if it has no removals. `renewedAtMs` is the same for renewals.
 */
export function contentOf(bytes: Uint8Array, removedAtMs: number, renewedAtMs: number = 0): Content {
  const meta: [string, string][] = [[STATE_META_NAME, String(removedAtMs)]]
  if (renewedAtMs > 0) meta.push([RENEWAL_META_NAME, String(renewedAtMs)])
  return { contentType: 'application/octet-stream', meta, bytes }
}

/** The time of the latest renewal in the state's history (`key-expiry.ts`), or 0 if none is recorded. */
export function renewedAtMsOf({ content }: Version): number {
  const entry = content?.meta[1]
  return entry?.[0] === RENEWAL_META_NAME ? Number(entry[1]) : 0
}

/**
 * The time of the latest removal in the state's history, or 0 if there is none. Release 0.2.0 did not store the time,
 * so any of its writes may be a removal.
 */
export function removedAtMsOf({ content, timestamp }: Version): number {
  const [name, time] = content?.meta[0] ?? []
  if (name !== STATE_META_NAME) return 0
  return time === '' ? msFromHybrid(timestamp) : Number(time)
}

export function hasRemovals(version: Version): boolean {
  return removedAtMsOf(version) > 0
}

/**
 * Whether the version holds a plain value instead of a state. It then comes from a PUT that began before its bucket
 * became a counter, set or map bucket.
 */
export function isForeign({ content }: Version): boolean {
  return content !== null && content.meta[0]?.[0] !== STATE_META_NAME
}

/**
 * Joins the live versions and the deletion markers, and applies the removals of expired versions. The result does not
 * depend on which expired versions a replica has replaced with expiry markers. Throws `MalformedBytes`.
 */
export function stateOf<State>(
  type: DataType<State>,
  versions: readonly Version[],
  nowMs: number,
  similar?: State,
): State {
  const states: State[] = []
  const removals: Uint8Array[] = []
  for (const version of versions) {
    if (version.content === null || isForeign(version)) continue
    const { bytes } = version.content
    if (isLive(version, nowMs) || isMarker(version)) states.push(type.decode(bytes, similar))
    else if (hasRemovals(version)) removals.push(isExpiryMarker(version) ? keptIn(version) : type.removalsOf(bytes))
  }
  const joined = states.length === 0 ? type.empty : states.reduce((a, b) => type.join(a, b))
  return removals.reduce((state, removed) => type.without(state, removed), joined)
}
