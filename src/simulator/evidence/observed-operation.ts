// The input of the checkers: one operation as its client saw it, with a copy of the key's state at its start.

import type { DotSet } from '../../core/causality/dot-set.ts'
import type {
  Deleted,
  DeleteOptions,
  Failure,
  Found,
  GetOptions,
  NotFound,
  PutOptions,
  Stored,
} from '../../dynamo/coordinator/operations.ts'
import type { Ring } from '../../core/ring/ring.ts'
import type { KeyHistory, WriteRecord } from './history.ts'

/** The settings that decide whether a coordinator admits a write, as it had them when an operation began. */
export interface WriteAdmission {
  readonly isStandby: boolean
  readonly standbyEpoch: number
  /** Whether the coordinator had another epoch when the operation ended. */
  readonly hasStandbyChanged: boolean
  /** False if the coordinator knew of no quota that a run can reach at any time during the operation. */
  readonly mayBeFull: boolean
  /** Whether the coordinator found the bucket full for some call during the operation. */
  readonly wasFoundFull: boolean
}

export interface Observed {
  readonly key: KeyHistory
  /** The coordinator. */
  readonly host: string
  readonly startedAt: number
  readonly endedAt: number
  /** The primaries that were bootstrapping when the operation began. */
  readonly bootstrappingAtStart: ReadonlySet<string>
  readonly ringsAtStart?: readonly Ring[]
  /** The join of the strict operations that had ended when this one began. */
  readonly strictAtStart: DotSet
  readonly reportedAtStart: DotSet
  /** The coordinator's ring, if it was the same from the start to the end. */
  readonly ring?: Ring | undefined
  readonly admission?: WriteAdmission | undefined
}

export interface ObservedRead extends Observed {
  readonly options: GetOptions
  readonly outcome: Found | NotFound
}

export interface ObservedWrite extends Observed {
  /** Null for a DELETE that found nothing to delete. */
  readonly write: WriteRecord | null
  readonly options: PutOptions | DeleteOptions
  readonly outcome: Stored | Deleted
}

export interface ObservedFailure extends Observed {
  readonly kind: 'get' | 'put' | 'delete' | 'touch'
  readonly write: WriteRecord | null
  readonly options: GetOptions | PutOptions | DeleteOptions
  readonly outcome: Failure
}
