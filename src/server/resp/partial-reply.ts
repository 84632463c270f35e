// Holds the parts of a reply that grows over many iterations of the event loop, as those to EXEC and KEYS do.
//
// As values, the parts take up to twenty times their encoded size, all of it in the heap, and V8 ends the process when
// the heap is full. So the parts of a large reply are encoded at once, and count towards the connection's memory.

import type { JobEnv } from './commands/command.ts'
import { REPLY_TOO_LARGE } from './failures.ts'
import { COSTLY_ELEMENTS_MIN, REPLY_BYTES_MAX, UNFINISHED_BYTES_MAX } from './limits.ts'
import { attempt, encodeReply, type Reply, ReplyError, weightOf } from './reply.ts'
import { slices } from './time-slices.ts'

/** Up to this weight (`weightOf`), a reply keeps its parts as JavaScript values and does not encode them. */
const SMALL_BYTES_MAX = 16 * 1024
/** Up to this weight, a reply may grow even if all unfinished replies together exceed `UNFINISHED_BYTES_MAX`. */
const MODEST_BYTES_MAX = 1024 * 1024
/** An error of up to this length is not encoded, so that it is still counted as a failure or a refusal. */
const ERROR_CHARS_MAX = 512

export const TOO_MANY_REPLIES: string = `the large replies in progress on this node have reached ${UNFINISHED_BYTES_MAX} bytes; ask for less, or retry later`
const NO_ROOM = new ReplyError(`ERR ${TOO_MANY_REPLIES}`)

/** The reply to one command of a transaction, before it is built. */
export interface PendingReply {
  readonly isCostly: boolean
  /** Whether the command has changed nothing, so that an error may take the place of its reply. */
  readonly isRead: boolean
  build(): Reply
}

/** The memory that the unfinished replies of all connections hold. */
let unfinishedBytes = 0

export class PartialReply {
  readonly #env: JobEnv
  /** Whether the reply counts towards `unfinishedBytes`. */
  readonly #isInTotal: boolean
  #weight = 0
  /** Other memory that the command holds until it ends. */
  #otherBytes = 0
  #isStopped = false

  /**
   * With `mayScan`, the command may wait for its token's rate. Its reply then counts only towards its connection's memory,
   * because it would keep other tokens' replies from growing for all that time.
   */
  constructor(env: JobEnv, mayScan = false) {
    this.#env = env
    this.#isInTotal = !mayScan || env.shared.service.access.rateOf(env.target.principal) === undefined
  }

  /**
   * Whether the reply must not grow, because all unfinished replies together are too large or the connection is closed.
   * Once true, it stays true.
   */
  get isStopped(): boolean {
    const isCrowded = this.#weight + this.#otherBytes > MODEST_BYTES_MAX && unfinishedBytes > UNFINISHED_BYTES_MAX
    return (this.#isStopped ||= isCrowded || this.#env.target.caller.presence === 'gone')
  }

  /** The error that takes the place of any further read, or null. */
  get refusal(): ReplyError | null {
    if (this.#weight > REPLY_BYTES_MAX) return REPLY_TOO_LARGE
    return this.isStopped ? NO_ROOM : null
  }

  /** Counts a part, and returns it in the form in which to keep it. */
  keep(part: Reply): Reply {
    this.#count(this.#weight + weightOf(part), this.#otherBytes)
    if (this.#weight <= SMALL_BYTES_MAX || isCompact(part)) return part
    return { encoded: [encodeReply(part, this.#env.protocol)] }
  }

  /** Sets how much memory the command holds besides the parts of its reply. */
  holdOther(bytes: number): void {
    this.#count(this.#weight, bytes)
  }

  /** Builds and keeps the replies in order, in time slices if they are costly. */
  async buildAll(pending: readonly PendingReply[]): Promise<Reply[]> {
    if (pending.length <= COSTLY_ELEMENTS_MIN && !pending.some(({ isCostly }) => isCostly))
      return pending.map((one) => this.#build(one))
    const replies: Reply[] = []
    const buildSome = (): void => {
      do replies.push(this.#build(pending[replies.length] as PendingReply))
      while (replies.length < pending.length && slices.hasTime())
    }
    while (replies.length < pending.length) await inSlice(this.#env, buildSome)
    return replies
  }

  [Symbol.dispose](): void {
    this.#count(0, 0)
  }

  #build(pending: PendingReply): Reply {
    return (pending.isRead && this.refusal) || this.keep(attempt(() => pending.build()))
  }

  #count(weight: number, otherBytes: number): void {
    if (this.#isInTotal) unfinishedBytes += weight + otherBytes - this.#weight - this.#otherBytes
    this.#weight = weight
    this.#otherBytes = otherBytes
    if (weight + otherBytes > SMALL_BYTES_MAX) this.#env.holdAtLeast(weight + otherBytes)
  }
}

/** Resolves with what `work` returns, once it has run in the queue of the connection's costly work. */
export function inSlice<Outcome>(env: JobEnv, work: () => Outcome): Promise<Outcome> {
  return new Promise((resolve) => env.runCostly(() => resolve(Promise.try(work))))
}

/** Whether encoding would save no space in the heap. */
function isCompact(reply: Reply): boolean {
  if (reply instanceof ReplyError) return reply.message.length <= ERROR_CHARS_MAX
  if (typeof reply !== 'object' || reply === null) return typeof reply !== 'string'
  return reply instanceof Uint8Array || 'encoded' in reply
}
