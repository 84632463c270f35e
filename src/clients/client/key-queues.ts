// Runs the calls for each key one after the other, in the order in which they were made. A retry then cannot overtake a
// later call, each call starts from the context that the previous one returned, and one client never conflicts with
// itself.
//
// A busy key would be limited to one call per round trip, so neighbours in its queue share a request where the result is
// the same: reads share one read, and of several replacing writes only the last is sent. The shared request starts after
// all of them were made and ends before any of them returns, so the history stays linearizable if it was. Writes in
// an atomic bucket do not share, because each has a revision of its own.

import type { Call } from './call.ts'

export interface Job<R> {
  readonly call: Call
  readonly isWrite: boolean
  /** Neighbours with the same non-null value may share the last one's request. It is asked when their turn comes. */
  readonly shares: (() => string | null) | null
  run(): Promise<R>
}

interface Waiting extends Job<unknown> {
  resolve(result: unknown): void
  reject(error: unknown): void
}

export class KeyQueues {
  /** A key has an entry while one of its jobs runs. */
  readonly #queues = new Map<string, Waiting[]>()
  /** The keys whose running job is waiting for the user's code. */
  readonly #inCallback = new Set<string>()

  async run<R>(id: string, job: Job<R>): Promise<R> {
    if (!job.isWrite && this.#inCallback.has(id)) return job.run()
    const queue = this.#queues.get(id)
    if (queue !== undefined) return new Promise((resolve, reject) => queue.push({ ...job, resolve, reject }))
    const waiting: Waiting[] = []
    this.#queues.set(id, waiting)
    try {
      return await job.run()
    } finally {
      if (waiting.length === 0) this.#queues.delete(id)
      else void this.#drain(id, waiting)
    }
  }

  /**
   * Runs the user's code within the key's current job. Reads of the key bypass the queue meanwhile, because the code may
   * wait for one. If the call stops, the queue moves on without the code's result.
   */
  async whileInCallback<T>(id: string, call: Call, callback: () => T | PromiseLike<T>): Promise<T> {
    call.throwIfStopped()
    this.#inCallback.add(id)
    try {
      return await new Promise<T>((resolve, reject) => {
        call.onStop = reject
        Promise.resolve(callback()).then(resolve, reject)
      })
    } finally {
      call.onStop = null
      this.#inCallback.delete(id)
    }
  }

  async #drain(id: string, queue: Waiting[]): Promise<void> {
    while (queue.length > 0) {
      const taken = queue.splice(0)
      for (let from = 0, to = 1; from < taken.length; from = to++) {
        const shares = taken[from]?.shares?.() ?? null
        while (shares !== null && taken[to]?.shares?.() === shares) to++
        await runShared(taken.slice(from, to))
      }
    }
    this.#queues.delete(id)
  }
}

/** Runs the last job for all. If it fails, the cause may be its own, so the one before it takes over. */
async function runShared(group: Waiting[]): Promise<void> {
  for (let last = group.pop(); last !== undefined; last = group.pop()) {
    try {
      last.call.throwIfStopped()
      const result = await last.run()
      for (const job of group) job.resolve(result)
      return last.resolve(result)
    } catch (error) {
      last.reject(error)
    }
  }
}
