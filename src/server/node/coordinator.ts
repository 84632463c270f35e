// Gives a function that starts calls the form of an object with one method for each operation.

import type { Call, Method, OptionsOf, OutcomeOf, Run } from '../../dynamo/coordinator/calls.ts'
import type { Operations } from '../../dynamo/coordinator/operations.ts'

/** Each method of `Operations` calls `run` with a batch of one call. */
export interface Coordinator extends Operations {
  readonly run: Run
}

export function coordinatorOf(run: Run): Coordinator {
  const alone =
    <M extends Method>(method: M) =>
    (options: OptionsOf<M>): Promise<OutcomeOf<M>> =>
      new Promise((resolve, reject) => run([{ method, options, resolve, reject } as Call]))
  return {
    run,
    get: alone('get'),
    put: alone('put'),
    delete: alone('delete'),
    touch: alone('touch'),
    increment: alone('increment'),
    execute: alone('execute'),
    transact: alone('transact'),
    leaseRead: alone('leaseRead'),
    renewLease: alone('renewLease'),
    update: alone('update'),
    list: alone('list'),
  }
}
