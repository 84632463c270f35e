// Sends one client's requests to a coordinator and passes the outcomes to the checkers and to the client's memory. It
// also checks that responses arrive on time (G11). A key's `busy` count is the number of requests in progress on it.

import { storedNameOf } from '../../core/bucket-generation.ts'
import type { Coordinator } from './coordinator-of.ts'
import type {
  Deleted,
  DeleteOptions,
  Failure,
  Found,
  GetOptions,
  LeaseReadOptions,
  LeaseReadOutcome,
  ListOutcome,
  NotFound,
  PutOptions,
  Stored,
  Touched,
  TouchOptions,
  TouchOutcome,
} from '../../dynamo/coordinator/operations.ts'
import { ask } from './ask.ts'
import { checkIntact } from '../checkers/disks/intact.ts'
import type { Grant } from '../checkers/caches/leases.ts'
import { checkLines, checkListing, expectListed, listingStart } from '../checkers/buckets/listing.ts'
import { rejectionOf } from './front-end.ts'
import { type KeyHistory, WriteRecord } from '../evidence/history.ts'
import type { Observation } from '../evidence/observation.ts'
import type { Observed, ObservedFailure, WriteAdmission } from '../evidence/observed-operation.ts'
import { describeOptions, describeOutcome } from '../reports/describe.ts'
import type { Host } from '../simulated-cluster.ts'
import { TouchRecord } from '../evidence/touch-record.ts'
import { tally, type World } from '../world.ts'
import type { Memory } from './memory.ts'
import { LARGE_QUOTA_BYTES } from '../plans/quota-plan.ts'
import { PipelinedCalls } from './pipelined-calls.ts'

/** A PUT, which may be sent more than once. */
export interface PutRequest {
  readonly key: KeyHistory
  readonly write: WriteRecord
  readonly options: PutOptions
}

type KeyRequest = Pick<ObservedFailure, 'kind' | 'key' | 'write' | 'options'>
type Answer = Found | NotFound | Stored | Deleted | Touched

const ANSWERS: ReadonlySet<string> = new Set<Answer['type']>(['found', 'not-found', 'stored', 'deleted', 'touched'])

/** How long after the request's timeout a client gives up on the connection. */
const TIMEOUT_MS = 2500
/** How late a response may be, because request timers are coarse. */
const LATE_MS = 100
const LIST_TIMEOUT_MS = 1500
const PAGES_MAX = 200

export class Requests {
  readonly #client: string
  readonly #world: World
  readonly #observation: Observation
  readonly #memory: Memory
  readonly #pipeline: PipelinedCalls
  count = 0

  constructor(client: string, world: World, observation: Observation, memory: Memory) {
    this.#client = client
    this.#world = world
    this.#observation = observation
    this.#memory = memory
    this.#pipeline = new PipelinedCalls(world)
  }

  put(request: PutRequest, host: Host): Promise<void> {
    const { key, write, options } = request
    const start = (coordinator: Coordinator): Promise<Stored | Failure> => coordinator.put(options)
    // Earlier attempts were reported as not applied, but this one may be applied.
    if (write.fate === 'void') write.fate = 'pending'
    return this.#send({ kind: 'put', key, write, options }, host, start, (observed, outcome) => {
      this.#observation.written({ ...observed, write, options, outcome })
      this.#memory.learn(key, outcome.context)
    })
  }

  /** Returns null if the read failed. */
  async get(key: KeyHistory, options: GetOptions, host: Host): Promise<Found | NotFound | null> {
    const start = (coordinator: Coordinator): Promise<Found | NotFound | Failure> => coordinator.get(options)
    let answer: Found | NotFound | null = null
    await this.#send({ kind: 'get', key, write: null, options }, host, start, (observed, outcome) => {
      answer = outcome
      this.#observation.read({ ...observed, options, outcome })
      this.#memory.learn(key, outcome.context)
      this.#memory.of(key).etag = outcome.type === 'found' ? outcome.etag : null
    })
    return answer
  }

  /** Returns the grant, if the read got one. Only a strict answer is checked as a read: the others may be stale. */
  async leaseRead(key: KeyHistory, options: LeaseReadOptions, host: Host): Promise<Grant | null> {
    const start = (coordinator: Coordinator): Promise<LeaseReadOutcome> => coordinator.leaseRead(options)
    let grant: Grant | null = null
    await this.#send<Exclude<LeaseReadOutcome, Failure>>(
      { kind: 'get', key, write: null, options },
      host,
      start,
      (observed, outcome) => {
        const { granted, isStale } = outcome.lease
        tally(this.#world.operations, `lease read ${isStale ? 'stale' : outcome.type}${granted ? ' granted' : ''}`)
        if (granted) grant = { lease: granted, at: observed.endedAt }
        if (outcome.receipt.guarantee === 'strict') this.#observation.read({ ...observed, options, outcome })
        else if (outcome.type === 'found')
          for (const version of outcome.versions) checkIntact(this.#world, key, version, 'a lease read')
      },
    )
    return grant
  }

  async delete(key: KeyHistory, given: DeleteOptions, host: Host): Promise<WriteRecord> {
    const id = `${this.#client}-x${this.count}`
    const context = given.context === undefined || given.context === 'latest' ? null : given.context.seen
    const startedAt = this.#world.cluster.time.now
    const write = new WriteRecord({ id, kind: 'delete', startedAt, ttlMs: null, context, hasToken: false })
    write.isLeaseWrite = given.lease !== undefined
    key.noteAsked(write)
    const options = { ...given, trace: id }
    const start = (coordinator: Coordinator): Promise<Deleted | Failure> => coordinator.delete(options)
    await this.#send({ kind: 'delete', key, write, options }, host, start, (observed, outcome) => {
      this.#observation.written({ ...observed, write, options, outcome })
      this.#memory.learn(key, outcome.context)
    })
    return write
  }

  async touch(key: KeyHistory, given: TouchOptions, host: Host): Promise<void> {
    const { cluster, operations } = this.#world
    const touch = new TouchRecord(`${this.#client}-t${this.count}`, cluster.time.now, given.ttlMs)
    key.touches.push(touch)
    const options = { ...given, trace: touch.id }
    const start = async (coordinator: Coordinator): Promise<TouchOutcome> => {
      const outcome = await coordinator.touch(options)
      touch.isVoid = isFailure(outcome) && !('outcome' in outcome && outcome.outcome === 'unknown')
      return outcome
    }
    await this.#send<Touched | NotFound>(
      { kind: 'touch', key, write: null, options },
      host,
      start,
      (observed, outcome) => {
        const { guarantee, required } = outcome.receipt
        tally(operations, `touch ${outcome.type} ${guarantee}`)
        touch.endedAt = observed.endedAt
        touch.strict = outcome.type === 'touched' && guarantee === 'strict'
        // A touch that finds nothing reports, like a read, that the key is absent.
        if (outcome.type === 'not-found')
          this.#observation.read({ ...observed, options: { ...options, r: required }, outcome })
        else key.noteNamed(outcome.context.seen)
        this.#memory.learn(key, outcome.context)
      },
    )
  }

  async list(bucket: string, limit: number, host: Host): Promise<void> {
    const keys = this.#world.history.ofBucket(bucket)
    for (const key of keys) key.busy++
    await this.#pages(bucket, limit, host)
    for (const key of keys) key.busy--
  }

  async #pages(bucket: string, limit: number, host: Host): Promise<void> {
    const expected = expectListed(this.#world, bucket)
    const begun = listingStart(this.#world, bucket)
    const listed: string[] = []
    let isResyncing = false
    let cursor: string | null = null
    const request = { bucket, prefix: '', limit, timeoutMs: LIST_TIMEOUT_MS, lines: { from: 0, to: Infinity } }
    for (let page = 0; page < PAGES_MAX; page++) {
      const start = (coordinator: Coordinator): Promise<ListOutcome> => coordinator.list({ ...request, cursor })
      const outcome: ListOutcome | null = await this.#ask(host, LIST_TIMEOUT_MS, start, `list ${bucket}`)
      tally(this.#world.operations, `list ${outcome?.type ?? 'broken'}`)
      if (outcome?.type !== 'page') return
      checkLines(this.#world, bucket, outcome, begun)
      listed.push(...outcome.keys)
      if (outcome.resyncing) isResyncing = true
      cursor = outcome.cursor
      if (!outcome.more) return checkListing(this.#world, bucket, host.name, expected, listed, isResyncing)
    }
    this.#world.violations.add('listing', `the listing of ${bucket} through ${host.name} does not end`)
  }

  /**
   * Sends a request on one key. The checkers get the outcome and the state at the request's start. `answered` is called
   * on success.
   */
  async #send<A extends Answer>(
    request: KeyRequest,
    host: Host,
    start: (coordinator: Coordinator) => Promise<A | Failure>,
    answered: (observed: Observed, outcome: A) => void,
  ): Promise<void> {
    const { kind, key, write, options } = request
    const before = this.#observation.before(key)
    const ringNow = (): Observed['ring'] => host.node?.components?.clusterViewCache.current()?.ring
    const ringAtStart = ringNow()
    const admissionSoFar = watchAdmission(host, key.bucket)
    if (write) write.open++
    key.busy++
    const end = { at: Infinity }
    if ('precondition' in options) key.conditionalEnds.push(end)
    if (write) write.isConditional = 'precondition' in options
    if (write && 'timestamp' in options)
      write.datedAfter = typeof options.context === 'object' ? options.context.timestamp : 0
    const what = `${kind} ${key.name}${write ? ` ${write.id}` : ''}`
    const outcome = await this.#ask(host, options.timeoutMs, start, what, describeOptions(options))
    if (write) write.open--
    key.busy--
    end.at = this.#world.cluster.time.now
    const ring = ringNow() === ringAtStart ? ringAtStart : undefined
    const observed = { ...before, key, ring, host: host.name, endedAt: end.at, admission: admissionSoFar?.() }
    const hasStarted = outcome !== null && !(isFailure(outcome) && rejectionOf(outcome))
    if (kind !== 'get' && hasStarted) key.writtenThrough.set(host.name, observed.endedAt)
    if (outcome === null) this.#observation.broken(kind, write, observed.endedAt)
    else if (isFailure(outcome)) this.#observation.failed({ ...observed, kind, write, options, outcome })
    else answered(observed, outcome)
  }

  /** Returns null if the connection broke or no response arrived. */
  async #ask<T extends Answer | Failure | ListOutcome>(
    host: Host,
    timeoutMs: number,
    start: (coordinator: Coordinator) => Promise<T>,
    what: string,
    how = '',
  ): Promise<T | null> {
    const { cluster, trace, violations } = this.#world
    const { front } = host
    if (!front || !host.serving) return null
    this.count++
    trace(`${this.#client} → ${host.name} ${what}${how}`)
    const startedAt = cluster.time.now
    const waits = front.waits
    const send = (): Promise<T> => start(this.#pipeline.to(front.operations))
    const outcome = await ask(this.#world, host, timeoutMs + TIMEOUT_MS, send)
    const tookMs = cluster.time.now - startedAt
    const isLate = outcome === null || tookMs > timeoutMs + LATE_MS
    const isJudged = violations.judges(
      'G11 response times',
      isLate && !this.#observation.stability.isClearSince(host.name, startedAt) && 'the coordinator had a fault',
      isLate && front.waits > waits && 'the coordinator was overloaded',
    )
    if (isLate && isJudged)
      violations.add(
        'G11',
        `${host.name} ${outcome ? 'answered' : 'had not answered'} ${what} after ${tookMs.toFixed(0)} ms of ${timeoutMs}`,
      )
    trace(`${this.#client} ← ${host.name} ${what}: ${describeOutcome(outcome)}`)
    return outcome
  }
}

/** Call when an operation begins, and call the result when it ends. Null if the host is down. */
function watchAdmission({ node }: Host, bucket: string): (() => WriteAdmission) | null {
  if (!node?.components) return null
  const { buckets, quotaCheck } = node.components
  const entry = buckets.entryOf(bucket)
  const standbyEpoch = buckets.standbyEpochOf(bucket)
  const stored = storedNameOf(bucket, buckets.generationOf(bucket))
  const callsWhileFull = quotaCheck.callsWhileFull(stored)
  const mayStartFull = (entry.settings.quotaBytes ?? Infinity) < LARGE_QUOTA_BYTES
  return () => ({
    isStandby: entry.settings.standby,
    standbyEpoch,
    hasStandbyChanged: buckets.standbyEpochOf(bucket) !== standbyEpoch,
    mayBeFull: mayStartFull || buckets.entryOf(bucket) !== entry,
    // The count ends with the quota.
    wasFoundFull:
      quotaCheck.callsWhileFull(stored) !== callsWhileFull ||
      (mayStartFull && buckets.entryOf(bucket).settings.quotaBytes === null),
  })
}

function isFailure(outcome: Answer | Failure): outcome is Failure {
  return !ANSWERS.has(outcome.type)
}
