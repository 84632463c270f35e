// Orders the key operations of one connection: those on one key run in the order of `submit`, and others concurrently.
// Operations that queue up behind one another share a read or, in an atomic bucket, a round. In an `lww` bucket, the
// plain reads and writes of different keys that arrive together go to the service in one call.
//
// Invariant: one call to the service at a time is in progress for a key.

import type { Step } from '../core/atomic/steps.ts'
import type { Content } from '../core/causality/version.ts'
import type { KvService } from '../service/kv-service.ts'
import { MANY_KEYS_MAX, SMALL_VALUE_BYTES } from '../service/limits.ts'
import { type Databases, holdsOtherKeys, type Mode, needsAtomic } from './databases.ts'
import { tryAgain, UnknownOutcome } from './failures.ts'
import {
  isRead,
  read,
  requestOf,
  type Result,
  resultOfPut,
  resultOfRead,
  runAtomic,
  runLww,
  type Target,
} from './key-operation.ts'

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
  /** Plain operations that are first in their queues, and start when the input at hand has been read. */
  #gathered: Waiter[] = []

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
      if (queue !== undefined) return void queue.push(waiter)
      this.#queues.set(key, [])
      if (!isPlain(waiter)) void this.#drain(waiter)
      else if (this.#gathered.push(waiter) === 1) queueMicrotask(() => this.#startGathered())
    })
  }

  #startGathered(): void {
    const gathered = this.#gathered
    this.#gathered = []
    while (gathered.length > 0) {
      const { target } = gathered[0] as Waiter
      const end = gathered.findIndex((waiter, at) => waiter.target !== target || at === MANY_KEYS_MAX)
      const group = gathered.splice(0, end < 0 ? gathered.length : end)
      if (
        group.length > 1 &&
        target.caller.presence !== 'gone' &&
        this.#databases.conflictOf(target.bucket) === 'lww'
      ) {
        this.#readAll(
          target,
          group.filter(({ isWrite }) => !isWrite),
        )
        this.#writeAll(
          target,
          group.filter(({ isWrite }) => isWrite),
        )
      } else for (const waiter of group) void this.#drain(waiter)
    }
  }

  #readAll(target: Target, group: readonly Waiter[]): void {
    if (group.length === 0) return
    const keys = group.map(({ key }) => key)
    void this.#answerAll(group, this.#service.getMany(requestOf(target), keys), resultOfRead)
  }

  #writeAll(target: Target, group: readonly Waiter[]): void {
    if (group.length === 0) return
    const entries = group.map(({ key, steps }) => {
      const { content, ttlMs } = steps[0] as Step
      return { key, content: content as Content, ttlMs }
    })
    const request = { ...requestOf(target), expectConflict: 'lww' } as const
    void this.#answerAll(group, this.#service.putMany(request, entries), resultOfPut)
  }

  async #answerAll<Outcome>(
    group: readonly Waiter[],
    call: Promise<readonly Outcome[]>,
    resultOf: (outcome: Outcome) => Result,
  ): Promise<void> {
    const outcomes = await call.catch((error: unknown) => {
      for (const { reject } of group) reject(error)
      return []
    })
    outcomes.forEach((outcome, at) => {
      const { resolve, reject } = group[at] as Waiter
      try {
        resolve([resultOf(outcome)])
      } catch (error) {
        reject(error)
      }
    })
    for (const { key } of group) {
      const next = this.#queues.get(key)?.shift()
      if (next === undefined) this.#queues.delete(key)
      else void this.#drain(next)
    }
  }

  /** Runs `head`, and then the operations that are queued behind it. */
  async #drain(head: Waiter): Promise<void> {
    const queue = this.#queues.get(head.key) as Waiter[]
    for (let first: Waiter | undefined = head; first !== undefined; first = queue.shift()) {
      let run = [first]
      try {
        const { target, key, isWrite } = first
        if (target.caller.presence === 'gone') throw GONE
        const opened = this.#databases.open(target.bucket, target.principal, isWrite ? 'write' : 'read')
        const mode = typeof opened === 'string' ? opened : await opened
        if (mode === 'lww' && first.atomicFeature !== undefined) throw needsAtomic(first.atomicFeature, target.bucket)
        if (queue.length > 0) run = [first, ...queue.splice(0, countSharing(first, queue, mode))]
        const request = { ...requestOf(target), key }
        if (isWrite) {
          const steps = run.length === 1 ? first.steps : run.flatMap((waiter) => waiter.steps)
          const results = await (mode === 'lww' ? runLww : runAtomic)(this.#service, request, steps)
          let at = 0
          for (const waiter of run) waiter.resolve(results.slice(at, (at += waiter.steps.length)))
        } else {
          const result = await read(this.#service, request)
          if (mode === 'absent' && result.existed && this.#databases.modeOf(target.bucket) === 'absent')
            throw holdsOtherKeys(target.bucket)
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

function isPlain({ steps, isWrite, atomicFeature }: Waiter): boolean {
  const step = steps[0]
  if (step === undefined || steps.length > 1 || atomicFeature !== undefined) return false
  if (!isWrite) return true
  const isSmall = step.content !== null && step.content.bytes.length <= SMALL_VALUE_BYTES
  return isSmall && step.op === 'put' && step.condition === 'always' && step.expiresAtMs === null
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
