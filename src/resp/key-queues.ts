// Orders the key operations of one connection: those on one key run in the order of `submit`, and others concurrently.
// Operations that queue up behind one another share a read or, in an atomic bucket, a round.
//
// Invariant: one call to the service at a time is in progress for a key.

import type { Step } from '../core/atomic/steps.ts'
import type { KvService } from '../service/kv-service.ts'
import { type Databases, type Mode, needsAtomic, unusable } from './databases.ts'
import { tryAgain, UnknownOutcome } from './failures.ts'
import { isRead, read, requestOf, type Result, runAtomic, runLww, type Target } from './key-operation.ts'

export interface KeyOperation {
  readonly key: string
  readonly steps: readonly Step[]
  /** The command or option that an `lww` bucket cannot run, if there is one. */
  readonly atomicFeature?: string | undefined
}

interface Waiter extends KeyOperation {
  readonly target: Target
  readonly isWrite: boolean
  readonly resolve: (results: readonly Result[]) => void
  readonly reject: (error: unknown) => void
}

/** Well within the service's limits on one atomic command, whatever the largest value is. */
const SHARED_STEPS_MAX = 256
const SHARED_BYTES_MAX = 256 * 1024
const SHARED_GETS_MAX = 1

const GONE = tryAgain('the connection is closed')

export class KeyQueues {
  readonly #service: KvService
  readonly #databases: Databases
  readonly #queues = new Map<string, Waiter[]>()

  constructor(service: KvService, databases: Databases) {
    this.#service = service
    this.#databases = databases
  }

  /** Resolves with one result for each step, or rejects with a `ReplyError`. */
  submit(target: Target, operation: KeyOperation): Promise<readonly Result[]> {
    return new Promise((resolve, reject) => {
      const waiter = { ...operation, target, isWrite: !operation.steps.every(isRead), resolve, reject }
      const id = `${target.bucket.length} ${target.bucket}${operation.key}`
      const queue = this.#queues.get(id)
      if (queue === undefined) void this.#drain(id, [waiter])
      else queue.push(waiter)
    })
  }

  async #drain(id: string, queue: Waiter[]): Promise<void> {
    this.#queues.set(id, queue)
    for (let first = queue.shift(); first !== undefined; first = queue.shift()) {
      const run = [first]
      try {
        const { bucket, principal, caller } = first.target
        if (caller.presence === 'gone') throw GONE
        const mode = await this.#databases.open(bucket, principal, first.isWrite ? 'write' : 'read')
        if (mode === 'lww' && first.atomicFeature !== undefined) throw needsAtomic(first.atomicFeature, bucket)
        run.push(...queue.splice(0, countSharing(first, queue, mode)))
        const results = await this.#run(
          first,
          run.flatMap(({ steps }) => steps),
          mode,
        )
        let at = 0
        for (const { steps, resolve } of run) resolve(results.slice(at, (at += steps.length)))
      } catch (error) {
        for (const { isWrite, reject } of run)
          reject(!isWrite && error instanceof UnknownOutcome ? tryAgain(error.why) : error)
      }
    }
    this.#queues.delete(id)
  }

  async #run({ target, key, isWrite }: Waiter, steps: readonly Step[], mode: Mode): Promise<readonly Result[]> {
    const request = requestOf(target, key)
    if (isWrite) return (mode === 'lww' ? runLww : runAtomic)(this.#service, request, steps)
    const result = await read(this.#service, request)
    if (mode === 'absent' && result.existed && this.#databases.modeOf(target.bucket) === 'absent')
      throw unusable(target.bucket, 'siblings')
    return steps.map(() => result)
  }
}

/** How many operations at the head of the queue can run in one call with `first`. */
function countSharing(first: Waiter, queue: readonly Waiter[], mode: Mode): number {
  if (queue.length === 0 || (first.isWrite && mode !== 'atomic')) return 0
  let [steps, bytes, gets] = [0, 0, 0]
  const end = [first, ...queue].findIndex((waiter) => {
    if (waiter.target !== first.target) return true
    if (!first.isWrite) return waiter.isWrite
    for (const { op, content } of waiter.steps) {
      steps++
      bytes += content?.bytes.length ?? 0
      if (op === 'get') gets++
    }
    return steps > SHARED_STEPS_MAX || bytes > SHARED_BYTES_MAX || gets > SHARED_GETS_MAX
  })
  return end < 0 ? queue.length : Math.max(0, end - 1)
}
