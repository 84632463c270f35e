// Estimates how long a request needs before its node can start it, from what the client has sent and is about to send.
// The estimate sets the request's fence and time limit, and how long a write is awaited at a node that seems silent.
//
// An estimate that is too short makes the client send a write twice, and one that is too long makes a write wait for a
// failed node. So it is proportional to the load, which leaves it small for an ordinary application.

import type { Endpoint } from './endpoint.ts'
import type { Result } from '../operations.ts'
import type { Topology } from './topology.ts'

/** A new connection takes two round trips, and the client's estimate of the nodes' time and the request half of one each. */
const ROUND_TRIPS = 3
/** A node runs 128 operations of a batch at a time, so this allows each write about 250 ms. Reads are too cheap to count. */
const MS_PER_WRITE = 2
/** The bandwidth that is assumed until an upload has shown another, and the least that is assumed: 8 and 1 Mbit/s. */
const BYTES_PER_MS_ASSUMED = 1000
const BYTES_PER_MS_MIN = 125
/** The share of the bandwidth on which the estimate counts. */
const BANDWIDTH_SHARE = 0.5
/** A smaller upload proves nothing, because a link may pass it in one burst. */
const PROOF_BYTES_MIN = 65 << 10

export class Backlog {
  /** The bytes of the values in all unanswered operations. They share the client's link, whichever node they go to. */
  valueBytes = 0
  /** By address, the highest bandwidth of an upload since the last one that was late. */
  readonly #bytesPerMs = new WeakMap<Endpoint, number>()
  /** The bandwidth to any other address. A slow link to one is probably the client's own. */
  #untriedBytesPerMs = BYTES_PER_MS_ASSUMED
  readonly #topology: Pick<Topology, 'endpoints'>

  constructor(topology: Pick<Topology, 'endpoints'>) {
    this.#topology = topology
  }

  /** How long the values may need to cross the link. */
  uploadMs(endpoint: Endpoint): number {
    return this.valueBytes / (BANDWIDTH_SHARE * this.#bandwidthOf(endpoint, this.valueBytes))
  }

  /** How long a request may take to start, if `writes` are in flight to its node. */
  delayMs(endpoint: Endpoint, writes: number): number {
    // An address that has never answered is taken to be as far away as the farthest that has.
    const distanceMs = endpoint.distanceMs ?? Math.max(0, ...this.#topology.endpoints.map((one) => one.distanceMs ?? 0))
    return ROUND_TRIPS * distanceMs + Math.max(writes * MS_PER_WRITE, this.uploadMs(endpoint))
  }

  /** Learns from a request with this many bytes of values. One that misses its fence or its time limit may show a slower link. */
  noteResult(endpoint: Endpoint, result: Result, bytes: number, ms: number): void {
    const isProof = bytes >= PROOF_BYTES_MIN
    if (result.ok) {
      if (isProof) this.#learn(endpoint, Math.max(bytes / ms, this.#bandwidthOf(endpoint, bytes)))
    } else if (result.code === 'outside-fence' || result.code === 'timeout') {
      if (!isProof && !this.#bytesPerMs.has(endpoint)) return
      const shown = isProof ? Math.max(bytes / ms, BYTES_PER_MS_MIN) : BYTES_PER_MS_ASSUMED
      this.#learn(endpoint, Math.min(shown, this.#bandwidthOf(endpoint, bytes)))
    }
  }

  #learn(endpoint: Endpoint, bytesPerMs: number): void {
    this.#bytesPerMs.set(endpoint, bytesPerMs)
    this.#untriedBytesPerMs = Math.min(bytesPerMs, BYTES_PER_MS_ASSUMED)
  }

  /**
   * A guess that is too high wastes an upload, and one that is too low delays the retry after a failure. With several
   * addresses, it also keeps the write at a silent node. So only the first large upload to a sole address gets the lowest.
   */
  #bandwidthOf(endpoint: Endpoint, bytes: number): number {
    const isCautious = this.#topology.endpoints.length === 1 && bytes >= PROOF_BYTES_MIN
    const guess = isCautious ? BYTES_PER_MS_MIN : this.#untriedBytesPerMs
    return this.#bytesPerMs.get(endpoint) ?? guess
  }
}
