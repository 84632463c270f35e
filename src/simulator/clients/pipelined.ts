// Sends a plain request the way the Redis front end sends a pipeline: as an item of a call, which begins with an opening
// (`coordinator/opening.ts`). An opening explains nothing, so the checkers judge its outcome without the replicas' answers.

import type { Call, Coordinator, OutcomeOf } from '../../coordinator/calls.ts'
import type { Item } from '../../core/receiver.ts'
import type { GetOptions, GetOutcome, PutOptions, PutOutcome } from '../../coordinator/operations.ts'

/** These have other replicas than the key that is read, so the keys of one call meet different faults. */
const NEVER_WRITTEN: readonly Item[] = [{ key: 'never written' }, { key: 'nor this' }]

export function getPipelined(coordinator: Coordinator, options: GetOptions): Promise<GetOutcome> {
  if (options.context) return coordinator.get(options)
  return lastOf(coordinator, 'get', { ...options, explain: false }, [...NEVER_WRITTEN, options])
}

export function putPipelined(coordinator: Coordinator, options: PutOptions): Promise<PutOutcome> {
  const { context, precondition, idempotencyKey, lease, returnRepresentation } = options
  if (context === 'latest' || (precondition ?? idempotencyKey ?? lease ?? returnRepresentation))
    return coordinator.put(options)
  return lastOf(coordinator, 'put', { ...options, explain: false }, [options])
}

function lastOf<M extends 'get' | 'put'>(
  coordinator: Coordinator,
  method: M,
  options: Call<M>['options'],
  items: readonly Item[],
): Promise<OutcomeOf<M>> {
  return new Promise((resolveLast, reject) => {
    const resolve = (outcome: OutcomeOf<M>, at?: number): void => {
      if (at === items.length - 1) resolveLast(outcome)
    }
    coordinator.run([{ method, options, items, resolve, reject }])
  })
}
