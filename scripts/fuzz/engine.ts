// The fuzzing loop. It feeds inputs to the harnesses of one target and checks each execution for unexpected exceptions,
// CPU time, allocation and violated properties.
//
// The same seed and number of executions produce the same inputs. An execution that is slow or allocates too much is
// repeated and its best result counts, so garbage collection and other load on the machine do not cause failures.

import { getHeapStatistics } from 'node:v8'
import * as fc from 'fast-check'
import { onBug } from '../../src/errors.ts'
import { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'
import { type Harness, PropertyViolation } from './harness.ts'
import { InputBuilder } from './input-builder.ts'
import { minimised } from './minimise.ts'
import { MutationPool } from './mutate.ts'

/**
 * An execution may allocate this many bytes per input byte, on top of `BYTES_FREE`. The factor is large because an
 * empty MessagePack array takes one input byte, and an eight-byte actor becomes a string and an entry in three lists.
 */
const BYTES_PER_BYTE_MAX = 512
const BYTES_FREE: number = 160 << 10

export interface Sample {
  readonly harness: string
  readonly bytes: Buffer
}

export interface Failure extends Sample {
  /** Failures with the same signature are reported once. */
  readonly signature: string
  readonly detail: string
}

export interface Tally {
  executions: number
  accepted: number
  /** Execution counts by harness and kind of outcome. */
  readonly kinds: Map<string, number>
  readonly failures: Failure[]
  /** The CPU time of the slowest execution, after repeats. */
  worstMs: number
  /** The most bytes allocated per input byte, beyond the fixed allowance. */
  worstRatio: number
}

export interface Limits {
  readonly executions: number
  readonly seconds: number
  /** The CPU time that one execution may take. */
  readonly cpuMsMax: number
}

export interface EngineOptions extends Limits {
  readonly harnesses: readonly Harness[]
  readonly seed: number
  readonly corpus: readonly Sample[]
  /** Called before each execution, so that a supervisor can identify the input that hangs. */
  readonly before?: (harness: string, bytes: Buffer) => void
}

interface Outcome {
  readonly kind: string
  readonly accepted: boolean
  readonly failure: { readonly signature: string; readonly detail: string } | null
  readonly ms: number
  readonly allocated: number
}

/** The share of executions that goes to the target's first harness, its main decoder. */
export const FIRST_SHARE: number = 2 / 3
const DRAFTS = 8
const MALFORMATIONS_PER_DRAFT = 12
const MUTATIONS_PER_DRAFT = 30
const ROUND = DRAFTS * (1 + MALFORMATIONS_PER_DRAFT + MUTATIONS_PER_DRAFT)
/** Larger inputs rarely enter the mutation pool, because each costs as much as hundreds of small ones. */
const POOLED_BYTES_MAX = 8192
const DISTINCT_FAILURES_MAX = 40
const AGAIN_MAX = 12

export function emptyTally(): Tally {
  return { executions: 0, accepted: 0, kinds: new Map(), failures: [], worstMs: 0, worstRatio: 0 }
}

/** Runs one input and checks the result and the resource limits. */
export async function judge(harness: Harness, bytes: Buffer, cpuMsMax: number): Promise<Outcome> {
  const first = await measured(harness, bytes)
  let { ms, allocated } = first
  const allowed = BYTES_FREE + (harness.reservedBytes ?? 0) + BYTES_PER_BYTE_MAX * bytes.length
  const isSuspect = (): boolean => ms > cpuMsMax / 2 || allocated > allowed
  // Heap statistics move in whole pages and a busy machine inflates timings, so take the minimum of several runs.
  for (let again = 0; again < AGAIN_MAX && isSuspect(); again++) {
    const next = await measured(harness, bytes)
    ms = Math.min(ms, next.ms)
    allocated = Math.min(allocated, next.allocated)
  }
  const spent =
    ms > cpuMsMax
      ? { signature: 'slow', detail: `${ms.toFixed(1)} ms of CPU time for ${bytes.length} bytes` }
      : allocated > allowed
        ? { signature: 'memory', detail: `${allocated} bytes allocated for ${bytes.length} bytes` }
        : null
  return { ...first, ms, allocated, failure: first.failure ?? spent }
}

async function measured(harness: Harness, bytes: Buffer): Promise<Outcome> {
  // Copy the input: decoded values may share its memory, and a decoder that writes to it would corrupt the pool.
  const input = Buffer.from(bytes)
  let value: unknown
  let error: unknown = null
  let threw = false
  // The code under test may catch a bug, or wrap it in an error that the harness declares.
  const bugs: unknown[] = []
  using _listening = onBug((bug) => bugs.push(bug))
  const held = heldBytes()
  const spent = process.threadCpuUsage()
  try {
    value = harness.read(input)
    if (value instanceof Promise) value = await value
  } catch (thrown) {
    error = thrown
    threw = true
  }
  const { user, system } = process.threadCpuUsage(spent)
  const ms = (user + system) / 1000
  // Negative if a garbage collection ran.
  const allocated = heldBytes() - held
  const done = { ms, allocated, accepted: !threw }
  if (bugs.length > 0) return { ...done, kind: 'undeclared', failure: failureOf(bugs[0]) }
  if (threw) {
    if (!harness.isDeclared(error)) return { ...done, kind: 'undeclared', failure: failureOf(error) }
    return { ...done, kind: `refused: ${shapeOf(error)}`, failure: null }
  }
  try {
    harness.check?.(value, input)
  } catch (thrown) {
    return { ...done, kind: 'violation', failure: failureOf(thrown) }
  }
  return { ...done, kind: harness.kindOf(value), failure: null }
}

function heldBytes(): number {
  const { used_heap_size: heap, external_memory: external } = getHeapStatistics()
  return heap + external
}

function shapeOf(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error)
  return text.replace(/\d+/g, '#').slice(0, 90)
}

function failureOf(error: unknown): { signature: string; detail: string } {
  if (error instanceof PropertyViolation) return { signature: `property: ${shapeOf(error)}`, detail: error.message }
  if (!(error instanceof Error)) return { signature: 'threw a non-Error value', detail: String(error) }
  const place = /\/(src\/[^:]+:\d+)/.exec(error.stack ?? '')?.[1] ?? ''
  return { signature: `${error.name}: ${shapeOf(error)} ${place}`, detail: error.stack ?? error.message }
}

export async function fuzz(options: EngineOptions): Promise<Tally> {
  const { harnesses, seed, executions, seconds, cpuMsMax, before } = options
  const tally = emptyTally()
  const rng = new SeededRandom(seed)
  const began = performance.now()
  const pools = new Map<Harness, MutationPool>()
  for (const harness of harnesses) {
    const given = options.corpus.filter((sample) => sample.harness === harness.name).map(({ bytes }) => bytes)
    pools.set(harness, new MutationPool([...(await harness.samples()), ...given], rng))
  }
  const [first] = harnesses
  let atFirst = 0
  const isOver = (): boolean => tally.executions >= executions || performance.now() - began > seconds * 1000

  const execute = async (harness: Harness, bytes: Buffer): Promise<void> => {
    before?.(harness.name, bytes)
    const outcome = await judge(harness, bytes, cpuMsMax)
    tally.executions++
    if (harness === first) atFirst++
    if (outcome.accepted) tally.accepted++
    tally.worstMs = Math.max(tally.worstMs, outcome.ms)
    const beyond = outcome.allocated - BYTES_FREE - (harness.reservedBytes ?? 0)
    tally.worstRatio = Math.max(tally.worstRatio, beyond / Math.max(1, bytes.length))
    const kind = `${harness.name} | ${outcome.kind}`
    const times = tally.kinds.get(kind) ?? 0
    tally.kinds.set(kind, times + 1)
    const pool = pools.get(harness) as MutationPool
    // Pool the first few inputs of each kind of outcome.
    if (times < 8 && (bytes.length <= POOLED_BYTES_MAX || rng.chance(0.05))) pool.add(bytes)
    const { failure } = outcome
    if (failure === null || tally.failures.length >= DISTINCT_FAILURES_MAX) return
    const signature = `${harness.name} ${failure.signature}`
    if (tally.failures.some((known) => known.signature === signature)) return
    const fails = async (smaller: Buffer): Promise<boolean> => {
      before?.(harness.name, smaller)
      return (await judge(harness, smaller, cpuMsMax)).failure?.signature === failure.signature
    }
    const smallest = await minimised(bytes, fails)
    const { detail } = (await judge(harness, smallest, cpuMsMax)).failure ?? failure
    tally.failures.push({ harness: harness.name, bytes: smallest, signature, detail })
  }

  for (const harness of harnesses)
    for (const bytes of pools.get(harness)?.inputs.slice() ?? []) await execute(harness, bytes)
  const weights = harnesses.flatMap((harness) => Array.from({ length: Math.round(harness.weight * 4) }, () => harness))
  while (!isOver()) {
    // The first harness always gets its share, so a total number of executions guarantees a minimum for it.
    const isBehind = atFirst < (tally.executions + ROUND) * FIRST_SHARE
    const drawn = rng.pick(weights)
    const harness = isBehind ? (first ?? drawn) : drawn
    const pool = pools.get(harness) as MutationPool
    const drafts = await fc.sample(harness.grammar, { numRuns: DRAFTS, seed: rng.uint32() | 0 })
    for (const draft of drafts) {
      if (isOver()) break
      const { bytes: honest, fields } = InputBuilder.render(draft, [])
      await execute(harness, honest)
      for (let left = MALFORMATIONS_PER_DRAFT; left > 0; left--) {
        const malformations = Array.from({ length: 1 + (rng.chance(0.3) ? rng.integer(0, 3) : 0) }, () => ({
          at: rng.integer(0, fields),
          form: rng.uint32(),
        }))
        await execute(harness, InputBuilder.render(draft, malformations).bytes)
      }
      for (let left = MUTATIONS_PER_DRAFT; left > 0; left--) {
        const changed = pool.mutate(honest)
        await execute(harness, harness.reseal && rng.chance(0.8) ? harness.reseal(changed, rng) : changed)
      }
    }
  }
  return tally
}
