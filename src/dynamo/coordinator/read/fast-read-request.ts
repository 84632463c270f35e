// The request of a fast read (`fast-read.ts`), in the form that `replicas/replicas.ts` sends. One request serves all
// primaries.
//
// A round makes an object each for the queue entry, the payload and the expectation. Here one object is all three, and
// the fast read extends it, because each further object that awaits a reply costs a cache miss.

import type { KeyState } from '../../../core/causality/key-state.ts'
import type { KeyName } from '../../../core/ring/partition.ts'
import { AdoptableRequests } from './adoptable-requests.ts'
import type { KeyPlan } from '../plan.ts'
import type { Expectation, ReadAnswer, ReplicaRead } from '../replicas/replica-answers.ts'

export abstract class FastReadRequest extends AdoptableRequests<ReadAnswer> {
  // The subclass holds the fields, because one more constructor in the chain would slow down every read.
  abstract readonly name: KeyName
  abstract keyState: KeyState | null
  abstract digest: string | null
  abstract expect: Expectation | null
  protected abstract get plan(): KeyPlan

  /**
   * Sets the expected state: a peer that holds it too answers `same`, without a value. Call before any peer is asked.
   */
  protected expectState(keyState: KeyState | null): void {
    this.keyState = keyState
    this.expect = this
  }

  get payload(): ReplicaRead {
    return this
  }

  get deadlineAt(): number {
    return this.plan.deadlineAt
  }

  get trace(): string | null {
    return this.plan.options.trace ?? null
  }
}
