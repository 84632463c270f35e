// Carries out `--new-buckets`: decides what a write does to a bucket that is not configured. The node finds out whether
// the bucket has keys, and configures it (node/first-writes.ts).
//
// Invariant: a write that the new mode would refuse creates nothing, so the application can still choose another mode.

import type { Method } from '../../dynamo/coordinator/calls.ts'
import type { DeleteOptions, UpdateOptions } from '../../dynamo/coordinator/operations.ts'
import type { TransactOptions } from '../../extensions/atomic/model/operations.ts'
import { isReading } from '../../extensions/key-commands/model/steps.ts'
import type { NewBucketMode } from '../node/api.ts'
import type { NodeApi } from '../node/node.ts'
import { type Rejected, rejected } from './requests.ts'

export type NewBucketPolicy = 'siblings' | NewBucketMode | 'refuse'

type NewBucketsNode = Pick<NodeApi, 'getBucket' | 'generationOf' | 'prepareFirstWrite' | 'devLinks'>

type Write = Pick<DeleteOptions, 'bucket' | 'timeoutMs' | 'expectConflict' | 'precondition' | 'lease'> &
  Partial<Pick<TransactOptions, 'ops' | 'program'> & Pick<UpdateOptions, 'set'>>

/** A mirror keeps its cursor here, with a token that may not create buckets. */
export const MIRROR_BUCKET = 'quorate-mirror'
/** The console's playground, which only development mode has, demonstrates siblings here. */
const PLAYGROUND_BUCKET = 'playground'

const BOTH: readonly NewBucketMode[] = ['lww', 'atomic']
/** For each kind of write, the modes of a new bucket that would accept it. */
const MODES: Partial<Record<Method, readonly NewBucketMode[]>> = {
  put: BOTH,
  delete: BOTH,
  touch: BOTH,
  increment: ['atomic'],
  execute: ['atomic'],
  transact: ['atomic'],
  update: [],
}

export class NewBuckets {
  readonly #node: NewBucketsNode
  readonly #policy: Exclude<NewBucketPolicy, 'siblings'>

  constructor(node: NewBucketsNode, policy: Exclude<NewBucketPolicy, 'siblings'>) {
    this.#node = node
    this.#policy = policy
  }

  /** The policy that a write to this bucket would meet now. Null if the bucket's mode is decided. */
  policyFor(bucket: string): NewBucketPolicy | null {
    const { configured, reserved = false } = this.#node.getBucket(bucket)
    if (configured || reserved || bucket === MIRROR_BUCKET) return null
    return bucket === PLAYGROUND_BUCKET && this.#node.devLinks !== null ? null : this.#policy
  }

  /**
   * Applies the policy to an authorized operation on an unconfigured bucket. Returns null if the operation may start at
   * once, because it is a read or an empty `siblings` bucket refuses it anyway. Otherwise returns a promise, which
   * gives the operation's rejection, or null when the operation should pass admission control again.
   */
  prepare(method: Method, write: Write): Promise<Rejected | null> | null {
    const { bucket, expectConflict: expected } = write
    const policy = this.#policy
    const modes = MODES[method]
    if (modes === undefined || (write.program === undefined && write.ops?.every(isReading))) return null
    const suitable = modes[0] ?? (write.set === undefined ? 'set' : 'map')
    if (expected === 'siblings' || (policy === 'refuse' && expected === undefined))
      return this.#wait(write, null, suitable)
    if (policy === 'refuse' || !modes.includes(policy)) return null
    if (write.lease !== undefined || write.precondition?.type === 'match') return null
    // A write that expects a mode does not recreate a deleted bucket. Its client must learn of the deletion, because
    // the bucket may have had other settings, such as eviction.
    const isExpected = expected === undefined || (expected === policy && this.#node.generationOf(bucket) === 0)
    return isExpected ? this.#wait(write, policy, policy) : null
  }

  async #wait({ bucket, timeoutMs }: Write, mode: NewBucketMode | null, suitable: string): Promise<Rejected | null> {
    const outcome = await this.#node.prepareFirstWrite(bucket, mode, timeoutMs)
    if (outcome.type === 'ready') return null
    const policy = this.#policy
    const isOtherMode = outcome.type === 'no-such-bucket' && mode === null && policy !== 'refuse'
    const firstWrite = {
      bucket,
      suitable,
      outcome: isOtherMode ? ({ type: 'other-mode', mode: policy } as const) : outcome,
    }
    return { ...rejected('new-bucket', 'the bucket does not exist, so nothing was written'), firstWrite }
  }
}
