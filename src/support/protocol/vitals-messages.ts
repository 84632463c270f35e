// The message with which a node collects the members' vital signs for `GET /v1/overview`. The field names of `Vitals`
// are sent as JSON unchanged, so they are public.

import type { Pace, Progress, RefusedCommand, Vitals } from '../schemas/status.ts'
import { AMOUNT, BOOLEAN, listOf, type Message, NAME, nullable, oneOf, optional, textOf, tupleFor } from './layout.ts'

/** Explanations are cut to this many UTF-16 code units, each of which takes at most three bytes. */
export const REASON_CHARS_MAX = 400
export const REASON = textOf(3 * REASON_CHARS_MAX)

const USAGE = tupleFor<Vitals['memory']>({ usedBytes: AMOUNT, bytesMax: AMOUNT })

export const PACE = optional(
  tupleFor<Pace>({ keysPerSecond: AMOUNT, bytesPerSecond: AMOUNT, secondsLeft: nullable(AMOUNT) }),
)

export const VITALS = {
  request: { withRefused: optional(BOOLEAN) },
  reply: {
    vitals: tupleFor<Vitals>({
      atMs: AMOUNT,
      notReady: nullable(REASON),
      full: nullable(REASON),
      keys: AMOUNT,
      memory: USAGE,
      evictableBytes: AMOUNT,
      disk: nullable(USAGE),
      unreachable: listOf(NAME),
      hints: listOf(tupleFor<Vitals['hints'][number]>({ node: NAME, hints: AMOUNT, bytes: AMOUNT, oldestMs: AMOUNT })),
      repair: tupleFor<Vitals['repair']>({
        running: BOOLEAN,
        keysRepaired: AMOUNT,
        readRepairs: AMOUNT,
        oldestSyncMs: nullable(AMOUNT),
        error: nullable(REASON),
      }),
      traffic: tupleFor<Vitals['traffic']>({
        reads: AMOUNT,
        writes: AMOUNT,
        batches: AMOUNT,
        redis: AMOUNT,
        failed: AMOUNT,
        shed: AMOUNT,
        latency: listOf(AMOUNT),
      }),
      notReadyCode: optional(oneOf(['starting', 'stopping', 'leaving', 'clock-off', 'other'])),
    }),
    progress: tupleFor<Progress>({
      open: AMOUNT,
      done: AMOUNT,
      keys: AMOUNT,
      bytes: AMOUNT,
      leaving: AMOUNT,
      pace: PACE,
    }),
    refused: optional(listOf(tupleFor<RefusedCommand>({ command: NAME, count: AMOUNT, reason: REASON }))),
  },
}
export type VitalsReply = Message<'vitals', typeof VITALS.reply>
