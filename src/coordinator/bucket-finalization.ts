// No node serves a bucket while its settings are being finalized. That takes a few round trips, so a request waits for
// it, within its timeout, instead of failing.
//
// Invariant: a request is retried only if it was certainly not applied.

import { type Clock, sleep } from '../ports/clock.ts'
import type { Failure, KeyOptions } from './operations.ts'

const PAUSE_MS = 10

export interface FinalizingDeps {
  readonly clock: Clock
  /** Whether the bucket's settings are final, as far as this node knows. */
  readonly isFinalized: (bucket: string) => boolean
}

/**
 * Calls `ask`, and retries with the remaining time while it fails because the bucket is not finalized. If only other
 * nodes know about the finalization, the retries back off exponentially, because each refused write abandons a dot.
 */
export async function onceFinalized<Options extends Pick<KeyOptions, 'bucket' | 'timeoutMs'>, Outcome>(
  { clock, isFinalized }: FinalizingDeps,
  options: Options,
  ask: (options: Options) => Promise<Outcome | Failure>,
): Promise<Outcome | Failure> {
  const deadlineAt = clock.monotonic() + options.timeoutMs
  let asked = options
  for (let pauseMs = PAUSE_MS; ; pauseMs *= 2) {
    while (!isFinalized(options.bucket) && clock.monotonic() + PAUSE_MS < deadlineAt) {
      await sleep(clock, PAUSE_MS)
      asked = { ...options, timeoutMs: deadlineAt - clock.monotonic() }
    }
    const outcome = await ask(asked)
    if (!isNotFinalized(outcome) || clock.monotonic() + pauseMs >= deadlineAt) return outcome
    await sleep(clock, pauseMs)
    asked = { ...options, timeoutMs: deadlineAt - clock.monotonic() }
  }
}

function isNotFinalized(outcome: unknown): boolean {
  const failure = outcome as Partial<Extract<Failure, { readonly type: 'quorum-not-met' }>>
  if (failure.type !== 'quorum-not-met' || failure.outcome !== 'not-applied') return false
  return failure.replicas?.some(({ answer }) => answer === 'refused:stale-settings') === true
}
