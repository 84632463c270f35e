// A client of one key, whose puts and deletes follow the decisions of the Node client (`client/retries/attempts.ts`).
// This file only stands in for that client's connections, timers and choice of an address.

import { type Failure as Refusal, failureOf, NO_RESPONSE, type Operation } from '../../clients/client/operations.ts'
import {
  type Action,
  Attempts,
  type Caller,
  type Rules,
  timeOfLateArrival,
} from '../../clients/client/retries/attempts.ts'
import { Fences, fenceText } from '../../clients/client/retries/fences.ts'
import { type BucketFacts, type GuardDeps, learn, WriteGuard } from '../../clients/client/retries/write-guard.ts'
import type { CausalContext } from '../../core/causality/context-token.ts'
import type { Coordinator } from '../clients/coordinator-of.ts'
import type { Deleted, Failure, Found, KeyOptions, NotFound, Stored } from '../../dynamo/coordinator/operations.ts'
import { brokenInvariant, invariant, race } from '../../errors.ts'
import type { NodeApi } from '../../server/node/node.ts'
import { ask } from '../clients/ask.ts'
import { rejectionOf } from '../clients/front-end.ts'
import { describeOutcome } from '../reports/describe.ts'
import type { SeededRandom } from '../machines/seeded-random.ts'
import { WALL_EPOCH_MS } from '../machines/simulated-process.ts'
import { wait } from '../machines/virtual-clock.ts'
import type { Host } from '../simulated-cluster.ts'
import type { World } from '../world.ts'

/** An attempt gets a third of it. That is less than by default, so that a short pause outlasts an attempt. */
const CALL_MS = 4500
const READ_MS = 1500
const LATENCY_MS = 0.2
/** What a proxy answers in place of a node if the write `isCutOff`. */
const FORBIDDEN = failureOf(403, null)
/** What a load balancer answers in place of a silent node. */
const GATEWAY_TIMEOUT = failureOf(504, null)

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
  /** Whether a proxy refuses every attempt after those. */
  readonly isCutOff: boolean
}

export interface ClientSettings {
  /** The error of the clock from which the client takes its deadlines, until a node corrects it. */
  readonly clockErrorMs: number
  /** The error of the time from which the client places its fences. */
  readonly fenceErrorMs: number
  /** How long the client waits for a response before it takes the node for silent. */
  readonly silenceMs: number
  /**
   * Whether its only address is a load balancer, which takes the nodes in turn. The balancer then answers in place of a
   * node that stays silent for `silenceMs`.
   */
  readonly isBalanced?: boolean
}

type Written = Stored | Deleted

export class RetryingClient {
  /** How many attempts the last write took. */
  attempts = 0
  /** Whether some attempt has ended without a definite answer, so that it may be applied at any time. */
  hasLostAttempt = false
  readonly #stage: Stage
  readonly #target: Target
  readonly #silenceMs: number
  readonly #isBalanced: boolean
  readonly #random: SeededRandom
  readonly #deps: GuardDeps
  /** The nodes that have not answered an attempt of the current write. They are asked last. */
  readonly #silent = new Set<Host>()
  /** The client's wall clock at zero on its monotonic one, which shows true time. */
  #originMs: number
  /** The success of the attempt that was last abandoned, or null if it fails. */
  #abandoned: Promise<Written | null> | null = null

  /** `node` answers the client's lookup of the bucket. */
  constructor(stage: Stage, node: NodeApi, target: Target, client: ClientSettings) {
    const { clockErrorMs, fenceErrorMs, silenceMs, isBalanced = false } = client
    const { random, time } = stage.cluster
    this.#stage = stage
    this.#target = target
    this.#silenceMs = silenceMs
    this.#isBalanced = isBalanced
    this.#random = random.fork(`fences ${target.bucket}/${target.key}`)
    this.#originMs = WALL_EPOCH_MS + clockErrorMs
    const fences = new Fences(() => Buffer.from(this.#random.bytes(8)).toString('hex'))
    fences.setTime(node.nowMs() + fenceErrorMs, time.now)
    const settings = { n: node.getBucket(target.bucket).settings.n, isAtomic: false, keepsVersions: true }
    const hedgeGeneration = node.generationOf(target.bucket)
    const facts: BucketFacts = { settings, mode: undefined, hedgeGeneration, hasFences: true }
    this.#deps = {
      fences,
      busyUntil: new Map(),
      factsOf: () => facts,
      number: () => brokenInvariant('a plain write needs no idempotency key'),
    }
  }

  /** Returns the success, or else the outcome that the Node client's error would have. */
  async write(write: Write): Promise<Written | Refusal['outcome']> {
    const { time } = this.#stage.cluster
    const { bucket, key } = this.#target
    const operation: Operation = { op: write.value === null ? 'delete' : 'put', bucket, key }
    const guard = new WriteGuard(this.#deps, operation)
    const addresses = {
      endpoints: this.#isBalanced ? write.route.slice(0, 1) : write.route,
      choose: (_route: unknown, except: readonly Host[]): Host | null => {
        if (this.#isBalanced)
          return except.length > 0 ? null : (write.route[this.attempts % write.route.length] ?? null)
        const left = write.route.filter((host) => !except.includes(host))
        return left.find((host) => !this.#silent.has(host)) ?? left[0] ?? null
      },
      aliasesOf: () => [],
      areDown: () => false,
    }
    const rules: Rules = {
      route: null,
      isWrite: true,
      guard,
      stepAfter: (failure, now) => {
        const verdict = guard.onFailure(failure, now)
        if (verdict) learn(this.#deps, operation, verdict, now)
        return verdict?.step
      },
    }
    const attempts = new Attempts<Host, Written>(newCall(time), rules, addresses, () => this.#random.next())
    this.attempts = 0
    this.#silent.clear()
    let action = attempts.onReady(time.now)
    while (action.type !== 'succeed') {
      if (action.type === 'fail') return attempts.outcome
      if (action.type === 'send') {
        const next = guard.nextAttempt(attempts.isInDoubt, action.timeoutMs, time.now)
        invariant('op' in next, 'a plain write can be repeated')
        action = await this.#attempt(attempts, action, write, next)
      } else if (action.type === 'pause') {
        await wait(time, action.ms)
        action = attempts.onReady(time.now)
      } else {
        invariant(action.type === 'await-abandoned', 'an address is always usable')
        action = attempts.onAbandonedEnd(await this.#abandoned)
      }
    }
    return action.result
  }

  async #attempt(
    attempts: Attempts<Host, Written>,
    { address: host, timeoutMs }: { readonly address: Host; readonly timeoutMs: number },
    { value, context, delaysMs, isCutOff }: Write,
    { hedgeGeneration }: Operation,
  ): Promise<Action<Host, Written>> {
    const { time } = this.#stage.cluster
    const { fences } = this.#deps
    const sentAt = time.now
    const delayMs = delaysMs[this.attempts++]
    const fence = attempts.fenced?.begin(fences.place(sentAt, 0, timeoutMs, CALL_MS))
    attempts.onSent(sentAt)
    if (delayMs === undefined && isCutOff) return attempts.onFailure(host, FORBIDDEN, sentAt)

    const options = {
      ...this.#target,
      timeoutMs,
      deadlineMs: Math.ceil(this.#originMs + sentAt + timeoutMs),
      ...(fence && { fence }),
      ...(context && { context }),
      ...(hedgeGeneration !== undefined && { hedgeGeneration }),
    }
    const start = (coordinator: Coordinator): Promise<Written | Failure> =>
      value === null
        ? coordinator.delete(options)
        : coordinator.put({ ...options, content: { contentType: '', meta: [], bytes: Buffer.from(value) } })
    const what = `${value ?? 'delete'} in ${fence ? fenceText(fence) : 'no fence'}`
    const pending = this.#send(host, what, delayMs ?? 0, timeoutMs, start).then((answer) => {
      const result = answer?.type === 'stored' || answer?.type === 'deleted' ? answer : refusalOf(answer)
      this.hasLostAttempt ||= 'ok' in result && result.outcome === 'unknown'
      return result
    })

    const patienceMs = Math.max(this.#silenceMs, attempts.graceMs(sentAt, sentAt))
    let result: Written | Refusal | void
    if (this.#isBalanced) result = await this.#throughBalancer(pending)
    else result = await (attempts.mayAbandon ? race([pending, wait(time, patienceMs)]) : pending)
    if (result === undefined) {
      this.#silent.add(host)
      this.#abandoned = pending.then((late) => ('ok' in late ? null : late))
      return attempts.onSilent(host, time.now)
    }
    if ('ok' in result) {
      if (result.status === undefined) this.#silent.add(host)
      this.#originMs = Math.max(this.#originMs, (timeOfLateArrival(result) ?? 0) - time.now)
      return attempts.onFailure(host, result, time.now)
    }
    fences.noteRoundTrip(sentAt, time.now)
    return attempts.onSuccess(result)
  }

  async #throughBalancer(pending: Promise<Written | Refusal>): Promise<Written | Refusal> {
    const result = await race([pending, wait(this.#stage.cluster.time, this.#silenceMs)])
    this.hasLostAttempt ||= result === undefined
    return result ?? { ...GATEWAY_TIMEOUT, fault: 'cluster' }
  }

  /** Reads through the first of these nodes that can. Null if none can. */
  async read(route: readonly Host[], r: 'quorum' | 'all'): Promise<Found | NotFound | null> {
    const options = { ...this.#target, r, isFresh: true, timeoutMs: READ_MS }
    for (const host of route) {
      const outcome = await this.#send(host, 'get', 0, READ_MS, (coordinator) => coordinator.get(options))
      if (outcome?.type === 'found' || outcome?.type === 'not-found') return outcome
    }
    return null
  }

  /** The request and its response each wait while the node is paused. Null if no response comes. */
  async #send<T extends Found | NotFound | Stored | Deleted | Failure>(
    host: Host,
    what: string,
    delayMs: number,
    timeoutMs: number,
    start: (coordinator: Coordinator) => Promise<T>,
  ): Promise<T | null> {
    const { trace } = this.#stage
    const { bucket, key } = this.#target
    const { process } = host
    const travel = (ms: number): Promise<void> => new Promise((resolve) => process?.after(ms, resolve))
    trace(`retrier → ${host.name} ${bucket}/${key} ${what}`)
    const outcome = await ask(this.#stage, host, timeoutMs, async ({ operations }) => {
      await travel(LATENCY_MS + delayMs)
      const answer = await start(operations)
      await travel(LATENCY_MS)
      return answer
    })
    trace(`retrier ← ${host.name} ${bucket}/${key} ${what}: ${describeOutcome(outcome)}`)
    return outcome
  }
}

function newCall(time: { readonly now: number }): Caller {
  const deadline = time.now + CALL_MS
  const error = (): Error => new Error('the write has failed')
  return {
    timeoutMs: CALL_MS,
    deadline,
    failsFast: false,
    isInDoubt: false,
    get stopped() {
      return time.now >= deadline ? error() : null
    },
    refused: error,
    exhausted: error,
    timedOut: error,
  }
}

/** The failure as the Node client sees it. No breaker keeps a simulated one from an address, so the round must. */
function refusalOf(answer: Failure | null): Refusal {
  if (answer === null) return { ...NO_RESPONSE, code: 'connection-failed', fault: 'cluster' }
  const keyAhead = answer.type === 'outside-fence' && answer.isKeyAhead
  const problem = { outcome: 'not-applied', ...answer, code: rejectionOf(answer) ?? answer.type, keyAhead }
  return { ...failureOf(503, problem), fault: 'cluster' }
}
