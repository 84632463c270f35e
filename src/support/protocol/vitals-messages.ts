// The message with which a node collects the members' vital signs for `GET /v1/overview`. Feature level 1.
// The field names of `Vitals` are sent as JSON unchanged, so they are public.

import type { Pace, Progress, RefusedCommand, Vitals } from '../schemas/status.ts'
import { NAME_BYTES_MAX } from './fields.ts'
import { AMOUNT, BOOLEAN, type Field, type Layout, listOf, nullable, optional, textOf, tuple } from './layout.ts'

/** Explanations are cut to this many UTF-16 code units, each of which takes at most three bytes. */
export const REASON_CHARS_MAX = 400

export interface VitalsRequest {
  readonly type: 'vitals'
  readonly withRefused?: boolean | undefined
}

export interface VitalsReply {
  readonly type: 'vitals'
  readonly vitals: Vitals
  readonly progress: Progress
  readonly refused?: readonly RefusedCommand[]
}

const NAME = textOf(NAME_BYTES_MAX, 1)
const REASON = nullable(textOf(3 * REASON_CHARS_MAX))
const USAGE = tuple<Vitals['memory']>({ usedBytes: AMOUNT, bytesMax: AMOUNT })

export const PACE: Field<Pace | undefined> = optional(
  tuple<Pace>({ keysPerSecond: AMOUNT, bytesPerSecond: AMOUNT, secondsLeft: nullable(AMOUNT) }),
)

export const VITALS: { readonly request: Layout<VitalsRequest>; readonly reply: Layout<VitalsReply> } = {
  request: { withRefused: optional(BOOLEAN) },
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
      hints: listOf(tuple<Vitals['hints'][number]>({ node: NAME, hints: AMOUNT, bytes: AMOUNT, oldestMs: AMOUNT })),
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
    progress: tuple<Progress>({ open: AMOUNT, done: AMOUNT, keys: AMOUNT, bytes: AMOUNT, leaving: AMOUNT, pace: PACE }),
    refused: optional(
      listOf(tuple<RefusedCommand>({ command: NAME, count: AMOUNT, reason: textOf(3 * REASON_CHARS_MAX) })),
    ),
  },
}
