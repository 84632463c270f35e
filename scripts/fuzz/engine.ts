// The fuzzing loop. It feeds inputs to the harnesses of one target and checks each execution for unexpected exceptions,
// CPU time, allocation and violated properties.
//
// The same seed and number of executions produce the same inputs. An execution that is slow or allocates too much is
// repeated and its best result counts, so garbage collection and other load on the machine do not cause failures.

import { getHeapStatistics } from 'node:v8'
import fc from 'fast-check'
import { Rng } from './rng.ts'
import { type Harness, PropertyViolation, type Target } from './harness.ts'
import { InputBuilder } from './input-builder.ts'
import { minimised } from './minimise.ts'
import { mutated } from './mutate.ts'

/** The CPU time limit for one execution. */
export const CPU_MS_MAX = 50
/**
 * An execution may allocate this many bytes per input byte, on top of `BYTES_FREE`. The factor is large because an
 * empty MessagePack array takes one input byte, and an eight-byte actor becomes a string and an entry in three lists.
 */
export const BYTES_PER_BYTE_MAX = 512
export const BYTES_FREE: number = 160 << 10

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
  worstBytes: number
  /** The most bytes allocated per input byte, beyond the fixed allowance. */
  worstRatio: number
  bytesFed: number
  seconds: number
}

export interface EngineOptions {
  readonly target: Target
  readonly seed: number
  readonly executions: number
  readonly seconds: number
  readonly corpus: readonly Sample[]
  /** The time limit for minimizing one failure (default 15 s). */
  readonly minimiseMs?: number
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
const POOL_MAX = 2000
/** Larger inputs rarely enter the mutation pool, because each costs as much as hundreds of small ones. */
const POOLED_BYTES_MAX = 8192
const DISTINCT_FAILURES_MAX = 40
const AGAIN_MAX = 12

export function emptyTally(): Tally {
  return {
    executions: 0,
    accepted: 0,
    kinds: new Map(),
    failures: [],
    worstMs: 0,
    worstBytes: 0,
    worstRatio: 0,
    bytesFed: 0,
    seconds: 0,
  }
}

/** Runs one input and checks the result and the resource limits. */
export async function judge(harness: Harness, bytes: Buffer): Promise<Outcome> {
  const first = await measured(harness, bytes)
  let { ms, allocated } = first
  const allowed = allowedBytes(harness, bytes)
  const isSuspect = (): boolean => ms > CPU_MS_MAX / 2 || allocated > allowed
  if (isSuspect()) {
    // Heap statistics move in whole pages and a busy machine inflates timings, so take the minimum of several runs.
    for (let again = 0; again < AGAIN_MAX && isSuspect(); again++) {
      const next = await measured(harness, bytes)
      ms = Math.min(ms, next.ms)
      allocated = Math.min(allocated, next.allocated)
    }
  }
  const { failure } = first
  const spent =
    ms > CPU_MS_MAX
      ? { signature: 'slow', detail: `${ms.toFixed(1)} ms of CPU time for ${bytes.length} bytes` }
      : allocated > allowed
        ? { signature: 'memory', detail: `${allocated} bytes allocated for ${bytes.length} bytes` }
        : null
  return { ...first, ms, allocated, failure: failure ?? spent }
}

function allowedBytes(harness: Harness, bytes: Buffer): number {
  return BYTES_FREE + (harness.reservedBytes ?? 0) + BYTES_PER_BYTE_MAX * bytes.length
}

async function measured(harness: Harness, bytes: Buffer): Promise<Outcome> {
  // Copy the input: decoded values may share its memory, and a decoder that writes to it would corrupt the pool.
  const input = Buffer.from(bytes)
  let value: unknown
  let error: unknown = null
  let threw = false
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
  const { target, seed, executions, seconds, before } = options
  const tally = emptyTally()
  const rng = new Rng(seed)
  const began = performance.now()
  const signatures = new Set<string>()
  const pools = new Map<Harness, Buffer[]>()
  const kinds = new Map<Harness, Map<string, number>>()
  for (const harness of target.harnesses) {
    const given = options.corpus.filter((sample) => sample.harness === harness.name).map(({ bytes }) => bytes)
    pools.set(harness, [...(await harness.samples()), ...given])
    kinds.set(harness, new Map())
  }
  const [first] = target.harnesses
  let atFirst = 0
  const isOver = (): boolean => tally.executions >= executions || performance.now() - began > seconds * 1000

  const execute = async (harness: Harness, bytes: Buffer): Promise<void> => {
    before?.(harness.name, bytes)
    const outcome = await judge(harness, bytes)
    tally.executions++
    if (harness === first) atFirst++
    tally.bytesFed += bytes.length
    if (outcome.accepted) tally.accepted++
    if (outcome.ms > tally.worstMs) {
      tally.worstMs = outcome.ms
      tally.worstBytes = bytes.length
    }
    const beyond = outcome.allocated - BYTES_FREE - (harness.reservedBytes ?? 0)
    tally.worstRatio = Math.max(tally.worstRatio, beyond / Math.max(1, bytes.length))
    const known = kinds.get(harness) as Map<string, number>
    const times = known.get(outcome.kind) ?? 0
    known.set(outcome.kind, times + 1)
    const pool = pools.get(harness) as Buffer[]
    // Pool the first few inputs of each kind of outcome. Half of all mutations start from the pool, which favours rare
    // outcomes.
    if (times < 8 && (bytes.length <= POOLED_BYTES_MAX || rng.chance(0.05))) {
      if (pool.length < POOL_MAX) pool.push(bytes)
      else pool[rng.below(POOL_MAX)] = bytes
    }
    const { failure } = outcome
    if (failure === null || signatures.size >= DISTINCT_FAILURES_MAX) return
    const signature = `${harness.name} ${failure.signature}`
    if (signatures.has(signature)) return
    signatures.add(signature)
    const fails = async (smaller: Buffer): Promise<boolean> => {
      before?.(harness.name, smaller)
      return (await judge(harness, smaller)).failure?.signature === failure.signature
    }
    const smallest = await minimised(bytes, fails, options.minimiseMs)
    const { detail } = (await judge(harness, smallest)).failure ?? failure
    tally.failures.push({ harness: harness.name, bytes: smallest, signature, detail })
  }

  for (const harness of target.harnesses)
    for (const bytes of pools.get(harness)?.slice() ?? []) await execute(harness, bytes)
  const weights = target.harnesses.flatMap((harness) =>
    Array.from({ length: Math.round(harness.weight * 4) }, () => harness),
  )
  while (!isOver()) {
    // The first harness always gets its share, so a total number of executions guarantees a minimum for it.
    const isBehind = atFirst < (tally.executions + ROUND) * FIRST_SHARE
    const drawn = rng.pick(weights)
    const harness = isBehind ? (first ?? drawn) : drawn
    const pool = pools.get(harness) as Buffer[]
    const drafts = fc.sample(harness.grammar, { numRuns: DRAFTS, seed: rng.next() | 0 })
    for (const draft of drafts) {
      if (isOver()) break
      const { bytes: honest, fields } = InputBuilder.render(draft, [])
      await execute(harness, honest)
      for (let left = MALFORMATIONS_PER_DRAFT; left > 0; left--) {
        const malformations = Array.from({ length: 1 + (rng.chance(0.3) ? rng.below(3) : 0) }, () => ({
          at: rng.below(fields),
          form: rng.next(),
        }))
        await execute(harness, InputBuilder.render(draft, malformations).bytes)
      }
      for (let left = MUTATIONS_PER_DRAFT; left > 0; left--) {
        const base = pool.length === 0 || rng.chance(0.5) ? honest : rng.pick(pool)
        const other = pool.length === 0 ? honest : rng.pick(pool)
        const changed = mutated(base, other, rng)
        const isSealed = harness.reseal !== undefined && rng.chance(0.8)
        await execute(harness, isSealed && harness.reseal ? harness.reseal(changed, rng) : changed)
      }
    }
  }
  for (const [harness, counts] of kinds)
    for (const [kind, times] of counts) tally.kinds.set(`${harness.name} | ${kind}`, times)
  tally.seconds = (performance.now() - began) / 1000
  return tally
}
