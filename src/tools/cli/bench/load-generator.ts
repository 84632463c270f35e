// Generates a closed-loop load of reads and writes for `quorate bench` and measures it at the client.
// Each worker owns its keys and overwrites them under their causal context, so the load creates no siblings.

import { setTimeout as delay } from 'node:timers/promises'
import { type Answer, expectSuccess } from '../../command/answers.ts'
import { CommandError } from '../../command/exit-status.ts'
import { deleteKeys, FAILURE_PAUSE_MS, type Key, keysOfWorkers, Load, type LoadShape, valueHeaders } from './load.ts'
import { FailureCounts, type OperationStats, Recorder } from './load-stats.ts'
import type { NodeClient } from '../connection/node-client.ts'

export interface LoadPlan extends LoadShape {
  /** 0 to 1. */
  readonly readFraction: number
  /** Sent with every read and write. */
  readonly headers: Readonly<Record<string, string | undefined>>
}

export interface LoadResult {
  readonly seconds: number
  readonly reads: OperationStats
  readonly writes: OperationStats
  /** The number of failures for each reason. */
  readonly failures: Readonly<Record<string, number>>
}

interface Worker {
  readonly node: NodeClient
  readonly keys: readonly Key[]
}

export class LoadGenerator extends Load<LoadResult, LoadPlan> {
  readonly #workers: readonly Worker[]
  readonly #writeHeaders: LoadPlan['headers']

  constructor(nodes: readonly NodeClient[], plan: LoadPlan) {
    super(plan)
    this.#writeHeaders = { ...plan.headers, ...valueHeaders(plan) }
    this.#workers = keysOfWorkers(this.keyPrefix, plan).map((keys, worker) => ({
      node: nodes[worker % nodes.length] as NodeClient,
      keys,
    }))
  }

  /** Writes every key once, unmeasured. Throws the first failure. */
  async prepare(): Promise<void> {
    const errors: unknown[] = []
    const work = async ({ node, keys }: Worker): Promise<void> => {
      for (const key of keys) if (!this.isStopped && errors.length === 0) await this.#write(node, key)
    }
    await Promise.all(this.#workers.map((worker) => work(worker).catch((error: unknown) => errors.push(error))))
    if (errors.length > 0) throw errors[0]
  }

  async measure(onProgress: (fraction: number) => void): Promise<LoadResult> {
    const { durationMs, readFraction } = this.shape
    const reads = new Recorder()
    const writes = new Recorder()
    const failures = new FailureCounts()
    const startedAt = performance.now()
    const work = async ({ node, keys }: Worker): Promise<void> => {
      for (let now = performance.now(); !this.isStopped && now - startedAt < durationMs; now = performance.now()) {
        const key = keys[Math.floor(Math.random() * keys.length)] as Key
        const recorder = Math.random() < readFraction ? reads : writes
        try {
          const answer = await (recorder === reads ? this.#read(node, key) : this.#write(node, key))
          recorder.recordSuccess(performance.now() - now, answer)
        } catch (error) {
          if (!(error instanceof CommandError)) throw error
          recorder.failed++
          failures.add(error)
          await delay(FAILURE_PAUSE_MS)
        }
        onProgress((now - startedAt) / durationMs)
      }
    }
    await Promise.all(this.#workers.map(work))
    const seconds = (performance.now() - startedAt) / 1000
    return {
      seconds,
      reads: reads.stats(seconds),
      writes: writes.stats(seconds),
      failures: failures.byReason(),
    }
  }

  async cleanUp(): Promise<boolean> {
    return (await Promise.all(this.#workers.map(({ node, keys }) => deleteKeys(node, keys)))).every(Boolean)
  }

  async #read(node: NodeClient, key: Key): Promise<Answer> {
    const answer = await node.ask('GET', key.path, { headers: this.shape.headers })
    // 300 lists siblings, which a write with an unknown outcome can leave.
    expectSuccess(answer, false)
    return answer
  }

  async #write(node: NodeClient, key: Key): Promise<Answer> {
    const headers = { ...this.#writeHeaders, 'quorate-context': key.context ?? undefined }
    // A failed write may still have been stored, so the next one must supersede whatever is there.
    key.context = 'latest'
    const answer = await node.ask('PUT', key.path, { headers, body: this.value })
    expectSuccess(answer, false)
    key.context = answer.headers.get('quorate-context') ?? key.context
    return answer
  }
}
