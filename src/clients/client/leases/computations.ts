// Runs `getOrCompute`. Concurrent calls for one key share one execution, called a flight as in Go's singleflight: the
// lease reads, the wait for another holder, and the computation. A flight yields bytes, so that each caller decodes a
// value of its own.
//
// A cached value that the caller cannot decode is a miss. A node grants no lease for a key that has a fresh value, so the
// flight first deletes it.
//
// Invariant: a call shares no flight that began before a write of the key by this client. If it joins a computation
// whose lease write is then refused, it starts over, because the write that voided the lease may have preceded the call.

import { shownKey } from '../arguments.ts'
import { onAbort } from '../abort.ts'
import type { Call } from '../routing/call.ts'
import { AbortError, AuthError, ClosedError, InvalidRequestError, isConflict } from '../errors/errors.ts'
import { sendLeaseRequest } from '../keys/key-operations.ts'
import {
  type Content,
  keyId,
  NO_META,
  NO_VALUES,
  type Operation,
  type StoredSibling,
  type Success,
} from '../operations.ts'
import type { Session } from '../session/session.ts'
import { clearInterval, clearTimeout, clock, setInterval, setTimeout, sleep } from '../time.ts'

export interface Computation {
  /** The lease read. */
  readonly get: Operation & { readonly leaseMs: number }
  /** The lease write, without its content and token. */
  readonly put: Operation
  /** Runs the user's function and encodes its result. */
  readonly compute: () => Promise<Content | undefined>
  /** Whether the caller can decode the cached values. */
  readonly canDecode: (values: readonly StoredSibling[]) => Promise<boolean>
  /** The time limit of each request. */
  readonly timeoutMs: number | undefined
  readonly signal: AbortSignal | undefined
  readonly onError: ((error: unknown) => void) | undefined
}

type Outcome =
  | { readonly type: 'value' | 'outdated'; readonly values: readonly StoredSibling[] }
  | { readonly type: 'threw'; readonly error: unknown }

interface FlightState {
  callers: number
  isComputing: boolean
}

interface Flight {
  readonly state: FlightState
  readonly outcome: Promise<Outcome>
}

/** The most lease reads that wait at nodes at once. Each occupies a connection, so further flights poll instead. */
const WAITING_REQUESTS_MAX = 32
/** The minimum timeout of a lease read that waits at a node, so that the wait alone cannot time it out. */
const WAITING_TIMEOUT_MS_MIN = 6000
const POLL_MS = 50
/** How long `close` waits for computations. */
const CLOSE_GRACE_MS = 3000
/** How long a lease is renewed. A computation that takes longer may be stuck, so its lease is left to expire. */
const HOLD_MS_MAX = 60_000
const RENEWALS_PER_LEASE = 3
/** How often a flight deletes a value that it cannot decode. Another program may keep storing such values. */
const DELETES_MAX = 2

export class Computations {
  readonly #session: Session
  readonly #flights = new Map<string, Flight>()
  /** The flights and background refreshes in progress. These promises never reject. */
  readonly #running = new Set<Promise<unknown>>()
  readonly #holders = new Set<LeaseHolder>()
  #waitingRequests = 0
  #isClosed = false

  constructor(session: Session) {
    this.#session = session
  }

  async run(computation: Computation): Promise<readonly StoredSibling[]> {
    const { get, signal } = computation
    const id = keyId(get.bucket, get.key)
    // If another caller's function throws, this caller tries once more. After a second failure it throws that error, so
    // that callers do not each retry in turn during an outage.
    for (let failures = 0, mayJoin = true; ;) {
      if (signal?.aborted) throw aborted(get, signal)
      const joined: Flight | undefined = mayJoin ? this.#flights.get(id) : undefined
      const isLate = joined?.state.isComputing === true
      const outcome = await follow(joined ?? this.#start(id, computation), computation)
      if (outcome.type === 'threw') {
        if (joined === undefined || ++failures > 1) throw outcome.error
      } else if (outcome.type === 'value' || !isLate) {
        if (joined === undefined || (await computation.canDecode(outcome.values))) return outcome.values
        // The flight belongs to a handle with another codec or schema.
        mayJoin = false
      }
    }
  }

  /** Keeps later calls out of the key's current flight. */
  detach(id: string): void {
    this.#flights.delete(id)
  }

  detachBucket(bucket: string, keyPrefix = ''): void {
    const prefix = keyId(bucket, keyPrefix)
    for (const id of this.#flights.keys()) if (id.startsWith(prefix)) this.#flights.delete(id)
  }

  /** Gives computations a moment to store their values, and releases the leases of the others. */
  async close(): Promise<void> {
    const late = Promise.withResolvers<boolean>()
    const timer = setTimeout(late.resolve, CLOSE_GRACE_MS, true)
    // Wait in a loop, because a flight may start a background refresh before it ends.
    for (let isLate = false; this.#running.size > 0 && !isLate;)
      isLate = await Promise.race([Promise.all(this.#running).then(() => false), late.promise])
    clearTimeout(timer)
    for (const holder of this.#holders) void holder.release()
    this.#isClosed = true
  }

  #start(id: string, computation: Computation): Flight {
    const state = { callers: 0, isComputing: false }
    const leave = (): void => {
      if (this.#flights.get(id)?.state === state) this.#flights.delete(id)
    }
    const flight = { state, outcome: this.#runFlight(computation, state, leave).finally(leave) }
    this.#flights.set(id, flight)
    this.#track(flight.outcome)
    return flight
  }

  #track(work: Promise<unknown>): void {
    const ended: Promise<unknown> = Promise.allSettled([work]).then(() => this.#running.delete(ended))
    this.#running.add(ended)
  }

  async #runFlight(computation: Computation, state: FlightState, leave: () => void): Promise<Outcome> {
    const { values, lease } = await this.#readDecodable(computation, state)
    const token = lease?.token
    if (values.length > 0 || lease?.isNegative) {
      if (token !== undefined) this.#track(this.#refresh(computation, this.#hold(computation, token, leave)))
      return { type: 'value', values }
    }
    // A miss without a lease token means that this client has only read access, and that nobody else is computing.
    const holder = token === undefined ? null : this.#hold(computation, token, leave)
    if (state.callers === 0) {
      leave()
      await this.#release(holder)
      return { type: 'value', values }
    }
    state.isComputing = true
    return this.#compute(computation, holder)
  }

  /** Reads until the key has a value that the caller can decode, or a miss that nobody else is computing. */
  async #readDecodable(computation: Computation, state: FlightState): Promise<Success> {
    for (let deletes = 0; ; deletes++) {
      let read = await this.#send(computation, computation.get, deletes === 0)
      while (read.lease?.isPending && state.callers > 0) read = await this.#readAgain(computation)
      if (await computation.canDecode(read.values)) return read
      // The condition spares the lease of a process that has deleted the value first. It cannot match a value that is
      // stale, or that a majority has evicted, so the second delete has none.
      const ifMatch = deletes === 0 ? (read.etag ?? undefined) : undefined
      const needsDelete = read.lease?.token === undefined && deletes < DELETES_MAX
      if (!needsDelete || !(await this.#delete(computation, ifMatch))) return { ...read, values: NO_VALUES }
    }
  }

  /** Deletes a value that cannot be decoded. Returns whether another read may get the lease. */
  async #delete(computation: Computation, ifMatch: string | undefined): Promise<boolean> {
    const { bucket, key, sloppy, expectConflict } = computation.put
    try {
      await this.#send(computation, { op: 'delete', bucket, key, w: 'quorum', sloppy, expectConflict, ifMatch })
      return true
    } catch (error) {
      if (isConflict(error, 'precondition-failed')) return true
      if (!(error instanceof AuthError)) computation.onError?.(error)
      return false
    }
  }

  async #readAgain(computation: Computation): Promise<Success> {
    // A node that has too many waiters answers at once, and must not be asked again at once.
    const pause = sleep(POLL_MS * (1 + Math.random()))
    if (this.#waitingRequests >= WAITING_REQUESTS_MAX) return pause.then(() => this.#send(computation, computation.get))
    this.#waitingRequests++
    const timeoutMs = Math.max(computation.timeoutMs ?? 0, WAITING_TIMEOUT_MS_MIN)
    try {
      const read = await this.#send({ ...computation, timeoutMs }, { ...computation.get, waits: true })
      if (read.lease?.isPending) await pause
      return read
    } finally {
      this.#waitingRequests--
    }
  }

  #hold(computation: Computation, leaseToken: string, onOverdue: () => void): LeaseHolder {
    const send = (operation: Operation): Promise<Success> => this.#send(computation, operation)
    const holder = new LeaseHolder(send, { ...computation.put, leaseToken }, computation.get.leaseMs, onOverdue)
    this.#holders.add(holder)
    return holder
  }

  async #release(holder: LeaseHolder | null): Promise<void> {
    if (holder && this.#holders.delete(holder)) await holder.release()
  }

  async #refresh(computation: Computation, holder: LeaseHolder): Promise<void> {
    // The callers get their value first, even if the function blocks.
    await sleep(0)
    const outcome = await this.#compute(computation, holder)
    if (outcome.type === 'threw') computation.onError?.(outcome.error)
  }

  async #compute(computation: Computation, holder: LeaseHolder | null): Promise<Outcome> {
    let values: readonly StoredSibling[] | null = null
    try {
      const content = await computation.compute()
      values = content ? [storedOf(content)] : NO_VALUES
      const isCurrent = (await holder?.write(content)) ?? true
      if (holder) this.#holders.delete(holder)
      return { type: isCurrent ? 'value' : 'outdated', values }
    } catch (error) {
      await this.#release(holder)
      // A value that the cluster will never take is the caller's bug. Any other failure to store it costs only a miss.
      if (values === null || error instanceof InvalidRequestError) return { type: 'threw', error }
      computation.onError?.(error)
      return { type: 'value', values }
    }
  }

  /** Sends one request of a flight. Only the first read goes through the per-key queue; the lease orders the others. */
  async #send({ timeoutMs }: Computation, operation: Operation, isQueued = false): Promise<Success> {
    const session = this.#session
    if (this.#isClosed) throw new ClosedError('closed', `${describe(operation)} failed: the client is closed`)
    const isWrite = operation.op !== 'get'
    const work = (call: Call): Promise<Success> => {
      const run = (): Promise<Success> => sendLeaseRequest(session, call, operation)
      if (!isQueued) return run()
      return session.queues.run(keyId(operation.bucket, operation.key), { call, isWrite, shares: null, run })
    }
    const options = { timeout: timeoutMs, isPatient: operation.op === 'renew' }
    return session.continuing(() => session.call(() => describe(operation), isWrite, options, work))
  }
}

/** Holds one lease while the user's function computes the value: renews it, and ends it with a write or a release. */
class LeaseHolder {
  readonly #send: (operation: Operation) => Promise<Success>
  readonly #put: Operation
  readonly #timer: NodeJS.Timeout
  #renewal: Promise<void> | null = null

  /** `put` is the lease write without its content. `onOverdue` is called if the lease is held for `HOLD_MS_MAX`. */
  constructor(
    send: (operation: Operation) => Promise<Success>,
    put: Operation,
    leaseMs: number,
    onOverdue: () => void,
  ) {
    this.#send = send
    this.#put = put
    const overdueAt = clock.now() + HOLD_MS_MAX
    this.#timer = setInterval(() => {
      if (clock.now() >= overdueAt) {
        clearInterval(this.#timer)
        onOverdue()
      } else if (this.#renewal === null) {
        this.#renewal = this.#sendBestEffort('renew', leaseMs).finally(() => (this.#renewal = null))
      }
    }, leaseMs / RENEWALS_PER_LEASE).unref()
  }

  /** Stores the value, or a negative entry for `undefined`. Returns false if the key has changed since the grant. */
  async write(content: Content | undefined): Promise<boolean> {
    const { bucket, key, w, sloppy, leaseToken, expectConflict } = this.#put
    try {
      await this.#send(
        content ? { ...this.#put, content } : { op: 'delete', bucket, key, w, sloppy, leaseToken, expectConflict },
      )
      return true
    } catch (error) {
      if (isConflict(error, 'lease-lost')) return false
      throw error
    } finally {
      clearInterval(this.#timer)
    }
  }

  async release(): Promise<void> {
    clearInterval(this.#timer)
    // A renewal that arrived after the release would take the lease again.
    if (this.#renewal !== null) await this.#renewal
    return this.#sendBestEffort('release', undefined)
  }

  /**
   * Renews or releases the lease. A failure is ignored, because it costs at most a second computation or a wait until
   * the lease expires.
   */
  async #sendBestEffort(op: 'renew' | 'release', leaseMs: number | undefined): Promise<void> {
    const { bucket, key, leaseToken } = this.#put
    await this.#send({ op, bucket, key, leaseToken, leaseMs }).catch(() => null)
  }
}

/** Waits for the flight's outcome. The caller's signal ends only that caller's wait. */
function follow({ state, outcome }: Flight, { get, signal }: Computation): Promise<Outcome> {
  state.callers++
  if (signal === undefined) return outcome
  return new Promise((resolve, reject) => {
    const stop = onAbort(signal, () => {
      state.callers--
      reject(aborted(get, signal))
    })
    outcome.finally(stop).then(resolve, reject)
  })
}

function describe({ bucket, key }: Operation): string {
  return `getOrCompute of ${shownKey(bucket, key)}`
}

function aborted(get: Operation, { reason }: AbortSignal): AbortError {
  return new AbortError('aborted', `${describe(get)} was aborted`, { cause: reason })
}

function storedOf({ bytes, contentType, contentEncoding, meta }: Content): StoredSibling {
  const known = { contentType, contentEncoding: contentEncoding ?? null, meta: meta ?? NO_META }
  return { value: bytes, version: '', timestamp: new Date(), expiresAt: null, ...known }
}
