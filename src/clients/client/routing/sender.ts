// Collects the operations for each node during one turn of the event loop, and sends them as one batch, or as a single
// request if there is only one.
//
// What is in flight to a node is bounded. Operations beyond that wait here, where they join the next batch, and where
// they can still go to another node if this one fails. A request costs a node as much as several operations, so under load
// they also wait briefly for one of the batches in flight to return, as in Nagle's algorithm.
//
// No batch has two operations on one key: see `session/key-queues.ts`.

import { type Alone, sendBatch } from '../requests/batch-request.ts'
import { Backlog } from './backlog.ts'
import type { Call } from './call.ts'
import type { Endpoint } from './endpoint.ts'
import { type FencedWrite, fenceText } from './fences.ts'
import { NO_META, type Operation, type Result } from '../operations.ts'
import { NOT_SENT } from './next-step.ts'
import { sendSingle } from '../requests/single-request.ts'
import { clearTimeout, clock, setImmediate, setTimeout } from '../time.ts'
import type { Topology } from './topology.ts'

const BATCH_OPERATIONS_MAX = 1000
const NODE_BATCH_BYTES_MAX = 8 << 20
/** The size limit of a batch. It is half of a node's limit, because sizes are estimated. */
export const BATCH_BYTES_MAX: number = NODE_BATCH_BYTES_MAX / 2
/** The largest operation that joins a batch. A larger one gains nothing, and would delay the others in the batch. */
const BATCHED_BYTES_MAX = 256 << 10
/**
 * While a batch of at least `BUSY_BATCH` operations is in flight, new operations are held for one round trip, at most
 * `HOLD_MS_MAX`, or until `FULL_BATCH` of them are waiting.
 */
const BUSY_BATCH = 8
const FULL_BATCH = 128
const HOLD_MS_MAX = 20
const IN_FLIGHT_REQUESTS_MAX = 128
const IN_FLIGHT_OPERATIONS_MAX = 2000
const IN_FLIGHT_BYTES_MAX = 64 << 20
/** How long a node is not offered a feature that it lacks. It may be upgraded meanwhile. */
const UNSUPPORTED_MS = 60_000

interface Pending {
  readonly call: Call
  readonly operation: Operation
  readonly timeoutMs: number
  readonly bytes: number
  /** Set for an attempt that gets its fence when it leaves the queue. */
  readonly fenced: FencedWrite | null
  readonly resolve: (result: Result) => void
  /** Whether the operation shares no request with other operations. */
  isAlone: boolean
  /** Whether the operation must use the batch format even if it is sent alone. */
  needsBatch: boolean
}

export class Sender {
  readonly #batches: boolean
  readonly #topology: Topology
  readonly #backlog: Backlog
  readonly #queues = new WeakMap<Endpoint, NodeQueue>()

  constructor(batches: boolean, topology: Topology) {
    this.#batches = batches
    this.#topology = topology
    this.#backlog = new Backlog(topology)
  }

  send(
    endpoint: Endpoint,
    call: Call,
    operation: Operation,
    timeoutMs: number,
    fenced: FencedWrite | null,
  ): Promise<Result> {
    const queue = this.#queues.get(endpoint) ?? new NodeQueue(endpoint, this.#topology, this.#backlog)
    this.#queues.set(endpoint, queue)
    const bytes = estimatedBytes(operation)
    const hasNoBatchForm = operation.op === 'renew' || operation.op === 'release' || operation.waits === true
    const isAlone = !this.#batches || hasNoBatchForm || bytes > BATCHED_BYTES_MAX
    // Only a batch can carry an exact expiry, a combined write, or a lease read that does not wait.
    const needsBatch = isAlone
      ? (operation.isExpiryKept === true || operation.combines !== undefined) && bytes <= NODE_BATCH_BYTES_MAX
      : (operation.expiresAtMs ?? operation.leaseMs ?? operation.combines) !== undefined
    return new Promise((resolve) => {
      // A read ends as soon as its call stops. A write blocks its key's queue until the node has answered.
      if (operation.op === 'get') call.onStop = () => resolve(NOT_SENT)
      queue.add({ call, operation, timeoutMs, bytes, fenced, resolve, isAlone, needsBatch })
    })
  }
}

class NodeQueue {
  readonly #endpoint: Endpoint
  readonly #topology: Topology
  readonly #backlog: Backlog
  #waiting: Pending[] = []
  #isScheduled = false
  #requests = 0
  #operations = 0
  #bytes = 0
  #busyBatches = 0
  #roundTripMs = 0
  #hold: NodeJS.Timeout | undefined

  constructor(endpoint: Endpoint, topology: Topology, backlog: Backlog) {
    this.#endpoint = endpoint
    this.#topology = topology
    this.#backlog = backlog
    endpoint.silence.listeners.add(() => {
      for (const pending of this.#waiting.splice(0)) this.#answer(pending, NOT_SENT)
    })
  }

  add(pending: Pending): void {
    this.#endpoint.unanswered++
    this.#backlog.valueBytes += valueBytesOf(pending)
    this.#waiting.push(pending)
    this.#schedule()
  }

  #answer(pending: Pending, result: Result): void {
    this.#endpoint.unanswered--
    this.#backlog.valueBytes -= valueBytesOf(pending)
    pending.resolve(result)
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.length === 0) return
    if (this.#busyBatches > 0 && this.#waiting.length < FULL_BATCH) {
      this.#hold ??= setTimeout(this.#flush, Math.min(HOLD_MS_MAX, this.#roundTripMs))
      return
    }
    this.#isScheduled = true
    setImmediate(this.#flush)
  }

  readonly #flush = (): void => {
    this.#isScheduled = false
    clearTimeout(this.#hold)
    this.#hold = undefined
    const now = clock.now()
    const endpoint = this.#endpoint
    const isUsable = endpoint.isUsable(now)
    const canBatch = endpoint.hasBatches && now >= endpoint.unbatchedUntil
    // A batch answers when its slowest operation does, so only operations with similar timeouts share one.
    const open = new Map<number, { readonly members: Pending[]; bytes: number }>()
    const requests: Pending[][] = []
    let taken = 0
    for (const pending of this.#waiting) {
      if (!isUsable || pending.call.stopped !== null) this.#answer(pending, NOT_SENT)
      else {
        const timeoutClass = pending.isAlone || !canBatch ? null : Math.clz32(pending.timeoutMs)
        let batch = timeoutClass === null ? undefined : open.get(timeoutClass)
        if (
          batch === undefined ||
          batch.members.length === BATCH_OPERATIONS_MAX ||
          batch.bytes + pending.bytes > BATCH_BYTES_MAX
        ) {
          if (this.#isFull()) break
          batch = { members: [], bytes: 0 }
          if (timeoutClass !== null) open.set(timeoutClass, batch)
          requests.push(batch.members)
          this.#requests++
        }
        batch.members.push(pending)
        batch.bytes += pending.bytes
        this.#operations++
        this.#bytes += pending.bytes
      }
      taken++
    }
    this.#waiting = this.#waiting.slice(taken)
    for (const members of requests) void members[0]?.call.asCaller(() => this.#send(members, canBatch))
  }

  #isFull(): boolean {
    return (
      this.#requests >= IN_FLIGHT_REQUESTS_MAX ||
      this.#operations >= IN_FLIGHT_OPERATIONS_MAX ||
      this.#bytes >= IN_FLIGHT_BYTES_MAX
    )
  }

  async #send(members: readonly Pending[], canBatch: boolean): Promise<void> {
    const sentAt = clock.now()
    const uploadMs = this.#backlog.uploadMs(this.#endpoint)
    for (const { call, operation } of members) {
      // A read leaves its call alone, because the call of a hedged read may already be sending its write.
      if (operation.op === 'get') continue
      call.isWriting = true
      call.uploadedAt = sentAt + uploadMs
    }
    const timeoutMs = timeoutMsOf(members, uploadMs, sentAt)
    const sendsModes = sentAt >= this.#endpoint.omitsModeUntil
    const isFenced = this.#placeFence(members, timeoutMs, sentAt)
    const isBusy = members.length >= BUSY_BATCH
    if (isBusy) this.#busyBatches++
    const results = await this.#resultsOf(members, timeoutMs, canBatch, sendsModes)
    const now = clock.now()
    if (members[0]?.operation.waits !== true && this.#endpoint.latency.note(sentAt, now))
      this.#topology.suspect(this.#endpoint)
    if (results !== 'unsupported') this.#noteUpload(members, results[0], now - sentAt)
    // A node that was frozen says nothing about how long queues are.
    if (isFenced && this.#endpoint.silence.beganAt < sentAt) this.#topology.fences.noteRoundTrip(sentAt, now)
    if (isBusy) {
      this.#busyBatches--
      this.#roundTripMs = now - sentAt
    }
    if (results === 'unsupported') this.#endpoint.unbatchedUntil = clock.now() + UNSUPPORTED_MS
    this.#requests--
    this.#operations -= members.length
    members.forEach((pending, index) => {
      this.#bytes -= pending.bytes
      const result = results === 'unsupported' ? 'alone' : (results[index] ?? 'alone')
      if (result === 'alone') {
        pending.isAlone = true
        // A batch of several may have been refused for its size.
        const { isExpiryKept, combines } = pending.operation
        pending.needsBatch = members.length > 1 && (isExpiryKept === true || combines !== undefined)
      } else if (sendsModes && isModeUnknown(result)) this.#endpoint.omitsModeUntil = clock.now() + UNSUPPORTED_MS
      else return this.#answer(pending, result)
      if (pending.operation.op !== 'get') {
        // The write may have been hedged, and its first attempt must not get a new deadline.
        if (this.#endpoint.silence.beganAt >= sentAt) return this.#answer(pending, NOT_SENT)
        pending.call.isWriting = false
      }
      this.#waiting.push(pending)
    })
    this.#schedule()
  }

  #noteUpload(members: readonly Pending[], first: Result | Alone | undefined, ms: number): void {
    if (first === undefined || first === 'alone') return
    const bytes = members.reduce((sum, pending) => sum + valueBytesOf(pending), 0)
    if (first.ok) this.#backlog.noteUpload(this.#endpoint, bytes, ms)
    else if (first.code === 'outside-fence' || first.code === 'timeout')
      this.#backlog.noteLate(this.#endpoint, bytes, ms)
  }

  /** Places the fences of a request, and returns whether it has any. First attempts share one, so they run together. */
  #placeFence(members: readonly Pending[], timeoutMs: number, now: number): boolean {
    const first = members.find(({ fenced }) => fenced !== null)
    if (first === undefined) return false
    const delayMs = this.#backlog.delayMs(this.#endpoint, this.#operations)
    // A retry waits for the end of the fence, and must still have time then.
    const placed = this.#topology.fences.place(now, { timeoutMs, waitMsMax: first.call.timeoutMs / 2, delayMs })
    const text = fenceText(placed)
    for (const { operation, fenced } of members) {
      if (fenced === null) continue
      const fence = fenced.begin(placed)
      operation.fence = fence === placed ? text : fenceText(fence)
    }
    return true
  }

  async #resultsOf(
    members: readonly Pending[],
    timeoutMs: number,
    canBatch: boolean,
    sendsModes: boolean,
  ): ReturnType<typeof sendBatch> {
    const sent = ({ operation }: Pending): Operation =>
      sendsModes ? operation : { ...operation, expectConflict: undefined }
    const [first] = members
    if (first !== undefined && members.length === 1 && !(first.needsBatch && canBatch))
      return [await sendSingle(this.#endpoint, sent(first), timeoutMs)]
    const shortestMs = Math.min(...members.map((pending) => pending.timeoutMs))
    return sendBatch(this.#endpoint, members.map(sent), shortestMs, timeoutMs)
  }
}

/**
 * The time limit of a request: the longest of its operations. An upload that may need more gets more, because cutting
 * it off would only start it again. That leaves each call time for another attempt.
 */
function timeoutMsOf(members: readonly Pending[], uploadMs: number, now: number): number {
  let longestMs = 0
  let allowedMs = uploadMs
  for (const { call, operation, timeoutMs } of members) {
    longestMs = Math.max(longestMs, timeoutMs)
    allowedMs = Math.min(allowedMs, (call.deadline - now) / 2)
    // The age that the attempt claims must reach beyond its deadline (`hedged-writes.ts`).
    if (operation.retryAgeMs !== undefined) allowedMs = Math.min(allowedMs, 2 * timeoutMs)
  }
  return Math.max(longestMs, Math.floor(allowedMs))
}

function valueBytesOf({ operation }: Pending): number {
  return operation.content?.bytes.length ?? 0
}

/** Whether the node refused the header or the batch field that names the expected mode. */
function isModeUnknown(result: Result): boolean {
  if (result.ok) return false
  const { code, problem = {} } = result
  if (code === 'unknown-property') return String(problem['properties']) === 'expectConflict'
  return code === 'bad-header' && problem['header'] === 'quorate-expect-conflict' && 'nearest' in problem
}

export function estimatedBytes({ bucket, key, context, content }: Operation): number {
  let bytes = 200 + 3 * (bucket.length + key.length) + (context?.length ?? 0)
  if (content === undefined) return bytes
  for (const [name, value] of Object.entries(content.meta ?? NO_META)) bytes += name.length + 3 * value.length
  return bytes + content.bytes.length + content.contentType.length
}
