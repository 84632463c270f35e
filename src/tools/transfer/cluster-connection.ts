// A transfer's connection to a cluster. The client's `Topology` holds the addresses and circuit breakers, and its
// `withRetries` chooses the node for each attempt and backs off. This file adds the time limit for retries, which
// counts from the first failure and may be infinite, and the error messages for wrong addresses.
//
// Invariant: a connection serves one cluster. Each request carries the cluster's id, so that a node of another cluster
// refuses it.

import { setMaxListeners } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import { onAbort } from '../../clients/client/abort.ts'
import { Call } from '../../clients/client/routing/call.ts'
import type { Endpoint } from '../../clients/client/routing/endpoint.ts'
import { QuorateError, UnavailableError } from '../../clients/client/errors/errors.ts'
import { failureOfResponse, type HttpRequest } from '../../clients/client/transport/http.ts'
import type { Failure } from '../../clients/client/operations.ts'
import { OTHER_CLUSTER, PROBE_TIMEOUT_MS } from '../../clients/client/routing/probes.ts'
import type { Route } from '../../clients/client/retries/attempts.ts'
import { backOff, withRetries } from '../../clients/client/routing/retry.ts'
import { clock } from '../../clients/client/time.ts'
import { Topology } from '../../clients/client/routing/topology.ts'
import { ClusterAgent } from '../command/agent.ts'
import { type Answer, answerOf, bodyIn, expectJson, failure as errorOf } from '../command/answers.ts'
import type { Credentials } from '../command/credentials.ts'
import { CommandError, UsageError } from '../command/exit-status.ts'
import { BODY, type BodyCheck } from '../command/bodies.ts'
import type { ClusterStatus } from '../../support/schemas/status.ts'
import { escapeText } from '../command/text.ts'
import { noAnswer } from '../command/wrong-endpoint.ts'
import { Attempt, type Cluster, explain } from './attempt.ts'
import { SeenLosses } from './seen-losses.ts'

interface Request extends HttpRequest {
  /** Sent as the body, with its content type. */
  readonly json?: unknown
}

/** The bounds of a request's timeout. It limits the wait for a node that is up, and then the wait for its answer. */
const TIMEOUT_MS_MIN = 10_000
const TIMEOUT_MS_MAX = 30_000
/** The pause after the client has given up on all addresses, which it does at once if no certificate is valid. */
const UNAVAILABLE_PAUSE_MS = 500
/** How long the other addresses may still answer, once one has led to the cluster that the caller knows. */
const OTHER_PROBES_MS = 1000

/** The addresses lead to another cluster than at the start. */
export class ReplacedError extends CommandError {}

export class ClusterConnection implements Cluster, AsyncDisposable {
  clusterId = ''
  hasLowPriority = false
  readonly losses: SeenLosses = new SeenLosses()
  /** The number of requests and records that were sent again. */
  retries = 0
  /** Gets the reason of a failure that is retried. */
  onRetry: ((reason: string) => void) | null = null
  readonly proxy: string | null
  readonly timeoutMs: number
  /** `--retry-for`. An archive shortens it for buckets that keep failing. */
  retryMs: number
  readonly #agent: ClusterAgent
  readonly #topology: Topology
  /**
   * The first probes of the members. Later probes are not awaited, because a silent member would use up each one's
   * timeout.
   */
  #firstProbes: Promise<unknown> | undefined
  readonly #aborted = new AbortController()
  readonly signal: AbortSignal = this.#aborted.signal

  /**
   * Fails at once if none of the addresses leads to a node, or if they lead to several clusters. Passes a message about
   * each address without a node to `warn`. A caller that connects again and again gives `knownId`, so that a frozen
   * node does not cost it a timeout each time.
   */
  static async open(
    origins: readonly string[],
    credentials: Credentials,
    retryMs: number,
    warn: (line: string) => void,
    knownId?: string,
  ): Promise<ClusterConnection> {
    const connection = new ClusterConnection(origins, credentials, retryMs)
    try {
      connection.clusterId = await connection.#identify(warn, knownId)
      return connection
    } catch (error) {
      await connection[Symbol.asyncDispose]()
      throw error
    }
  }

  private constructor(origins: readonly string[], credentials: Credentials, retryMs: number) {
    this.#agent = new ClusterAgent(origins, credentials)
    this.proxy = this.#agent.proxy
    this.#topology = new Topology([...new Set(origins)], this.#agent.options, () => this.noteReplaced())
    this.retryMs = retryMs
    this.timeoutMs = Math.min(TIMEOUT_MS_MAX, Math.max(TIMEOUT_MS_MIN, retryMs))
    // Every request in flight listens to this signal, which would exceed the default limit on listeners.
    setMaxListeners(0, this.signal)
  }

  async #identify(warn: (line: string) => void, knownId: string | undefined): Promise<string> {
    // The user sees no report of these retries, so they end even if `--retry-for` is infinite.
    const call = this.#call(this.retryMs === Infinity ? TIMEOUT_MS_MAX : this.retryMs)
    for (let round = 0; ; round++) {
      const probes = await probeAll(this.#topology.seeds, this.proxy, knownId)
      const [first, ...others] = probes.filter((one) => 'id' in one)
      const failed = probes.filter((one) => 'error' in one)
      if (first !== undefined) {
        const other = others.find(({ id }) => id !== first.id)
        if (other) throw new UsageError(`${first.url} and ${other.url} are nodes of different clusters; remove one`)
        for (const { error } of failed) warn(error.message)
        for (const { cluster } of [first, ...others]) this.losses.note(cluster)
        return first.id
      }
      const error = new CommandError(failed.map((one) => one.error.message).join('\n'), failed[0]?.error.status)
      if (!failed.some(({ mayPass }) => mayPass)) throw error
      await backOff(call, round).catch(() => Promise.reject(error))
    }
  }

  get placement(): Pick<Topology, 'memberCount' | 'primariesOf'> {
    return this.#topology
  }

  /**
   * Creates a client `Call` without running it, so its deadline ends the waits between attempts but interrupts no
   * attempt.
   */
  #call(timeoutMs: number): Call {
    return new Call({ describe: () => 'the request', isWrite: false, timeoutMs, signal: this.signal }, this.#topology)
  }

  /**
   * Repeats `work` while it returns failures, one for each request or record that needs another attempt. Returns null
   * once there are none. If the number of failures has not fallen for `retryMs`, it gives up and returns the last one.
   * With a `route`, the primary replicas of that key are tried first.
   */
  async retry(
    work: (attempt: Attempt) => Promise<readonly Failure[]>,
    retryMs: number = this.retryMs,
    route: Route | null = null,
  ): Promise<Failure | null> {
    let attempts = 0
    let giveUpAt: number | undefined
    let fewestFailures = Infinity
    const mayRetry = ({ message }: Failure, count: number): boolean => {
      giveUpAt ??= performance.now() + retryMs
      if (performance.now() >= giveUpAt) return false
      this.retries += count
      this.onRetry?.(message)
      return true
    }
    const send = async (endpoint: Endpoint): Promise<{ ok: true; last: Failure | null } | Failure> => {
      const failures = await work(new Attempt(this, endpoint, attempts++))
      const last = failures.find(({ fault }) => fault === 'node') ?? failures[0] ?? null
      // A rate refuses a batch with conditional deletes only in part. The rest is sent again, and waits in `Attempt.send`.
      if (last !== null && failures.every(({ fault }) => fault === 'rate')) return delay(100).then(() => send(endpoint))
      // Progress restarts the time limit: a node that is short of CPU time may accept only a few records per attempt.
      if (attempts > 1 && failures.length < fewestFailures) giveUpAt = undefined
      fewestFailures = Math.min(fewestFailures, failures.length)
      // The next attempt may need fewer replicas, so only an overloaded node's Retry-After delays it.
      if (last !== null && mayRetry(last, failures.length))
        return last.fault === 'busy' ? last : { ...last, retryAfterMs: 0 }
      if (last?.fault === 'node') endpoint.failed(last)
      return { ok: true, last }
    }
    // A call has a deadline, so a long outage takes one call after another.
    for (;;) {
      this.signal.throwIfAborted()
      const leftMs = Math.ceil((giveUpAt ?? Infinity) - performance.now())
      const call = this.#call(Math.min(this.timeoutMs, Math.max(PROBE_TIMEOUT_MS, leftMs)))
      const stopListening = onAbort(this.signal, () => call.abort())
      try {
        return (await withRetries(this.#topology, call, { route, isWrite: false, send })).last
      } catch (error) {
        const failure = this.#outageOf(error)
        if (!mayRetry(failure, 1)) return failure
        await call.pause(UNAVAILABLE_PAUSE_MS)
      } finally {
        stopListening()
      }
    }
  }

  /** Converts an error that says that no node is available now into a failure to retry. Throws for any other error. */
  #outageOf(error: unknown): Failure {
    if (!(error instanceof QuorateError)) throw error
    if (this.#topology.seeds.some(({ lastFailure }) => lastFailure === OTHER_CLUSTER) && error.status === undefined)
      this.noteReplaced()
    this.signal.throwIfAborted()
    const message = escapeText(error.message)
    if (!(error instanceof UnavailableError)) throw new CommandError(message)
    return { ok: false, code: error.code, message, outcome: 'not-applied', fault: 'node' }
  }

  /** Repeats a request while it fails for a reason that may be temporary, and returns the last answer. */
  async ask(request: Request | ((attempt: Attempt) => Request), retryMs?: number, route?: Route): Promise<Answer> {
    let answer: Answer | undefined
    const last = await this.retry(
      async (attempt) => {
        const { json, ...plain } = typeof request === 'function' ? request(attempt) : request
        const headers = { ...plain.headers, 'content-type': 'application/json' }
        const response = await attempt.send(
          json === undefined ? plain : { ...plain, headers, body: JSON.stringify(json) },
        )
        answer = undefined
        if (!response.ok) return [response]
        answer = attempt.answerOf(response)
        if (answer.status < 400) return []
        const failure = explain(failureOfResponse(response), answer)
        return failure.fault === 'request' ? [] : [{ ...failure, message: errorOf(answer).message }]
      },
      retryMs,
      route,
    )
    if (answer === undefined) throw new CommandError(last?.message ?? '')
    return answer
  }

  /** Gets the body of a resource. The node at `origin` is asked first. */
  async get<Body>(path: string, isExpected: BodyCheck<Body>, origin?: string): Promise<Body> {
    const request = { method: 'GET', path } as const
    const endpoint = this.#topology.endpoints.find(({ url }) => url === origin)
    if (endpoint !== undefined) {
      const response = await new Attempt(this, endpoint, 0).send(request)
      if (response.ok && response.status === 200)
        return expectJson(answerOf(endpoint.url, response, this.proxy), isExpected)
    }
    return expectJson(await this.askWithQuorum(path), isExpected)
  }

  /**
   * Gets a resource that a node serves from its own tables, such as a bucket's settings. A node that is cut off has
   * missed the latest changes, so its answer is used only if no node has a quorum.
   */
  async askWithQuorum(path: string): Promise<Answer> {
    const get = (endpoint: Endpoint, path: string) => new Attempt(this, endpoint, 0).send({ method: 'GET', path })
    const hasQuorum = (endpoint: Endpoint): Promise<boolean> =>
      get(endpoint, '/readyz?quorum=true').then((response) => response.ok && response.status !== 503)
    const answer = await this.ask({ method: 'GET', path })
    const { endpoints, probes } = this.#topology
    const asked = endpoints.find(({ url }) => url === answer.origin)
    if (asked === undefined || endpoints.length === 1 || (await hasQuorum(asked))) return answer
    await (this.#firstProbes ??= Promise.all(probes))
    for (const other of endpoints) {
      if (other === asked || !other.isUsable(clock.now()) || !(await hasQuorum(other))) continue
      const response = await get(other, path)
      if (response.ok && response.status === 200) return answerOf(other.url, response, this.proxy)
    }
    return answer
  }

  /** Asks every node that is in use once, and returns the successful answers. */
  async askEach(path: string): Promise<Answer[]> {
    const ask = async (endpoint: Endpoint): Promise<Answer[]> => {
      const attempt = new Attempt(this, endpoint, 0)
      const response = await attempt.send({ method: 'GET', path })
      if (!response.ok) endpoint.failed(response)
      return response.ok && response.status === 200 ? [attempt.answerOf(response)] : []
    }
    const usable = this.#topology.endpoints.filter((endpoint) => endpoint.isUsable(clock.now()))
    return (await Promise.all(usable.map(ask))).flat()
  }

  /** Throws a ReplacedError unless the cluster is still the same. Returns its description. */
  async confirm(): Promise<ClusterStatus> {
    const cluster = await this.get('/v1/cluster', BODY.cluster)
    if (cluster.id !== this.clusterId) this.noteReplaced()
    this.losses.note(cluster)
    this.signal.throwIfAborted()
    return cluster
  }

  noteReplaced(): void {
    const origins = this.#topology.seeds.map(({ url }) => url).join()
    const message = `the cluster ${escapeText(this.clusterId)} at ${origins} was replaced by a different cluster while this command ran; if that is intended, run the command again from the start`
    this.#aborted.abort(new ReplacedError(message))
  }

  /** Makes the requests in flight and all later ones throw a CommandError. */
  abort(): void {
    this.#aborted.abort(new CommandError('the request was aborted'))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.abort()
    await this.#topology.close()
    await this.#agent[Symbol.asyncDispose]()
  }
}

type Probe =
  | { readonly id: string; readonly url: string; readonly cluster: ClusterStatus }
  | { readonly error: CommandError; readonly mayPass: boolean }

/** Leaves out the addresses that stay silent after one has led to the cluster `knownId`. */
async function probeAll(seeds: readonly Endpoint[], proxy: string | null, knownId?: string): Promise<Probe[]> {
  const probes = new Map<Endpoint, Probe>()
  const known = Promise.withResolvers<void>()
  const ask = async (seed: Endpoint): Promise<void> => {
    const found = await probe(seed, proxy)
    probes.set(seed, found)
    if ('id' in found && found.id === knownId) known.resolve()
  }
  const impatience = known.promise.then(() => delay(OTHER_PROBES_MS, null, { ref: false }))
  await Promise.race([Promise.all(seeds.map(ask)), impatience])
  return seeds.flatMap((seed) => probes.get(seed) ?? [])
}

async function probe(endpoint: Endpoint, proxy: string | null): Promise<Probe> {
  const { url } = endpoint
  const response = await endpoint.send({ method: 'GET', path: '/v1/cluster' }, TIMEOUT_MS_MIN)
  if (!response.ok) return { error: new CommandError(noAnswer(url, response.cause, proxy)), mayPass: false }
  const answer = answerOf(url, response, proxy)
  const cluster = bodyIn(answer, BODY.cluster)
  if (cluster !== null) return { id: cluster.id, url, cluster }
  const { fault, code } = explain(failureOfResponse(response), answer)
  return { error: errorOf(answer), mayPass: fault !== 'request' && code !== 'tls-required' }
}
