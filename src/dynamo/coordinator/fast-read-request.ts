// The request of a fast read (`fast-read.ts`), in the form that `replicas.ts` sends. One request serves all primaries.
//
// A round makes an object each for the place in the queue, the question and the expectation. Here one object is all
// three, and the fast read extends it, because each further object that awaits a reply costs a cache miss.

import type { KeyState } from '../../core/causality/key-state.ts'
import type { KeyName } from '../../core/ring/partition.ts'
import { AdoptableRequests } from './adoptable-requests.ts'
import type { KeyPlan } from './plan.ts'
import type { Expectation, ReadAnswer, ReplicaRead } from './replica-answers.ts'

export abstract class FastReadRequest extends AdoptableRequests<ReadAnswer> {
  readonly name: KeyName
  /** What the replicas that have answered hold. */
  keyState: KeyState | null = null
  /** See `Expectation`. */
  digest: string | null = null
  expect: Expectation | null = null
  readonly #plan: KeyPlan

  constructor(plan: KeyPlan, name: KeyName, primaries: readonly string[]) {
    super(primaries)
    this.name = name
    this.#plan = plan
  }

  /** A peer that holds `keyState` too will answer `same`, and send no value. Call it before any peer is asked. */
  protected expectState(keyState: KeyState | null): void {
    this.keyState = keyState
    this.expect = this
  }

  get question(): ReplicaRead {
    return this
  }

  get deadlineAt(): number {
    return this.#plan.deadlineAt
  }

  get trace(): string | null {
    return this.#plan.options.trace ?? null
  }
}
