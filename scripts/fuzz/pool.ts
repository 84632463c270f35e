// Fuzzes one target in worker threads and combines their results. A thread that hangs, crashes or runs out of memory is
// reported as a failure with the input that it was running.

import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import type { Target } from './harness.ts'
import { emptyTally, FIRST_SHARE, type Tally } from './engine.ts'
import { SHARED_BYTES, SHARED_HEAD_BYTES, type Work, type WorkDone } from './worker.ts'

/** Far longer than one execution may take, even a slow one that is being minimized. */
const HANG_MS = 20_000
const CHECK_MS = 1000
const HANGS = 'hangs'

export interface PoolOptions {
  readonly target: Target['name']
  /** Executions of the target's first harness. The other harnesses add to this number. */
  readonly executions: number
  readonly seconds: number
  readonly seed: number
  readonly jobs: number
  readonly coverage: boolean
  readonly onProgress: (executions: number) => void
}

export async function fuzzInThreads(options: PoolOptions): Promise<WorkDone> {
  const { jobs, executions, seed, target, seconds, coverage } = options
  const begun: number[] = []
  const progress = (job: number, count: number): void => {
    begun[job] = count
    options.onProgress(begun.reduce((sum, one) => sum + one, 0))
  }
  const done = await Promise.all(
    Array.from({ length: jobs }, (_, job) => {
      const work: Task = {
        ...{ target, seconds, coverage, again: null },
        seed: seed + job,
        executions: Math.ceil(executions / FIRST_SHARE / jobs),
      }
      return runConfirmingHangs(work, (count) => progress(job, count))
    }),
  )
  return { tally: together(done.map(({ tally }) => tally)), coverage: done.flatMap((one) => one.coverage) }
}

type Task = Omit<Work, 'shared'>

const TRIES_MAX = 3

/**
 * Runs the work in a thread and confirms an apparent hang by running that input alone, because a busy machine can
 * starve a thread. If the hang does not repeat, the work starts over, since the first thread's results are lost.
 */
async function runConfirmingHangs(work: Task, progress: (executions: number) => void): Promise<WorkDone> {
  for (let tries = 1; ; tries++) {
    const done = await inThread(work, progress)
    const [failure] = done.tally.failures
    if (!failure?.signature.includes(HANGS) || tries === TRIES_MAX || (await hangs(work, failure))) return done
  }
}

async function hangs(work: Task, { harness, bytes }: Tally['failures'][number]): Promise<boolean> {
  const { tally } = await inThread({ ...work, again: { harness, bytes } }, () => {})
  return tally.failures.length > 0
}

function inThread(work: Task, progress: (executions: number) => void): Promise<WorkDone> {
  const shared = new SharedArrayBuffer(SHARED_HEAD_BYTES + SHARED_BYTES)
  const head = new Int32Array(shared, 0, SHARED_HEAD_BYTES / 4)
  const began = performance.now()
  return new Promise((resolve) => {
    const worker = new Worker(fileURLToPath(new URL('worker.ts', import.meta.url)), {
      workerData: { ...work, shared } satisfies Work,
      resourceLimits: { maxOldGenerationSizeMb: 1024 },
    })
    let last = -1
    let at = performance.now()
    const watch = setInterval(() => {
      const count = Atomics.load(head, 0)
      progress(count)
      // A count of zero means that the worker is still loading, which can take long on a busy machine.
      if (count !== last || count === 0) at = performance.now()
      else if (performance.now() - at > HANG_MS) end(lost(shared, `${HANGS}: still running after ${HANG_MS} ms`))
      last = count
    }, CHECK_MS)
    const end = (result: WorkDone): void => {
      clearInterval(watch)
      result.tally.seconds = (performance.now() - began) / 1000
      void worker.terminate()
      resolve(result)
    }
    worker.once('message', (result: WorkDone) =>
      end({ ...result, tally: { ...result.tally, failures: result.tally.failures.map(asBuffers) } }),
    )
    worker.once('error', (error) => end(lost(shared, String(error))))
  })
}

/** Buffers arrive from another thread as plain `Uint8Array`s. */
function asBuffers(failure: Tally['failures'][number]): Tally['failures'][number] {
  return { ...failure, bytes: Buffer.from(failure.bytes) }
}

function lost(shared: SharedArrayBuffer, why: string): WorkDone {
  const head = new Int32Array(shared, 0, SHARED_HEAD_BYTES / 4)
  const [count = 0, harnessBytes = 0, length = 0] = head
  const place = Buffer.from(shared, SHARED_HEAD_BYTES)
  const harness = place.toString('latin1', 0, harnessBytes)
  const bytes = Buffer.from(place.subarray(harnessBytes, harnessBytes + length))
  const tally = emptyTally()
  tally.executions = count
  tally.failures.push({
    harness,
    bytes,
    signature: `${harness} ${why}`,
    detail: `${why}, in the thread's execution ${count}`,
  })
  return { tally, coverage: [] }
}

function together(tallies: readonly Tally[]): Tally {
  const all = emptyTally()
  const known = new Set<string>()
  for (const tally of tallies) {
    all.executions += tally.executions
    all.accepted += tally.accepted
    all.bytesFed += tally.bytesFed
    all.seconds = Math.max(all.seconds, tally.seconds)
    all.worstRatio = Math.max(all.worstRatio, tally.worstRatio)
    if (tally.worstMs > all.worstMs) {
      all.worstMs = tally.worstMs
      all.worstBytes = tally.worstBytes
    }
    for (const [kind, times] of tally.kinds) all.kinds.set(kind, (all.kinds.get(kind) ?? 0) + times)
    for (const failure of tally.failures) {
      if (known.has(failure.signature)) continue
      known.add(failure.signature)
      all.failures.push(failure)
    }
  }
  return all
}
