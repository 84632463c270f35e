// The worker pool of seeds, crash points, mutants and fuzzing. Its workers call one exported function of a module.
// Arguments and results are structured clones.

import { flushCompileCache } from 'node:module'
import { Tinypool } from 'tinypool'
import { useCompileCache } from '../../src/tools/cli/startup/runtime.ts'

/**
 * A simulation allocates much and keeps little, so a large young generation saves collections. Every core has a worker,
 * so helper threads only add overhead, as does optimizing the many functions that are merely warm.
 */
const PROCESS_FLAGS = ['--min-semi-space-size=64', '--single-threaded-gc', '--invocation-count-for-turbofan=30000']
const THREAD_HEAP_MIB_MAX = 1024
const IDLE_MS_MAX = 600_000
const EXIT_MS_MAX = 60_000

export interface PoolOptions {
  /** The maximum number of workers. They start on demand. */
  readonly jobs: number
  /** Uses threads, which can share memory with the caller, instead of processes, which can have their own V8 flags. */
  readonly usesThreads?: boolean
  /** Added to the workers' environment. */
  readonly env?: Readonly<Record<string, string>>
}

interface Call {
  readonly url: string
  readonly name: string
  readonly task: unknown
}

export class WorkerPool<Task, Result> {
  readonly #pool: Tinypool
  readonly #callee: Omit<Call, 'task'>

  /** The module at `url` must export `work` under the function's own name. */
  constructor(url: string, work: (task: Task) => Promise<Result>, { jobs, usesThreads, env }: PoolOptions) {
    this.#callee = { url, name: work.name }
    this.#pool = new Tinypool({
      filename: import.meta.url,
      name: callInWorker.name,
      minThreads: 0,
      maxThreads: jobs,
      idleTimeout: IDLE_MS_MAX,
      env: { ...(process.env as Record<string, string>), ...env },
      ...(usesThreads
        ? { resourceLimits: { maxOldGenerationSizeMb: THREAD_HEAP_MIB_MAX } }
        : { runtime: 'child_process', serialization: 'advanced', execArgv: PROCESS_FLAGS }),
    })
  }

  /** Rejects if the function throws or its worker dies. An abort ends the worker. */
  run(task: Task, signal?: AbortSignal): Promise<Result> {
    return this.#pool.run({ ...this.#callee, task } satisfies Call, { signal: signal ?? null }) as Promise<Result>
  }

  /** Ends all workers. Unfinished tasks are rejected. */
  async [Symbol.asyncDispose](): Promise<void> {
    // Idle workers do not keep this process alive, so it would exit with 13 while it awaits one that is slow to end.
    const keepAlive = setTimeout(() => {}, EXIT_MS_MAX)
    await this.#pool.destroy().finally(() => clearTimeout(keepAlive))
  }
}

export async function callInWorker({ url, name, task }: Call): Promise<unknown> {
  useCompileCache()
  const module = (await import(url)) as Readonly<Record<string, (task: unknown) => Promise<unknown>>>
  // Node writes the cache at a normal exit, which a worker never reaches.
  flushCompileCache()
  const work = module[name]
  if (work === undefined) throw new Error(`${url} does not export ${name}`)
  return work(task)
}

/** Handles `jobs` items at a time. It draws an item only when a job is free, so a generator sees the results so far. */
export async function inParallel<T>(
  jobs: number,
  items: IteratorObject<T>,
  handle: (item: T) => Promise<void>,
): Promise<void> {
  const job = async (): Promise<void> => {
    for (const item of items) await handle(item)
  }
  await Promise.all(Array.from({ length: jobs }, job))
}
