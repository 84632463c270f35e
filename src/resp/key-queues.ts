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
  /** By key alone: ordering equal keys of different databases too does no harm. */
  readonly #queues = new Map<string, Waiter[]>()

  constructor(service: KvService, databases: Databases) {
    this.#service = service
    this.#databases = databases
  }

  /** Resolves with one result for each step, or rejects with a `ReplyError`. */
  submit(target: Target, operation: KeyOperation): Promise<readonly Result[]> {
    return new Promise((resolve, reject) => {
      const { key, steps, atomicFeature } = operation
      const waiter = { key, steps, atomicFeature, target, isWrite: !steps.every(isRead), resolve, reject }
      const queue = this.#queues.get(key)
      if (queue === undefined) void this.#drain(waiter)
      else queue.push(waiter)
    })
  }

  async #drain(head: Waiter): Promise<void> {
    const queue: Waiter[] = []
    this.#queues.set(head.key, queue)
    for (let first: Waiter | undefined = head; first !== undefined; first = queue.shift()) {
      let run = [first]
      try {
        const { target, key, isWrite } = first
        if (target.caller.presence === 'gone') throw GONE
        const opened = this.#databases.open(target.bucket, target.principal, isWrite ? 'write' : 'read')
        const mode = typeof opened === 'string' ? opened : await opened
        if (mode === 'lww' && first.atomicFeature !== undefined) throw needsAtomic(first.atomicFeature, target.bucket)
        if (queue.length > 0) run = [first, ...queue.splice(0, countSharing(first, queue, mode))]
        const request = requestOf(target, key)
        if (isWrite) {
          const steps = run.length === 1 ? first.steps : run.flatMap((waiter) => waiter.steps)
          const results = await (mode === 'lww' ? runLww : runAtomic)(this.#service, request, steps)
          let at = 0
          for (const waiter of run) waiter.resolve(results.slice(at, (at += waiter.steps.length)))
        } else {
          const result = await read(this.#service, request)
          if (mode === 'absent' && result.existed && this.#databases.modeOf(target.bucket) === 'absent')
            throw unusable(target.bucket, 'siblings')
          for (const { steps, resolve } of run) resolve(steps.map(() => result))
        }
      } catch (error) {
        for (const { isWrite, reject } of run)
          reject(!isWrite && error instanceof UnknownOutcome ? tryAgain(error.why) : error)
      }
    }
    this.#queues.delete(head.key)
  }
}

/** How many operations at the head of the queue can run in one call with `first`. */
function countSharing(first: Waiter, queue: readonly Waiter[], mode: Mode): number {
  if (first.isWrite && mode !== 'atomic') return 0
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
