// The state that all buckets of one client share, and the two ways to reach the cluster: an operation on a key, and a
// JSON request to any node.

import { inClientTerms } from './advice.ts'
import { beforeWrite, invalid, timeoutMsOf } from '../arguments.ts'
import type { Step } from '../retries/attempts.ts'
import { Call, type CallSpec } from '../routing/call.ts'
import { ContendedKeys } from '../routing/contended-keys.ts'
import { ContextMemory } from './context-memory.ts'
import { AuthError, ClosedError, type QuorateError, UnavailableError } from '../errors/errors.ts'
import type { GatheredRoute } from '../routing/gathering.ts'
import { FrequentKeys } from '../routing/frequent-keys.ts'
import { type HttpRequest, type JsonReply, jsonReplyOf } from '../transport/http.ts'
import { CallQueues } from './call-queues.ts'
import { type Failure, hasCondition, isLinearizable, type Operation, type Result, type Success } from '../operations.ts'
import { type Request, withRetries } from '../routing/retry.ts'
import { Sender } from '../routing/sender.ts'
import { isMajority, type KnownSettings, needsAllReplicas, SettingsCache } from './settings-cache.ts'
import { parseReceipt } from '../requests/single-request.ts'
import { lacksToken } from '../requests/token-source.ts'
import { clock } from '../time.ts'
import { Topology } from '../routing/topology.ts'
import type { ClientOptions, Receipt, WaitOptions } from '../api/types.ts'
import { ValueSizes } from '../routing/value-sizes.ts'
import { Warnings } from '../warnings.ts'
import { followsMode, type GuardDeps, LEASE_PATIENCE_MS, learn, WriteGuard } from '../retries/write-guard.ts'
import { WriteNumbers } from '../retries/write-numbers.ts'

const TIMEOUT_MS_DEFAULT = 10_000
const CONTEXT_BYTES_DEFAULT = 16 << 20
/** `getMany` and `setMany` run this many calls at a time, each group under its own timeout. */
const GROUP_SIZE = 1000
/** The largest value that is routed by affinity. Nodes do not batch larger values, so those gain nothing from it. */
const JOINED_BYTES_MAX = 16 << 10

interface CallTerms extends WaitOptions, Pick<CallSpec, 'explain'> {
  /** Whether the call waits out an outage despite `failFast`. */
  readonly isPatient?: boolean
}

export class Session {
  readonly topology: Topology
  readonly contexts: ContextMemory
  readonly settings: SettingsCache
  readonly warnings: Warnings
  readonly queues: CallQueues = new CallQueues()
  readonly writeNumbers: WriteNumbers = new WriteNumbers()
  /** Aborts when `close` is called, which does not wait for long polls. */
  readonly closing: AbortController = new AbortController()
  readonly timeoutMs: number
  readonly #batches: boolean
  readonly #failsFast: boolean
  readonly #sender: Sender
  readonly #guardDeps: GuardDeps
  readonly #hotReads = new FrequentKeys()
  readonly #hotIncrements = new FrequentKeys()
  readonly #contendedKeys = new ContendedKeys()
  readonly #valueSizes = new ValueSizes()
  #calls = 0
  #isContinuing = false
  #onIdle: (() => void) | null = null
  #closed: Promise<void> | null = null

  constructor(urls: readonly string[], options: ClientOptions) {
    this.timeoutMs = timeoutMsOf(options.timeout ?? TIMEOUT_MS_DEFAULT)
    this.contexts = new ContextMemory(options.contextBytesMax ?? CONTEXT_BYTES_DEFAULT)
    this.topology = new Topology(urls, options, () => this.forget())
    this.settings = new SettingsCache(this.topology)
    this.#batches = options.batch ?? true
    this.#failsFast = options.failFast ?? false
    this.warnings = new Warnings(options.warnings ?? true)
    this.#sender = new Sender(this.#batches, this.topology)
    this.#guardDeps = {
      fences: this.topology.fences,
      busyUntil: new Map(),
      factsOf: (bucket) => this.settings.factsOf(bucket),
      number: (bucket, key) => this.writeNumbers.begin(bucket, [key]),
    }
  }

  /** Forgets what the client knows about one bucket, or about all. */
  forget(bucket?: string): void {
    this.contexts.clear(bucket)
    this.settings.forget(bucket)
  }

  /** The nodes' size limit for a value in a combined write, or null if writes cannot be combined. */
  combinedValueBytesMax(bucket: string): number | null {
    return this.#batches ? this.settings.combinedValueBytesMax(bucket) : null
  }

  /**
   * Whether an error is temporary, so that watches and lock waiters should keep trying: the cluster is unavailable, or
   * a token function that worked before has failed.
   */
  isOutage(error: unknown): error is QuorateError {
    const isOfToken = error instanceof AuthError && lacksToken(error)
    return isOfToken ? this.topology.tokens?.hasGivenToken === true : error instanceof UnavailableError
  }

  checkCall(describe: () => string, isWrite: boolean, signal: AbortSignal | undefined): void {
    if (this.#closed !== null && !this.#isContinuing) {
      const outcome = isWrite ? 'not-applied' : undefined
      throw new ClosedError('closed', `${describe()} failed: the client is closed`, { outcome })
    }
    if (signal !== undefined && (typeof signal?.addEventListener !== 'function' || !('aborted' in signal)))
      throw invalid('signal must be an AbortSignal')
  }

  /** Lets `start` make a call although the client is closing, as part of work that began before. */
  continuing<T>(start: () => T): T {
    this.#isContinuing = true
    try {
      return start()
    } finally {
      this.#isContinuing = false
    }
  }

  /** Runs `work` under the call's timeout and signal. */
  call<T>(
    describe: () => string,
    isWrite: boolean,
    { timeout, signal, explain = inClientTerms, isPatient = false }: CallTerms,
    work: (call: Call) => Promise<T>,
  ): Promise<T> {
    const check = (): number => {
      this.checkCall(describe, isWrite, signal)
      return timeout === undefined ? this.timeoutMs : timeoutMsOf(timeout)
    }
    const timeoutMs = isWrite ? beforeWrite(check) : check()
    this.#calls++
    const spec = { describe, isWrite, timeoutMs, signal, explain, failsFast: this.#failsFast && !isPatient }
    const running = new Call(spec, this.topology).run(work, this.#endCall)
    if (!spec.failsFast) return running
    return running.catch((error: unknown) => {
      if (error instanceof UnavailableError && error.code !== 'rate-limited') this.topology.failQuietAddresses()
      throw error
    })
  }

  /**
   * Maps `inputs` to calls, a group at a time. After a failure it waits for the rest of the group, starts no other, and
   * throws the first error. `close` lets all groups finish.
   */
  async inGroups<I, R>(inputs: readonly I[], run: (input: I) => Promise<R>): Promise<R[]> {
    const wasOpen = this.#closed === null
    const results: R[] = []
    this.#calls++
    try {
      for (let at = 0; at < inputs.length; at += GROUP_SIZE) {
        this.#isContinuing = wasOpen
        const group = inputs.slice(at, at + GROUP_SIZE)
        this.topology.gathering.expect(group.length)
        const started = group.map(run)
        this.#isContinuing = false
        for (const settled of await Promise.allSettled(started)) {
          if (settled.status === 'rejected') throw settled.reason
          results.push(settled.value)
        }
      }
      return results
    } finally {
      this.#endCall()
    }
  }

  readonly #endCall = (): void => {
    if (--this.#calls === 0) this.#onIdle?.()
  }

  /** Sends an operation on a key, with retries. `stepAfter` judges the failures that the session does not understand. */
  async execute(
    call: Call,
    operation: Operation,
    stepAfter?: (failure: Failure) => Step | undefined,
  ): Promise<Success> {
    const { op, bucket, key } = operation
    const isHot = op === 'get' && this.#hotReads.note(bucket, key)
    const settings = this.settings.known(bucket)
    const stays = this.topology.discovers && staysWithSilentPrimary(operation, settings)
    const guard = op === 'get' ? null : new WriteGuard(this.#guardDeps, operation)
    const isConditional = hasCondition(operation)
    const joins = mayJoin(operation, settings) && !this.#meetsOtherWrites(operation)
    const gathers = joins && !stays ? this.#valueSizes.gatheringOf(operation) : undefined
    const route: GatheredRoute = { bucket, key, n: settings?.n, joins, stays, gathers }
    const leaseReads: Promise<Result>[] | null = op === 'get' && operation.leaseMs !== undefined ? [] : null
    const send: Request<Success>['send'] = (endpoint, timeoutMs, attempts) => {
      const next = guard?.nextAttempt(attempts.isInDoubt, timeoutMs, clock.now()) ?? operation
      if ('ok' in next) throw call.refused(next)
      const sent = this.#sender.send(endpoint, { call, attempts, operation: next, timeoutMs })
      leaseReads?.push(sent)
      return sent
    }
    const request: Request<Success> = {
      route: isHot ? null : route,
      isWrite: op !== 'get',
      isHedged: !stays,
      patienceMs: leaseReads === null ? 0 : LEASE_PATIENCE_MS,
      isQueued: true,
      guard,
      send: (endpoint, timeoutMs, attempts) =>
        attempts.isInDoubt && guard?.needsSettings === true
          ? this.settings
              .load(bucket, endpoint, timeoutMs)
              .then((failure) => failure ?? send(endpoint, timeoutMs, attempts))
          : send(endpoint, timeoutMs, attempts),
      stepAfter: (failure, now) => {
        if (isConditional) this.#noteRefusal(operation, failure, now)
        const verdict = guard?.onFailure(failure, now)
        if (!verdict) return this.#stepAfter(call, operation, failure) ?? stepAfter?.(failure)
        learn(this.#guardDeps, operation, verdict, now)
        return verdict.step
      },
    }
    let result: Success | undefined
    try {
      result = await withRetries(this.topology, call, request)
    } finally {
      guard?.end()
      if (leaseReads !== null) for (const sent of leaseReads) void this.#releaseUnused(operation, sent, result)
    }
    if (isConditional) this.#noteCondition(operation, result.receipt)
    this.#valueSizes.note(operation, result)
    const isAtomic = isLinearizable(result)
    if (isAtomic) this.warnings.checkAtomicWrite(operation)
    this.settings.noteAtomic(bucket, isAtomic)
    this.topology.noteRingVersion(result.receipt.ring)
    return result
  }

  /** Releases a lease that another attempt than the `used` one has got. Every caller would wait for it to expire. */
  async #releaseUnused({ bucket, key }: Operation, sent: Promise<Result>, used: Success | undefined): Promise<void> {
    try {
      const result = await sent
      const leaseToken = result.ok && result !== used ? result.lease?.token : undefined
      if (leaseToken === undefined) return
      const release: Operation = { op: 'release', bucket, key, leaseToken }
      await this.call(
        () => 'release of a lease',
        true,
        {},
        (call) => this.execute(call, release),
      )
    } catch {
      // The lease expires by itself.
    }
  }

  #noteRefusal(conditional: Operation, { code, receipt }: Failure, now: number): void {
    if (code === 'precondition-failed') this.#noteCondition(conditional, parseReceipt(receipt))
    // A write that has not got its key's turn has missed its quorum.
    if (code === 'precondition-failed' || code === 'quorum-not-met') this.#contendedKeys.note(conditional, now)
  }

  #stepAfter(call: Call, operation: Operation, { code, problem }: Failure): Step | undefined {
    if (code !== 'wrong-bucket-mode') return undefined
    if (problem?.['configured'] !== true) return 'fail'
    this.settings.noteMode(operation.bucket, problem['conflict'])
    // Do not retry a write in doubt: its earlier attempt was meant for the deleted bucket.
    return followsMode(operation) && !call.isInDoubt ? 'later' : 'fail'
  }

  /** Whether other clients are likely to write the key too, so that all the writes should meet at one node. */
  #meetsOtherWrites(operation: Operation): boolean {
    if (operation.op === 'increment') return this.#hotIncrements.note(operation.bucket, operation.key)
    return hasCondition(operation) && this.#contendedKeys.has(operation, clock.now())
  }

  /** The guarantee alone does not tell: in a bucket that reads one replica, an exact condition is `eventual` too. */
  #noteCondition({ bucket, r }: Operation, receipt: Receipt | null): void {
    if (receipt?.guarantee !== 'eventual') return
    const lowest = Math.min(receipt.required, r === 'one' ? 1 : Number(r) || Infinity)
    if (2 * lowest <= receipt.n) this.warnings.inexactCondition(bucket)
  }

  /** Sends a request that is safe to repeat to any node. `request` gets the time that the attempt has. */
  async json(call: Call, request: (timeoutMs: number) => HttpRequest): Promise<JsonReply['json']> {
    return (await this.reply(call, request)).json
  }

  /** Like `json`, but with the headers. */
  reply(call: Call, request: (timeoutMs: number) => HttpRequest): Promise<JsonReply> {
    const isWrite = request(call.timeoutMs).method !== 'GET'
    return withRetries<JsonReply>(this.topology, call, {
      route: null,
      isWrite,
      isHedged: !isWrite,
      send: async (endpoint, timeoutMs) => jsonReplyOf(await endpoint.send(request(timeoutMs), timeoutMs)),
    })
  }

  /**
   * Closes the session once its calls have ended. `finishWork` runs first, and may still make calls through
   * `continuing`.
   */
  close(finishWork?: () => Promise<unknown>): Promise<void> {
    this.#closed ??= (async () => {
      this.closing.abort()
      await finishWork?.()
      if (this.#calls > 0) await new Promise<void>((resolve) => (this.#onIdle = resolve))
      await this.topology.close()
    })()
    return this.#closed
  }
}

/**
 * Whether the operation may go to any primary replica, to share a batch with other calls (`routing/affinity.ts`).
 *
 * Atomic writes, changes of sets and maps, and lease requests may not, because they are cheapest on the key's first
 * primary replica. Neither may any other call in a bucket with eviction, the only kind that has leases: a replica
 * keeps the keys that are read through it, so a cache holds most if each key is read through one replica.
 */
function mayJoin(operation: Operation, settings: KnownSettings | undefined): boolean {
  const { op, content } = operation
  if (settings === undefined || settings.evicts || (content?.bytes.length ?? 0) > JOINED_BYTES_MAX) return false
  if (settings.isAtomic) return op === 'get'
  if (hasCondition(operation) && !settings.keepsVersions) return false
  return usesMajorities(operation, settings) && op !== 'update'
}

/**
 * Whether the operation waits for a silent primary replica, which may only be pausing, instead of failing over. It
 * waits if its quorum needs that replica anyway, because another node could only make the result sloppy. It also waits
 * if R or W is below a majority, in order to see the client's previous write, except in a cache, which prefers speed.
 */
function staysWithSilentPrimary(operation: Operation, settings: KnownSettings | undefined): boolean {
  if (settings === undefined || settings.isAtomic) return false
  const level = operation.op === 'get' ? (operation.r ?? settings.r) : (operation.w ?? settings.w)
  if (needsAllReplicas(level, settings.n)) return true
  return !settings.evicts && !usesMajorities(operation, settings)
}

/** Whether R and W are both majorities. If not, a call sees the client's previous write only through the same node. */
function usesMajorities({ r, w }: Operation, settings: KnownSettings): boolean {
  return isMajority(r ?? settings.r, settings.n) && isMajority(w ?? settings.w, settings.n)
}
