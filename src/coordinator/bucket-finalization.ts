// The entry to the coordinator. It binds a request to a generation of its bucket (core/bucket-generation.ts): everything
// behind this file sees the stored name, and only contexts of that generation.
//
// No node serves a bucket while its settings are being finalized. That takes a few round trips, so a request waits for
// it, within its timeout, instead of failing.
//
// Invariants: a request is retried only if it was certainly not applied, and a write stays in the generation in which it
// arrived.

import { storedNameOf } from '../core/bucket-generation.ts'
import { type CausalContext, EMPTY_CONTEXT } from '../core/causality/context-token.ts'
import { type Clock, sleep } from '../ports/clock.ts'
import type { Failure, KeyOptions, RetryOptions } from './operations.ts'

const PAUSE_MS = 10

export interface FinalizingDeps {
  readonly clock: Clock
  /** Whether the bucket's settings are final, as far as this node knows. */
  readonly isFinalized: (bucket: string) => boolean
  readonly generationOf: (bucket: string) => number
}

interface BucketOptions extends Pick<KeyOptions, 'bucket' | 'timeoutMs'>, RetryOptions {
  readonly context?: CausalContext | 'latest'
}

interface AnyOutcome {
  readonly type: string
  readonly context?: CausalContext | null
  readonly outcomes?: readonly (AnyOutcome | null)[]
}

/**
 * Calls `ask`, and retries with the remaining time while it fails because the bucket is not finalized. If only other
 * nodes know about the finalization, the retries back off exponentially, because each refused write abandons a dot. A
 * read that fails because the bucket was deleted meanwhile is repeated in the next generation.
 */
export async function onceFinalized<Options extends BucketOptions, Outcome extends AnyOutcome>(
  { clock, isFinalized, generationOf }: FinalizingDeps,
  given: Options,
  ask: (options: Options) => Promise<Outcome>,
  access: 'read' | 'write' = 'write',
): Promise<Outcome> {
  const arrivedAt = clock.monotonic()
  const options = given.idempotencyKey === undefined ? given : { arrivedAt, ...given }
  const deadlineAt = arrivedAt + options.timeoutMs
  let asked = options
  let generation = generationOf(options.bucket)
  for (let pauseMs = PAUSE_MS; ; pauseMs *= 2) {
    while (!isFinalized(options.bucket) && clock.monotonic() + PAUSE_MS < deadlineAt) {
      await sleep(clock, PAUSE_MS)
      asked = { ...options, timeoutMs: deadlineAt - clock.monotonic() }
    }
    if (access === 'read') generation = generationOf(options.bucket)
    const outcome = await ask(inGeneration(asked, generation))
    const isSameGeneration = generationOf(options.bucket) === generation
    if (isSameGeneration && outcome.outcomes?.some((one) => one && isNotFinalized(one))) {
      // The caller retries these alone.
      const outcomes = outcome.outcomes.map((one) => (one && isNotFinalized(one) ? null : one))
      return fromGeneration({ ...outcome, outcomes }, generation)
    }
    const isRepeated = isSameGeneration ? isNotFinalized(outcome) : access === 'read' && isUnanswered(outcome)
    if (!isRepeated || clock.monotonic() + pauseMs >= deadlineAt) return fromGeneration(outcome, generation)
    await sleep(clock, pauseMs)
    asked = { ...options, timeoutMs: deadlineAt - clock.monotonic() }
  }
}

/**
 * A context of another generation counts as empty. It must not be used: it may claim the dots of retired actors, and
 * dots and timestamps that no replica of this generation will ever see.
 */
function inGeneration<Options extends BucketOptions>(options: Options, generation: number): Options {
  const { bucket, context } = options
  const isForeign = typeof context === 'object' && (context.generation ?? 0) !== generation
  if (generation === 0 && !isForeign) return options
  return { ...options, bucket: storedNameOf(bucket, generation), ...(isForeign && { context: EMPTY_CONTEXT }) }
}

function fromGeneration<Outcome extends AnyOutcome>(outcome: Outcome, generation: number): Outcome {
  const { context, outcomes } = outcome
  if (generation > 0 && outcomes)
    return { ...outcome, outcomes: outcomes.map((one) => one && fromGeneration(one, generation)) }
  return generation > 0 && context ? { ...outcome, context: { ...context, generation } } : outcome
}

function isUnanswered({ type }: AnyOutcome): boolean {
  return type === 'quorum-not-met' || type === 'context-not-reached'
}

function isNotFinalized(outcome: unknown): boolean {
  const failure = outcome as Partial<Extract<Failure, { readonly type: 'quorum-not-met' }>>
  if (failure.type !== 'quorum-not-met' || failure.outcome !== 'not-applied') return false
  return failure.replicas?.some(({ answer }) => answer === 'refused:stale-settings') === true
}
