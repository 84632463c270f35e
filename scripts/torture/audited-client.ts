// A client that sends puts, gets and deletes through any serving node. It logs each write in the audit log as
// acknowledged, not applied or unknown, and checks each strict read against the log as soon as the response arrives.

import type { SeededRandom } from '../../src/simulator/machines/seeded-random.ts'
import type { Cluster } from '../harness/cluster.ts'
import {
  type Answer,
  isNotApplied,
  isStrict,
  kvPath,
  NoAnswer,
  problemCode,
  resendAfterPause,
} from '../harness/http-client.ts'
import type { NodeProcess } from '../harness/node-process.ts'
import { until } from '../harness/waiting.ts'
import { Audit, type Outcome, type Write } from './audit.ts'
import type { ScenarioOptions } from './scenario.ts'
import type { Verdict } from './verdict.ts'

export interface Done {
  readonly outcome: Outcome
  readonly context: string | null
  readonly siblings: number
  /** The problem code, the HTTP status, or the kind of connection failure. */
  readonly why: string
  /** The start of the error body, or the connection error's message. */
  readonly detail: string
}

export interface Read {
  readonly visible: readonly string[]
  readonly context: string | null
  readonly strict: boolean
}

export interface WriteOptions {
  readonly context?: string | null
  readonly idempotencyKey?: string
  readonly sloppy?: boolean
}

/** The fraction of sloppy puts that must be acknowledged while their coordinator can reach W nodes. */
const SLOPPY_SUCCESS_MIN = 0.999
const TIMEOUT_MS = 20_000
const NODE_TIMEOUT_MS = 3000
/** Outlasts the stalls of a node that shares its machine with other tests, which can take seconds. */
export const PATIENT_NODE_TIMEOUT_MS = 15_000
const FILLER = 'abcdefghijklmnopqrstuvwxyz012345'

export class AuditedClient {
  readonly cluster: Cluster
  readonly audit: Audit = new Audit()
  readonly verdict: Verdict
  readonly bucket: string = 'torture'
  readonly random: SeededRandom
  readonly #nodes: SeededRandom
  /** The `Quorate-Timeout` of each request. */
  nodeTimeoutMs: number
  /**
   * Identifies the current period during which the node has been able to reach W nodes, or returns null while it
   * cannot. A sloppy put that starts and ends within one period is expected to succeed.
   */
  reachOf: (node: NodeProcess) => string | null = (node) => (node.isHealthy ? node.incarnation : null)
  /** Returns the client-side timeout for the next request. */
  timeoutMs: () => number = () => TIMEOUT_MS
  /** Whether `anyNode` should skip this node. */
  avoids: (node: NodeProcess) => boolean = () => false
  /**
   * False while a node may have lost acknowledged writes without the cluster being able to detect it. Stale strict
   * reads are then counted instead of being reported as violations.
   */
  judgesFreshness = true
  /** Called for each unacknowledged write and each failed read. */
  onFailure: (node: NodeProcess, what: string) => void = () => {}
  /** Maps a key and a `Quorate-Version` header to the id of the write that received that version. */
  readonly #versions = new Map<string, string>()

  constructor(cluster: Cluster, { verdict, random, short }: ScenarioOptions) {
    this.cluster = cluster
    this.verdict = verdict
    this.random = random
    this.#nodes = random.fork('nodes')
    this.nodeTimeoutMs = short ? PATIENT_NODE_TIMEOUT_MS : NODE_TIMEOUT_MS
  }

  /** Waits until this many more writes are acknowledged. */
  untilWritten(count: number): Promise<void> {
    const enough = this.audit.acknowledgedCount + count
    return until('clients have written', () => this.audit.acknowledgedCount >= enough, 60_000)
  }

  anyNode(): NodeProcess {
    const serving = this.cluster.serving.filter((node) => !this.avoids(node))
    return serving.length === 0 ? this.cluster.node(0) : this.#nodes.pick(serving)
  }

  async write(write: Write, options: WriteOptions, node: NodeProcess = this.anyNode()): Promise<Done> {
    const headers: Record<string, string> = { 'quorate-timeout': String(this.nodeTimeoutMs) }
    if (options.context) headers['quorate-context'] = options.context
    if (options.idempotencyKey !== undefined) headers['idempotency-key'] = options.idempotencyKey
    if (options.sloppy === false) headers['quorate-sloppy'] = '?0'
    const path = kvPath(this.bucket, write.key)
    const timeoutMs = this.timeoutMs()
    const reach = this.reachOf(node)
    const startedAt = performance.now()
    this.audit.attempt(write)
    const send = (): Promise<Answer> =>
      write.kind === 'put'
        ? this.cluster.http.call(node.url, 'PUT', path, { headers, body: valueOf(write), timeoutMs })
        : this.cluster.http.call(node.url, 'DELETE', path, { headers, timeoutMs })
    const { strict, version, ...done } = await this.#attempt(options.idempotencyKey ? resendAfterPause(send) : send())
    // Deletes and idempotent writes read before they write, so the availability target for sloppy puts excludes them.
    const isPlain = write.kind === 'put' && options.sloppy !== false && options.idempotencyKey === undefined
    if (isPlain && reach !== null && reach === this.reachOf(node))
      this.#countSloppy(done, node, performance.now() - startedAt)
    if (done.outcome !== 'acknowledged') this.onFailure(node, `${write.kind} ${write.id}: ${done.why} ${done.detail}`)
    if (version !== null) this.#named(version, write)
    return this.#booked(write, done, strict, options)
  }

  /** Checks G3: a dot is never reused for another write. */
  #named(version: string, { id, key }: Write): void {
    const before = this.#versions.get(`${key} ${version}`)
    this.verdict.hold(
      before === undefined || before === id,
      `${key}: version ${version} was given to both ${before} and ${id}`,
    )
    this.#versions.set(`${key} ${version}`, id)
  }

  #countSloppy(done: Done, node: NodeProcess, tookMs: number): void {
    const { sloppy } = this.verdict
    sloppy.sent++
    if (done.outcome === 'acknowledged') sloppy.acknowledged++
    else {
      this.verdict.count(`  sloppy puts while ${node.name} could reach W nodes: ${done.outcome}, ${done.why}`)
      const since = `${node.name} was started or signaled ${Math.round(node.incarnationMs)} ms ago`
      const others = this.cluster.nodes.filter(({ isHealthy }) => !isHealthy).map(({ name }) => name)
      const description = `${done.outcome}, ${done.detail}; after ${Math.round(tookMs)} ms; ${since}; not serving: ${others.join()}`
      if (sloppy.sent - sloppy.acknowledged <= 5)
        this.verdict.metrics[`sloppy put that failed (${sloppy.sent - sloppy.acknowledged})`] = description
    }
  }

  /** Adds the write totals to the verdict and checks the success rate of sloppy puts. Call it at the end of a run. */
  book(): void {
    const { verdict, audit } = this
    const { acknowledged: stored, failed, unknown } = audit.tally
    verdict.writes.acknowledged += stored
    verdict.writes.failed += failed
    verdict.writes.unknown += unknown
    const { sent, acknowledged } = verdict.sloppy
    verdict.hold(
      acknowledged >= SLOPPY_SUCCESS_MIN * sent,
      `${sent - acknowledged} of ${sent} sloppy puts failed on coordinators that could reach W nodes`,
    )
  }

  /**
   * Logs an attempt's outcome. All attempts of an idempotent write are one write, so a later attempt cannot undo an
   * acknowledgement or turn an unknown outcome into `not-applied`.
   */
  #booked(write: Write, done: Done, strict: boolean, options: WriteOptions): Done {
    const before = write.outcome
    const keepsOutcome = before === 'acknowledged' || (before === 'unknown' && done.outcome === 'not-applied')
    const outcome = options.idempotencyKey !== undefined && keepsOutcome ? before : done.outcome
    this.audit.end(write, outcome, strict)
    this.verdict.count(`${write.kind}s ${done.outcome}`)
    if (done.outcome !== 'acknowledged')
      this.verdict.count(`  ${options.sloppy === false ? 'primaries only' : 'sloppy'}, because ${done.why}`)
    return done
  }

  /** Reads a key, or returns null if the read fails. The result must reflect all that `options.context` covers. */
  async read(
    key: string,
    options: { readonly context?: string | null; readonly node?: NodeProcess; readonly strictly?: boolean } = {},
  ): Promise<Read | null> {
    const { audit, verdict, cluster } = this
    const node = options.node ?? this.anyNode()
    const headers: Record<string, string> = { 'quorate-timeout': String(this.nodeTimeoutMs) }
    if (options.context) headers['quorate-context'] = options.context
    if (options.strictly !== false) headers['quorate-sloppy'] = '?0'
    const wanted = audit.freshNow(key)
    const { judgesFreshness } = this
    const request = { headers, timeoutMs: this.timeoutMs() }
    const answer = await cluster.http.tryCall(node.url, 'GET', kvPath(this.bucket, key), request)
    const visible = answer === null ? null : visibleOf(answer)
    if (answer === null || visible === null) {
      const why = answer === null ? 'no answer' : (problemCode(answer) ?? String(answer.status))
      verdict.count('reads failed')
      this.onFailure(node, `get ${key}: ${why} ${answer?.body.toString() ?? ''}`)
      if (answer !== null && answer.status !== 503)
        verdict.violate(`${key}: a read through ${node.name} answered ${answer.status} ${why}`)
      return null
    }
    const strict = isStrict(answer)
    verdict.count(strict ? 'strict reads' : 'other reads')
    if (strict) {
      for (const wrong of audit.judge(key, visible, wanted)) {
        if (judgesFreshness && this.judgesFreshness) verdict.violate(`strict read through ${node.name}: ${wrong}`)
        else verdict.count('stale strict reads while a node may have lost data undetected')
      }
      audit.noteStrictRead(key, new Set(visible))
    }
    return { visible, context: answer.headers['quorate-context'] ?? null, strict }
  }

  async #attempt(sent: Promise<Answer>): Promise<Done & { readonly strict: boolean; readonly version: string | null }> {
    let answer: Answer
    try {
      answer = await sent
    } catch (error) {
      if (!(error instanceof NoAnswer)) throw error
      const outcome = error.sent ? 'unknown' : 'not-applied'
      return {
        outcome,
        context: null,
        siblings: 0,
        why: error.sent ? `the connection broke (${error.code})` : 'no connection',
        detail: error.message,
        strict: false,
        version: null,
      }
    }
    const { status, headers } = answer
    const code = problemCode(answer)
    if (status >= 500 && status !== 503 && status !== 507)
      this.verdict.violate(`a write was answered with ${status} ${code}`)
    return {
      outcome: status < 300 ? 'acknowledged' : isNotApplied(answer) ? 'not-applied' : 'unknown',
      context: headers['quorate-context'] ?? null,
      siblings: Number(headers['quorate-siblings'] ?? 0),
      why: code ?? String(status),
      detail: status < 300 ? '' : answer.body.toString().slice(0, 600),
      strict: isStrict(answer),
      version: status < 300 ? (headers['quorate-version'] ?? null) : null,
    }
  }
}

export function valueOf(write: Write): string {
  // The size (up to 1500 bytes) is derived from the write itself, so that a retry sends the same bytes.
  const size =
    (write.id.length * 131 + write.saw.size * 17 + (write.id.codePointAt(write.id.length - 1) ?? 0) * 29) % 1500
  return `${write.id}\n${FILLER.repeat(Math.ceil(size / FILLER.length)).slice(0, size)}`
}

/** The ids of the writes in a read response, or null for an error response. */
export function visibleOf({ status, body }: Answer): readonly string[] | null {
  if (status === 200) return [idOf(body.toString())]
  if (status === 404) return []
  if (status !== 300) return null
  const listing = JSON.parse(body.toString()) as { readonly siblings: readonly { readonly text?: string }[] }
  return listing.siblings.map((sibling) => idOf(sibling.text ?? '(no text)'))
}

function idOf(text: string): string {
  return text.split('\n', 1)[0] ?? ''
}
