// Fuzzes one target in the threads of the worker pool. A thread publishes its current input in shared memory, so that
// one that hangs, crashes or runs out of memory is reported as a failure with that input.

import { WorkerPool } from '../support/worker-pool.ts'
import { corpusOf } from './corpus.ts'
import { emptyTally, type Failure, FIRST_SHARE, fuzz, type Limits, type Tally } from './engine.ts'
import { type TargetName, TARGETS } from './targets.ts'

/** A thread hangs if it starts no execution between two checks. */
const CHECK_MS = 30_000
const HEAD_BYTES = 12
const SHARED_BYTES = 1 << 22

export interface ThreadOptions extends Limits {
  readonly target: TargetName
  readonly seed: number
}

interface Task extends ThreadOptions {
  readonly shared: SharedArrayBuffer
}

/** `options.executions` are those of the target's first harness. The other harnesses add to this number. */
export async function fuzzInThreads(options: ThreadOptions, jobs: number): Promise<Tally> {
  await using pool = new WorkerPool(import.meta.url, fuzzInThread, { jobs, usesThreads: true })
  const executions = Math.ceil(options.executions / FIRST_SHARE / jobs)
  const runs = Array.from({ length: jobs }, (_, job) =>
    supervise(pool, { ...options, executions, seed: options.seed + job, shared: new SharedArrayBuffer(SHARED_BYTES) }),
  )
  return together(await Promise.all(runs))
}

export function fuzzInThread(task: Task): Promise<Tally> {
  const current = new CurrentInput(task.shared)
  return fuzz({
    ...task,
    harnesses: TARGETS[task.target],
    corpus: corpusOf(task.target),
    before: (harness, bytes) => current.publish(harness, bytes),
  })
}

async function supervise(pool: WorkerPool<Task, Tally>, task: Task): Promise<Tally> {
  const current = new CurrentInput(task.shared)
  const hang = new AbortController()
  let last = 0
  const watch = setInterval(() => {
    // A count of zero means that the thread is still loading.
    if (last > 0 && current.executions === last) hang.abort()
    last = current.executions
    console.log(`${task.target}, seed ${task.seed}: ${last} of ${task.executions}`)
  }, CHECK_MS)
  try {
    return await pool.run(task, hang.signal)
  } catch (error) {
    if (current.executions === 0) throw error
    const why = hang.signal.aborted ? `hangs: still running after ${CHECK_MS} ms` : String(error)
    return { ...emptyTally(), executions: current.executions, failures: [current.failure(why)] }
  } finally {
    clearInterval(watch)
  }
}

class CurrentInput {
  /** The executions started, the length of the harness name, and the length of the input. */
  readonly #head: Int32Array
  /** The harness name, followed by the input. */
  readonly #body: Buffer

  constructor(shared: SharedArrayBuffer) {
    this.#head = new Int32Array(shared, 0, HEAD_BYTES / 4)
    this.#body = Buffer.from(shared, HEAD_BYTES)
  }

  get executions(): number {
    return Atomics.load(this.#head, 0)
  }

  publish(harness: string, bytes: Buffer): void {
    this.#head[1] = this.#body.write(harness)
    this.#head[2] = bytes.copy(this.#body, this.#head[1])
    Atomics.add(this.#head, 0, 1)
  }

  failure(why: string): Failure {
    const [count = 0, nameBytes = 0, length = 0] = this.#head
    const harness = this.#body.toString('utf8', 0, nameBytes)
    const bytes = Buffer.from(this.#body.subarray(nameBytes, nameBytes + length))
    return { harness, bytes, signature: `${harness} ${why}`, detail: `${why}, in the thread's execution ${count}` }
  }
}

function together(tallies: readonly Tally[]): Tally {
  const all = emptyTally()
  for (const tally of tallies) {
    all.executions += tally.executions
    all.accepted += tally.accepted
    all.worstMs = Math.max(all.worstMs, tally.worstMs)
    all.worstRatio = Math.max(all.worstRatio, tally.worstRatio)
    for (const [kind, times] of tally.kinds) all.kinds.set(kind, (all.kinds.get(kind) ?? 0) + times)
    for (const failure of tally.failures) {
      if (all.failures.some(({ signature }) => signature === failure.signature)) continue
      // Buffers arrive from another thread as plain `Uint8Array`s.
      all.failures.push({ ...failure, bytes: Buffer.from(failure.bytes) })
    }
  }
  return all
}
