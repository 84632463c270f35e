// The message with which a node collects the members' vital signs for `GET /v1/overview`. Feature level 1.
// The field names of `Vitals` are sent as JSON unchanged, so they are public.

import { NAME_BYTES_MAX } from './fields.ts'
import { AMOUNT, BOOLEAN, type Layout, listOf, nullable, textOf, tuple } from './layout.ts'

/** Explanations are cut to this many UTF-16 code units, each of which takes at most three bytes. */
export const REASON_CHARS_MAX = 400

export interface Vitals {
  /** The member's monotonic clock. Only the difference between two readings of one process has a meaning. */
  readonly atMs: number
  /** Why the member does not serve clients; null if it does. */
  readonly notReady: string | null
  /** The limits that make it refuse writes, separated by commas; null if there are none. */
  readonly full: string | null
  readonly keys: number
  readonly memory: Usage
  /** The part of the used memory that buckets with eviction give up when it is needed. */
  readonly evictableBytes: number
  /** Null if it keeps nothing on disk. */
  readonly disk: Usage | null
  /** The members to which it has no working link. */
  readonly unreachable: readonly string[]
  readonly hints: readonly HintsFor[]
  readonly repair: {
    readonly running: boolean
    readonly keysRepaired: number
    readonly readRepairs: number
    readonly oldestSyncMs: number | null
    /** Why the last round with a reachable member failed; null if none did. */
    readonly error: string | null
  }
  readonly traffic: {
    readonly reads: number
    readonly writes: number
    readonly batches: number
    readonly redis: number
    readonly failed: number
    readonly shed: number
    readonly latency: readonly number[]
  }
}

interface Usage {
  readonly usedBytes: number
  /** 0 if it is not known. */
  readonly bytesMax: number
}

interface HintsFor {
  readonly node: string
  readonly hints: number
  readonly bytes: number
  readonly oldestMs: number
}

export interface VitalsRequest {
  readonly type: 'vitals'
}

export interface VitalsReply {
  readonly type: 'vitals'
  readonly vitals: Vitals
  readonly progress: Readonly<Record<'open' | 'done' | 'keys' | 'bytes' | 'leaving', number>>
}

const NAME = textOf(NAME_BYTES_MAX, 1)
const REASON = nullable(textOf(3 * REASON_CHARS_MAX))
const USAGE = tuple<Usage>({ usedBytes: AMOUNT, bytesMax: AMOUNT })

export const VITALS: { readonly request: Layout<VitalsRequest>; readonly reply: Layout<VitalsReply> } = {
  request: {},
  reply: {
    vitals: tuple<Vitals>({
      atMs: AMOUNT,
      notReady: REASON,
      full: REASON,
      keys: AMOUNT,
      memory: USAGE,
      evictableBytes: AMOUNT,
      disk: nullable(USAGE),
      unreachable: listOf(NAME),
      hints: listOf(tuple<HintsFor>({ node: NAME, hints: AMOUNT, bytes: AMOUNT, oldestMs: AMOUNT })),
      repair: tuple<Vitals['repair']>({
        running: BOOLEAN,
        keysRepaired: AMOUNT,
        readRepairs: AMOUNT,
        oldestSyncMs: nullable(AMOUNT),
        error: REASON,
      }),
      traffic: tuple<Vitals['traffic']>({
        reads: AMOUNT,
        writes: AMOUNT,
        batches: AMOUNT,
        redis: AMOUNT,
        failed: AMOUNT,
        shed: AMOUNT,
        latency: listOf(AMOUNT),
      }),
    }),
    progress: tuple<VitalsReply['progress']>({
      open: AMOUNT,
      done: AMOUNT,
      keys: AMOUNT,
      bytes: AMOUNT,
      leaving: AMOUNT,
    }),
  },
}
