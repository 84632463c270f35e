// Sends a request the way the Redis front end sends a pipeline: in a bulk call first, and alone if that gives no outcome.
// A bulk call explains nothing, so the checkers then judge its outcome without the replicas' answers.

import type { Coordinator, GetOptions, GetOutcome, PutOptions, PutOutcome } from '../../coordinator/operations.ts'
import type { VirtualTime } from '../virtual-clock.ts'

export async function getPipelined(
  coordinator: Coordinator,
  options: GetOptions,
  time: VirtualTime,
): Promise<GetOutcome> {
  if (options.context) return coordinator.get(options)
  const startedAt = time.now
  const { outcomes } = await coordinator.getMany({ ...options, keys: ['never written', options.key] })
  const timeoutMs = Math.max(0, options.timeoutMs - (time.now - startedAt))
  return outcomes[1] ?? coordinator.get({ ...options, timeoutMs, times: 0 })
}

export async function putPipelined(
  coordinator: Coordinator,
  options: PutOptions,
  time: VirtualTime,
): Promise<PutOutcome> {
  const { context, precondition, idempotencyKey, lease, expiresAtMs, returnRepresentation } = options
  if (context ?? precondition ?? idempotencyKey ?? lease ?? expiresAtMs ?? returnRepresentation)
    return coordinator.put(options)
  const startedAt = time.now
  const { outcomes } = await coordinator.putMany({ ...options, entries: [options] })
  return (
    outcomes[0] ?? coordinator.put({ ...options, timeoutMs: Math.max(0, options.timeoutMs - (time.now - startedAt)) })
  )
}
