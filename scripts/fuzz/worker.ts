// A worker thread that fuzzes one target. It publishes the current input in shared memory, so that the parent can
// report an input that hangs or kills the thread.

import { Session } from 'node:inspector/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { corpusOf } from './corpus.ts'
import type { Target } from './harness.ts'
import { emptyTally, fuzz, judge, type Tally } from './engine.ts'
import { TARGETS } from './targets.ts'

export interface Work {
  readonly target: Target['name']
  readonly seed: number
  readonly executions: number
  readonly seconds: number
  readonly coverage: boolean
  /** If set, run only this input, once. */
  readonly again: { readonly harness: string; readonly bytes: Uint8Array } | null
  /**
   * Three 32-bit integers (executions started, length of the harness name, length of the input), then the name and the
   * input.
   */
  readonly shared: SharedArrayBuffer
}

export const SHARED_HEAD_BYTES = 12
export const SHARED_BYTES: number = 1 << 22

export interface WorkDone {
  readonly tally: Tally
  /** Covered and coverable lines per file. */
  readonly coverage: readonly { readonly file: string; readonly reached: number; readonly lines: number }[]
}

if (parentPort !== null) parentPort.postMessage(await work(workerData as Work))

async function work({ target: name, seed, executions, seconds, coverage, again, shared }: Work): Promise<WorkDone> {
  const head = new Int32Array(shared, 0, SHARED_HEAD_BYTES / 4)
  const place = Buffer.from(shared, SHARED_HEAD_BYTES)
  const target = TARGETS[name]
  if (again !== null) {
    const harness = target.harnesses.find((one) => one.name === again.harness)
    Atomics.add(head, 0, 1)
    if (harness) await judge(harness, Buffer.from(again.bytes))
    return { tally: emptyTally(), coverage: [] }
  }
  const session = coverage ? await startCoverage() : null
  const tally = await fuzz({
    target,
    seed,
    executions,
    seconds,
    corpus: corpusOf(name),
    before: (harness, bytes) => {
      const length = place.write(harness, 0, 'latin1')
      head[1] = length
      head[2] = Math.min(bytes.length, place.length - length)
      bytes.copy(place, length)
      Atomics.add(head, 0, 1)
    },
  })
  return { tally, coverage: session === null ? [] : await coverageOf(session, target.sources) }
}

async function startCoverage(): Promise<Session> {
  const session = new Session()
  session.connect()
  await session.post('Profiler.enable')
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  return session
}

/** Node replaces type annotations with blanks, so coverage offsets match the source. */
async function coverageOf(session: Session, sources: readonly string[]): Promise<WorkDone['coverage']> {
  const { readFileSync } = await import('node:fs')
  const { fileURLToPath } = await import('node:url')
  const { result } = await session.post('Profiler.takePreciseCoverage')
  return sources.flatMap((file) => {
    const script = result.find(({ url }) => url.endsWith(file))
    if (script === undefined) return [{ file, reached: 0, lines: 0 }]
    const text = readFileSync(fileURLToPath(script.url), 'utf8')
    const counts = new Int32Array(text.length).fill(-1)
    // Apply outer ranges first, so that inner ranges override them.
    const ranges = script.functions.flatMap((one) => one.ranges)
    for (const { startOffset, endOffset, count } of ranges.sort(
      (a, b) => a.startOffset - b.startOffset || b.endOffset - a.endOffset,
    ))
      counts.fill(count, startOffset, endOffset)
    let reached = 0
    let lines = 0
    let at = 0
    for (const line of text.split('\n')) {
      const code = line.trim()
      const isCode =
        /[;(){}=]|return|throw/.test(code) && !/^(?:\/\/|\*|\/\*|import|export (?:interface|type)|\})/.test(code)
      if (isCode) {
        lines++
        if (counts.subarray(at, at + line.length).some((count, i) => count > 0 && (line[i] ?? ' ') !== ' ')) reached++
      }
      at += line.length + 1
    }
    return [{ file, reached, lines }]
  })
}
