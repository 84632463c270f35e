// A client of the atomic workload. It sends operations through random nodes, retries those that have an idempotency key,
// and records each with its answer for the linearizability checker.

import { hash64, hexOf } from '../../../src/core/hash64.ts'
import { numberedKeyOf } from '../../../src/dynamo/coordinator/at-most-once/idempotency.ts'
import type {
  Operations,
  DeleteOutcome,
  GetOutcome,
  IncrementOutcome,
  Precondition,
  PutOutcome,
  RetryOptions,
  TouchOutcome,
} from '../../../src/dynamo/coordinator/operations.ts'
import type { Checked } from '../../../src/extensions/atomic/model/operations.ts'
import type { ExecuteOutcome } from '../../../src/extensions/key-commands/model/operations.ts'
import { countRefusal } from '../../../src/simulator/checkers/buckets/refusals.ts'
import { ask } from '../../../src/simulator/clients/ask.ts'
import { ATOMIC_BUCKET } from '../../../src/simulator/plans/seed-plan.ts'
import { checkForwardedAvailability } from '../checkers/replication/forwarded-availability.ts'
import type { Call, Condition, Expiry } from '../checkers/atomic/linearizability.ts'
import type { Interval } from '../checkers/atomic/serial-order.ts'
import { PipelinedCalls } from '../../../src/simulator/clients/pipelined-calls.ts'
import type { SeededRandom } from '../../../src/simulator/machines/seeded-random.ts'
import type { Host } from '../../../src/simulator/simulated-cluster.ts'
import { wait } from '../../../src/simulator/machines/virtual-clock.ts'
import { tally, type World } from '../../../src/simulator/world.ts'
import { answerOfCommand, type Generated, guardOf, STAT, programOf, randomCommand, type AtomicKey } from './commands.ts'
import { TTLS_MS } from './plan.ts'
import { type Answer, contentOf, valueOf } from '../../../src/simulator/atomic/values.ts'

/** An operation without a condition. */
export interface Plain {
  readonly op: Op
  readonly timeoutMs: number
  readonly ttlMs?: number | null
  /** Allows the operation to be batched with others as an item of one call. */
  readonly ignoresContext?: true
}

type Outcome = GetOutcome | PutOutcome | DeleteOutcome | TouchOutcome | IncrementOutcome
type Op = (typeof OPS)[number]
type Options = RetryOptions & { readonly bucket: string; readonly key: string; readonly timeoutMs: number }

export interface Request<Sent, Found extends object = Answer> {
  /** The label in the report. */
  readonly kind: string
  /** The label in the trace. */
  readonly detail: string
  /** If undefined, each attempt gets a random timeout. */
  readonly timeoutMs: number | undefined
  readonly isIdempotent: boolean
  /** A transaction may fail because of any of its keys, or of an ambush, so its availability is not judged. */
  readonly isTransaction?: true
  /** Whether a copy of an idempotent request may reach a node after the answer, as by default. It must change nothing. */
  readonly isDuplicated?: boolean
  send(coordinator: Operations, options: Options): Promise<Sent>
  answerOf(outcome: Sent): Found | 'unknown' | 'not-applied'
}

export type ExpiryOf = (ttlMs: number | null) => Expiry | null

/** A request with all its attempts. If its outcome is unknown, `end` is infinite. */
export interface Attempted<Found> extends Interval {
  readonly answer: Found | 'unknown' | 'not-applied'
  readonly expiryOf: ExpiryOf
}

const OPS = [
  'get',
  'get',
  'get',
  'get',
  'put',
  'put',
  'increment',
  'increment',
  'increment',
  'delete',
  'delete',
  'touch',
] as const
const TIMEOUTS_MS = [15, 100, 400, 400]
const ATTEMPTS_MAX = 4
/** How much later than its timeout a node may answer before the client gives up on it. */
const LATE_MS = 50
const DUPLICATE_MS = 60
const DUPLICATE_RATE = 0.3
const USERS_KEY_RATE = 0.25

export class AtomicClient {
  readonly #world: World
  readonly #name: string
  readonly #random: SeededRandom
  readonly #pipeline: PipelinedCalls
  readonly #mayRetry: (start: number) => boolean
  /** By key, the numbers of the numbered writes that this client may still retry. */
  readonly #open = new Map<string, Set<number>>()
  #count = 0

  /** `mayRetry` says whether the keys still remember a request that began at `start`. */
  constructor(world: World, name: string, mayRetry: (start: number) => boolean = () => true) {
    this.#mayRetry = mayRetry
    this.#world = world
    this.#name = name
    this.#pipeline = new PipelinedCalls(world)
    this.#random = world.cluster.random.fork(`atomic client ${name}`)
  }

  get random(): SeededRandom {
    return this.#random
  }

  /** Runs `plain`, or else a random operation, through one of `hosts`. Resolves with whether it was answered. */
  async operate(key: AtomicKey, hosts: () => readonly Host[], plain?: Plain): Promise<boolean> {
    const random = this.#random
    const op = plain?.op ?? random.pick(OPS)
    const ttlMs = plain ? (plain.ttlMs ?? null) : random.pick(TTLS_MS)
    const amount = random.integer(1, 2 ** 31)
    const { condition, precondition } = plain || op === 'get' ? ALWAYS : this.conditionOn(key)
    const mayRetry = key.remembers && op !== 'get' && !plain?.ignoresContext
    const own = { ttlMs, ...(precondition && { precondition }), ...(plain?.ignoresContext && { ignoresContext: true }) }
    const answer = await this.#run(key, hosts, {
      kind: op,
      detail: String(amount),
      timeoutMs: plain?.timeoutMs,
      isIdempotent: mayRetry && random.chance(0.6),
      send: (coordinator, options) => send(coordinator, op, { ...options, ...own }, amount),
      answerOf: (outcome) => this.#answerOf(outcome, key, amount),
      callOf: (expiryOf) => {
        const expiry = expiryOf(ttlMs)
        if (op === 'put') return { op, condition, value: amount, expiry }
        if (op === 'increment') return { op, condition, by: amount, expiry }
        return op === 'touch' ? { op, condition, expiry } : { op, condition }
      },
    })
    return answer !== null
  }

  /** Runs random commands of the Redis port, sometimes after a WATCH. Those that are sent at once may share a commit. */
  async commands(key: AtomicKey, writesHashes: boolean): Promise<void> {
    const random = this.#random
    const guard = random.chance(0.3) ? await this.#watch(key) : []
    const sendOne = (): Promise<unknown> => this.#execute(key, [...guard, ...randomCommand(random, key, writesHashes)])
    await Promise.all(Array.from({ length: random.pick([1, 1, 1, 4]) }, sendOne))
  }

  /**
   * Reads a revision to guard a transaction, as `resp/watch.ts` does. An absent key has a stable revision only while
   * its register remembers a result, hence the idempotent second read.
   */
  async #watch(key: AtomicKey): Promise<readonly Generated[]> {
    let answer = await this.#execute(key, [STAT])
    if (answer && answer.revision === undefined && key.remembers)
      answer = await this.#execute(key, [STAT], { isIdempotent: true })
    if (answer?.revision === undefined) return []
    await wait(this.#world.cluster.time, this.#random.exponential(10))
    return [guardOf(answer.revision)]
  }

  /** Runs a rate limiter program whose limit is never reached. */
  async limit(key: AtomicKey, through: Host, timeoutMs: number): Promise<void> {
    const amount = this.#random.integer(1, 2 ** 31)
    await this.#execute(key, [programOf({ name: 'limit', operand: 2 ** 50, amount, ttlMs: null })], {
      through,
      timeoutMs,
    })
  }

  #execute(
    key: AtomicKey,
    command: readonly Generated[],
    { isIdempotent = false, through, timeoutMs }: { isIdempotent?: boolean; through?: Host; timeoutMs?: number } = {},
  ): Promise<Answer | null> {
    const steps = command.map(({ step }) => step)
    const guarded = steps[0]?.condition === 'revision' ? 'guarded ' : ''
    return this.#run(key, () => this.#world.cluster.serving.filter((host) => host === (through ?? host)), {
      kind: guarded + (steps.some(({ op }) => op === 'program') ? 'program' : 'steps'),
      detail: JSON.stringify(command.map(({ meaning }) => meaning(() => null))),
      timeoutMs,
      isIdempotent,
      send: (coordinator, options) => coordinator.execute({ ...options, steps }),
      answerOf: (outcome) =>
        outcome.type === 'executed' ? answerOfCommand(steps, outcome.results, isIdempotent) : answerOf(outcome),
      callOf: (expiryOf) => ({ op: 'execute', steps: command.map(({ meaning }) => meaning(expiryOf)) }),
    })
  }

  /** Sends the request and records it in the key's history. Resolves with null if it was not answered. */
  async #run<Sent extends Outcome | ExecuteOutcome>(
    key: AtomicKey,
    hosts: () => readonly Host[],
    request: Request<Sent> & { callOf(expiryOf: ExpiryOf): Call },
  ): Promise<Answer | null> {
    const { start, end, answer, expiryOf } = await this.attempt(key, hosts, request)
    const known = typeof answer === 'string' ? null : answer
    const operations = answer === 'not-applied' ? key.notApplied : key.operations
    operations.push({ call: request.callOf(expiryOf), start, end, answer: known })
    return known
  }

  /** Sends the request, and retries it if it is idempotent. */
  async attempt<Sent extends { readonly type: string }, Found extends object>(
    key: AtomicKey,
    hosts: () => readonly Host[],
    request: Request<Sent, Found>,
  ): Promise<Attempted<Found>> {
    const { cluster, operations, trace } = this.#world
    const random = this.#random
    const { kind, detail } = request
    const number = ++this.#count
    const idempotencyKey = request.isIdempotent ? this.#begin(key, number) : null
    const start = cluster.time.now
    const stampedStart = cluster.time.stamp()
    let answer: Found | 'unknown' | 'not-applied' = 'not-applied'
    for (let left = idempotencyKey === null ? 1 : ATTEMPTS_MAX; left > 0 && typeof answer === 'string'; left--) {
      const host = hosts().length > 0 ? random.pick(hosts()) : null
      if (!host?.node) break
      const timeoutMs = request.timeoutMs ?? random.pick(TIMEOUTS_MS)
      const options = {
        bucket: ATOMIC_BUCKET,
        key: key.name,
        timeoutMs,
        ...(idempotencyKey !== null && { idempotencyKey, retryAgeMs: Math.ceil(cluster.time.now - start) }),
      }
      const sentAt = cluster.time.now
      const outcome = await ask(this.#world, host, timeoutMs + LATE_MS, (front) =>
        request.send(this.#pipeline.to(front.operations), options),
      )
      if (!request.isTransaction) checkForwardedAvailability(this.#world, host, options, sentAt, outcome)
      countRefusal(this.#world, ATOMIC_BUCKET, outcome)
      const found = outcome === null ? 'unknown' : request.answerOf(outcome)
      tally(operations, `atomic ${kind} ${typeof found === 'string' ? found : outcome?.type}`)
      trace(
        `${this.#name} ${kind} ${key.name} ${detail} since ${start.toFixed(2)} through ${host.name}: ${JSON.stringify(found)}`,
      )
      if (found !== 'not-applied') answer = found
      if (!this.#mayRetry(start)) break
      if (idempotencyKey === null || !(request.isDuplicated ?? true) || !random.chance(DUPLICATE_RATE)) continue
      // A proxy repeats the request. The copy may arrive after the client has had its answer, or given up, and gone on.
      cluster.time.after(random.exponential(DUPLICATE_MS), () => {
        const late = { ...options, retryAgeMs: Math.ceil(cluster.time.now - start) }
        const through = random.shuffle(hosts())[0]
        // The client has recorded a write that it was told was not applied as one that never will be.
        if (through && answer !== 'not-applied' && this.#mayRetry(start))
          void ask(this.#world, through, timeoutMs + LATE_MS, (front) => request.send(front.operations, late))
      })
    }
    this.#open.get(key.name)?.delete(number)
    const end = answer === 'unknown' ? Infinity : cluster.time.stamp()
    const expiryOf: ExpiryOf = (ttlMs) => (ttlMs === null ? null : this.#expiryOf(start + ttlMs, end + ttlMs))
    return { start: stampedStart, end, answer, expiryOf }
  }

  /** The idempotency key of a write. Most are numbered, as those of `quorate/client` are, and the others are a user's own. */
  #begin(key: AtomicKey, number: number): string {
    if (this.#random.chance(USERS_KEY_RATE)) return `${this.#name}-${number}`
    const open = this.#open.get(key.name) ?? new Set()
    this.#open.set(key.name, open.add(number))
    return numberedKeyOf({ client: hexOf(hash64(this.#name)), number, floor: Math.min(...open) })
  }

  /** Sends GETs and PUTs of several keys through one node at once, as a Redis client does. */
  async pipeline(keys: readonly AtomicKey[], writeRate: number): Promise<void> {
    const random = this.#random
    const through = random.shuffle(this.#world.cluster.serving).slice(0, 1)
    const shared = { timeoutMs: random.pick(TIMEOUTS_MS), ignoresContext: true } as const
    const plainOf = (): Plain =>
      random.chance(writeRate) ? { ...shared, op: 'put', ttlMs: random.pick(TTLS_MS) } : { ...shared, op: 'get' }
    await Promise.all(keys.map((key) => this.operate(key, () => through, plainOf())))
  }

  conditionOn({ seen }: AtomicKey): Conditional {
    const kind = this.#random.pick(['always', 'always', 'always', 'version', 'version', 'absent', 'exists'] as const)
    if (kind === 'absent') return { condition: kind, precondition: { type: 'none' } }
    if (kind === 'exists') return { condition: kind, precondition: { type: 'match', etags: '*' } }
    if (kind === 'always' || seen === null) return ALWAYS
    return { condition: { value: seen.value }, precondition: { type: 'match', etags: [seen.etag] } }
  }

  /** A seed with clock faults may expire a value at any time. */
  #expiryOf(earliest: number, latest: number): Expiry {
    const { faults, clockOffsetMsMax } = this.#world.plan
    const skewMs = faults.includes('clock-step') ? Infinity : 2 * clockOffsetMsMax + 10
    return { earliest: earliest - skewMs, latest: latest + skewMs }
  }

  #answerOf(outcome: Outcome, key: AtomicKey, amount: number): Answer | 'unknown' | 'not-applied' {
    const answer = answerOf(outcome)
    if (typeof answer === 'string') return answer
    const { guarantee, replied, required } = outcome.receipt
    if (guarantee !== 'linearizable' || replied < Math.min(required, 1))
      this.#world.violations.add('G19', `a ${outcome.type} has the receipt ${JSON.stringify(outcome.receipt)}`)
    const value = outcome.type === 'stored' ? amount : answer.value
    if (value !== undefined && 'etag' in outcome && outcome.etag) key.seen = { etag: outcome.etag, value }
    return outcome.revision === undefined ? answer : { ...answer, revision: outcome.revision }
  }
}

export interface Conditional {
  readonly condition: Condition
  readonly precondition?: Precondition
}

const ALWAYS: Conditional = { condition: 'always' }

function send(
  coordinator: Operations,
  op: Op,
  options: Options & { readonly ttlMs: number | null },
  amount: number,
): Promise<Outcome> {
  if (op === 'increment') return coordinator.increment({ ...options, by: BigInt(amount) })
  if (op !== 'put') return coordinator[op](options)
  return coordinator.put({ ...options, content: contentOf(amount) })
}

export function answerOf(outcome: Outcome | ExecuteOutcome | Checked): Answer | 'unknown' | 'not-applied' {
  switch (outcome.type) {
    case 'found': {
      const content = outcome.versions[0]?.content
      return { isMet: true, value: content ? valueOf(content) : NaN }
    }
    case 'checked':
      return { isMet: true, existed: outcome.etag !== null }
    case 'not-found':
      return { isMet: true, existed: false }
    case 'stored':
      return { isMet: true, existed: !outcome.created }
    case 'deleted':
      return { isMet: true, existed: outcome.version !== null }
    case 'touched':
      return { isMet: true, existed: true }
    case 'incremented':
      return { isMet: true, value: Number(outcome.value) }
    case 'not-an-integer':
      return { isMet: true, refusal: outcome.type }
    case 'precondition-failed':
      return { isMet: false, existed: outcome.etag !== null }
    case 'quorum-not-met':
    case 'storage-full':
      return outcome.outcome
    case 'retry-too-old':
      return 'unknown'
    case 'not-serving':
    case 'bucket-full':
    case 'standby':
    case 'increment-unsupported':
    case 'touch-unsupported':
      return 'not-applied'
    default:
      throw new Error(`an atomic operation ended with ${outcome.type}`)
  }
}
