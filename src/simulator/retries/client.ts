// A client of one key that retries and hedges plain puts and deletes as the Node client does. It takes the rules for
// fences from that client, and stands in for its connections and timers.

import { type Fence, FencedWrite, Fences, fenceText } from '../../clients/client/routing/fences.ts'
import type { CausalContext } from '../../core/causality/context-token.ts'
import type { Coordinator } from '../../dynamo/coordinator/calls.ts'
import type { Deleted, Failure, Found, KeyOptions, NotFound, Stored } from '../../dynamo/coordinator/operations.ts'
import { race } from '../../errors.ts'
import type { NodeApi } from '../../server/node/api.ts'
import { ask } from '../clients/ask.ts'
import { rejectionOf } from '../clients/front-end.ts'
import { describeOutcome } from '../reports/describe.ts'
import { WALL_EPOCH_MS } from '../machines/simulated-process.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { Host } from '../simulated-cluster.ts'
import type { World } from '../world.ts'

const CALL_MS = 10_000
/** Shorter than the Node client's default, so that a short pause outlasts it. */
const ATTEMPT_MS = 1500
const BACKOFF_MS = 50
const LATENCY_MS = 0.2
const REQUEST_TIMES = { timeoutMs: ATTEMPT_MS, waitMsMax: CALL_MS / 2, delayMs: 0 }

export type Stage = Pick<World, 'cluster' | 'trace'>
export type Target = Pick<KeyOptions, 'bucket' | 'key' | 'r' | 'w' | 'sloppy'>

export interface Write {
  /** Null for a delete. */
  readonly value: string | null
  readonly context: CausalContext | 'latest' | undefined
  /** The nodes to try, in this order. */
  readonly route: readonly Host[]
  /** How long the first few attempts stay in the network. */
  readonly delaysMs: readonly number[]
}

export interface ClientSettings {
  /** The error of the clock from which the client takes its deadlines, until a node corrects it. */
  readonly clockErrorMs: number
  /** The error of the time from which the client places its fences. */
  readonly fenceErrorMs: number
  /** How long the client waits for a response before it takes the node for silent. */
  readonly silenceMs: number
}

type Written = Stored | Deleted
/** Null if no response came. */
type Answer = Written | Failure | null

export class RetryingClient {
  /** How many attempts the last write took. */
  attempts = 0
  readonly #stage: Stage
  readonly #target: Target
  readonly #silenceMs: number
  readonly #fences: Fences
  readonly #generation: number
  /** The client's wall clock at zero on its monotonic one, which shows true time. */
  #originMs: number

  /** `node` answers the client's lookup of the bucket. */
  constructor(stage: Stage, node: NodeApi, target: Target, { clockErrorMs, fenceErrorMs, silenceMs }: ClientSettings) {
    const { random, time } = stage.cluster
    const ids = random.fork(`fences ${target.bucket}/${target.key}`)
    this.#stage = stage
    this.#target = target
    this.#silenceMs = silenceMs
    this.#originMs = WALL_EPOCH_MS + clockErrorMs
    this.#generation = node.generationOf(target.bucket)
    this.#fences = new Fences(() => Buffer.from(ids.bytes(8)).toString('hex'))
    this.#fences.setTime(node.nowMs() + fenceErrorMs, time.now)
  }

  /** Null if no attempt succeeds in time. */
  async write(write: Write): Promise<Written | null> {
    const { time } = this.#stage.cluster
    const fenced = new FencedWrite(this.#fences)
    const route = [...write.route]
    this.attempts = 0
    for (const until = time.now + CALL_MS; time.now < until;) {
      await wait(time, fenced.waitMs(time.now))
      const sentAt = time.now
      const { isBounded } = fenced
      const fence = fenced.begin(this.#fences.place(sentAt, REQUEST_TIMES))
      const pending = this.#attempt(route[0] as Host, write, fence, isBounded)
      const patienceMs = isBounded ? Math.max(this.#silenceMs, fenced.graceMs(sentAt)) : ATTEMPT_MS
      const answer = (await race([pending, wait(time, patienceMs)])) ?? null
      if (answer?.type === 'stored' || answer?.type === 'deleted') {
        this.#fences.noteRoundTrip(sentAt, time.now)
        return answer
      }
      if (answer?.type === 'outside-fence') fenced.noteOutside(answer, time.now)
      else {
        if (!this.#correctClock(answer)) route.push(route.shift() as Host)
        if (isInDoubt(answer)) fenced.noteDoubt()
      }
      if (this.attempts >= route.length) await wait(time, BACKOFF_MS)
    }
    return null
  }

  #attempt(host: Host, { value, context, delaysMs }: Write, fence: Fence, isBounded: boolean): Promise<Answer> {
    const { now } = this.#stage.cluster.time
    const options = {
      ...this.#target,
      timeoutMs: ATTEMPT_MS,
      deadlineMs: Math.ceil(this.#originMs + now + ATTEMPT_MS),
      fence,
      ...(context && { context }),
      ...(isBounded && { hedgeGeneration: this.#generation }),
    }
    const start = (coordinator: Coordinator): Promise<Written | Failure> =>
      value === null
        ? coordinator.delete(options)
        : coordinator.put({ ...options, content: { contentType: '', meta: [], bytes: Buffer.from(value) } })
    const what = `${value ?? 'delete'} in ${fenceText(fence)}`
    return this.#send(host, what, delaysMs[this.attempts++] ?? 0, start)
  }

  /** Returns whether the node has refused a deadline that had passed on its clock. */
  #correctClock(answer: Failure | null): boolean {
    if (answer === null || rejectionOf(answer) !== 'deadline-passed' || !('nowMs' in answer)) return false
    this.#originMs = Math.max(this.#originMs, answer.nowMs - this.#stage.cluster.time.now)
    return true
  }

  /** Reads through the first of these nodes that can. Null if none can. */
  async read(route: readonly Host[], r: 'quorum' | 'all'): Promise<Found | NotFound | null> {
    const options = { ...this.#target, r, isFresh: true, timeoutMs: ATTEMPT_MS }
    for (const host of route) {
      const outcome = await this.#send(host, 'get', 0, (coordinator) => coordinator.get(options))
      if (outcome?.type === 'found' || outcome?.type === 'not-found') return outcome
    }
    return null
  }

  /** The request and its response each wait while the node is paused. Null if no response comes. */
  async #send<T extends Found | NotFound | Stored | Deleted | Failure>(
    host: Host,
    what: string,
    delayMs: number,
    start: (coordinator: Coordinator) => Promise<T>,
  ): Promise<T | null> {
    const { trace } = this.#stage
    const { bucket, key } = this.#target
    const { process } = host
    const travel = (ms: number): Promise<void> => new Promise((resolve) => process?.after(ms, resolve))
    trace(`retrier → ${host.name} ${bucket}/${key} ${what}`)
    const outcome = await ask(this.#stage, host, ATTEMPT_MS, async ({ operations }) => {
      await travel(LATENCY_MS + delayMs)
      const answer = await start(operations)
      await travel(LATENCY_MS)
      return answer
    })
    trace(`retrier ← ${host.name} ${bucket}/${key} ${what}: ${describeOutcome(outcome)}`)
    return outcome
  }
}

function isInDoubt(answer: Failure | null): boolean {
  return answer === null || ('outcome' in answer && answer.outcome === 'unknown')
}
