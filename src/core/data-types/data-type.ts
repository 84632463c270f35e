// What counters, sets and maps have in common. Each version of such a key holds a whole state. Replicas keep concurrent
// versions as siblings and never look inside; a coordinator joins them, and writes every change under a new dot.

import type { DotSet } from '../causality/dot-set.ts'
import { IDEMPOTENCY_WINDOW_MS } from '../causality/attempts.ts'
import { type Content, isLive, type Version } from '../causality/version.ts'

export interface DataType<State> {
  readonly empty: State
  /** Commutative, associative and idempotent. */
  readonly join: (a: State, b: State) => State
  /** Removes what the state holds, or only the part that `scope` has seen if the type can tell. */
  readonly clear: (state: State, scope: DotSet | null) => State
  /** Whether nothing is left after `clear`. */
  readonly isCleared: (state: State) => boolean
  /** The dots that a context must have to cover the state, if `clear` goes by them. */
  readonly dotsOf: (state: State) => DotSet | null
  /** The value that clients see, as JSON text. */
  readonly render: (state: State) => string
  readonly encode: (state: State) => Buffer
  /** Throws `MalformedBytes`. */
  readonly decode: (bytes: Uint8Array) => State
}

/**
 * The expiry of a *deletion marker*: a version that holds a cleared state and is never live. A plain tombstone would not
 * do, because a concurrent write carries everything that was deleted, and only the marker says what that was.
 */
export const DELETED_AT_MS = 1
/** How long a marker is kept for concurrent writes that are still held as hints, and for retries. */
export const MARKER_RETENTION_MS: number = IDEMPOTENCY_WINDOW_MS

export function isMarker({ content, expiresAtMs }: Version): boolean {
  return expiresAtMs === DELETED_AT_MS && content !== null
}

/** Clients' metadata names are in lower case, so no PUT can pass for a state. */
const STATE_META: Content['meta'] = [['S', '']]

export function contentOf(bytes: Uint8Array): Content {
  return { contentType: 'application/octet-stream', meta: STATE_META, bytes }
}

/** Whether a version is that of a PUT which began before its bucket became a counter, set or map bucket. */
export function isForeign({ content }: Version): boolean {
  return content !== null && content.meta[0]?.[0] !== 'S'
}

/** Joins the live versions and the markers. An expired version counts as absent. Throws `MalformedBytes`. */
export function stateOf<State>(type: DataType<State>, versions: readonly Version[], nowMs: number): State {
  const states = versions.flatMap((version) =>
    version.content && !isForeign(version) && (isLive(version, nowMs) || isMarker(version))
      ? [type.decode(version.content.bytes)]
      : [],
  )
  return states.length === 0 ? type.empty : states.reduce((a, b) => type.join(a, b))
}
