// While a bucket is being settled nobody serves it, which is over after a few round trips: whoever asks meanwhile waits for that, within his
// time limit. Knows nothing of what is asked. Invariant: only what was certainly not carried out is asked anew.

import { type Clock, sleep } from '../ports/clock.ts'
import type { Failure, KeyOptions } from './operations.ts'

const PAUSE_MS = 10

export interface FinalizingDeps {
  readonly clock: Clock
  /** Nobody is settling the bucket, as far as this node knows. */
  readonly isFinalized: (bucket: string) => boolean
}

/**
 * Asks until an answer does not fail for that alone, each time with the time that is left. Where only others know that the bucket is being settled
 * it asks less and less often, since each write that is refused uses up a dot.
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
