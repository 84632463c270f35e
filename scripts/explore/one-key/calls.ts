// The calls that a client can make, and what the rules need to know about each one that it has made.

export interface CallKind {
  /** `get` only reads, which repairs the replicas that it asks. */
  readonly op: 'put' | 'delete' | 'get'
  /** Whether the call first reads the key, and sends the ETag or the context of that read. */
  readonly sends?: 'etag' | 'context'
  /** `If-None-Match: *` and `If-Match: *`. */
  readonly needs?: 'absent' | 'present'
  /** Whether the caller gives an idempotency key of its own. */
  readonly hasKey?: true
  /** A program without the Node client has no fence and no deadline, and retries only with an idempotency key. */
  readonly isHttp?: true
  /** The R of the call's read, and the W of its write. */
  readonly r?: 1
  readonly w?: 1
  readonly ttlMs?: number
}

/** `update` is a compare-and-set, and `merge` writes under the context of its read. */
export const CALL_KINDS = {
  set: { op: 'put' },
  delete: { op: 'delete' },
  'keyed-put': { op: 'put', hasKey: true, isHttp: true },
  create: { op: 'put', needs: 'absent' },
  update: { op: 'put', sends: 'etag' },
  'delete-if-unchanged': { op: 'delete', sends: 'etag' },
  get: { op: 'get' },
  merge: { op: 'put', sends: 'context' },
  'delete-as-read': { op: 'delete', sends: 'context' },
  'set-if-present': { op: 'put', needs: 'present' },
  'delete-if-present': { op: 'delete', needs: 'present' },
  'set-at-w1': { op: 'put', w: 1 },
  'update-at-r1': { op: 'put', sends: 'etag', r: 1 },
  'keyed-set': { op: 'put', hasKey: true },
  'keyed-put-with-ttl': { op: 'put', hasKey: true, isHttp: true, ttlMs: 800 },
  'keyed-create': { op: 'put', needs: 'absent', hasKey: true, isHttp: true },
  'keyed-update': { op: 'put', sends: 'etag', hasKey: true, isHttp: true },
  'http-put': { op: 'put', isHttp: true },
  'http-update': { op: 'put', sends: 'etag', isHttp: true },
} as const satisfies Record<string, CallKind>

export type CallName = keyof typeof CALL_KINDS

export const CALL_NAMES = Object.keys(CALL_KINDS) as readonly CallName[]
/** One call for each mechanism. */
export const USUAL_CALLS: readonly CallName[] = CALL_NAMES.slice(0, 6)

/** `weak` is an acknowledgement whose receipt is not strict. */
export type CallOutcome = 'open' | 'strict' | 'weak' | 'unknown' | 'not-applied'

/** A write. Its times count the events of the history, and are infinite until the event has happened. */
export interface Call {
  readonly name: CallName
  readonly kind: CallKind
  /** The first call of a history is 1, and writes `v1`. */
  readonly number: number
  /** Null for a delete. */
  readonly value: string | null
  /** What the call's read has shown, if it has one. */
  readonly read: { readonly values: readonly string[]; readonly etag: string } | null
  readonly beganAt: number
  /** The same on the virtual clock. */
  readonly beganAtMs: number
  endedAt: number
  /** When a strict read has shown its value, or could have without a repair. */
  seenAt: number
  /** When no strict read showed its value any more. */
  goneAt: number
  attempts: number
  /** How many of its attempts a node has begun and not answered. */
  running: number
  /** How many have been neither refused nor strictly acknowledged within their time limit. */
  inDoubt: number
  outcome: CallOutcome
  /** Whether an attempt was sent without a context, because the replicas could not be read for `latest`. */
  isBlind: boolean
}

export function isConditional({ sends, needs }: CallKind): boolean {
  return sends === 'etag' || needs !== undefined
}
