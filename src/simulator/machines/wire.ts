// One end of a simulated connection: the bytes in flight, in order, and the faults applied to them. `network.ts` owns
// reachability and fault rates. The receiver sees whole frames or, if the connection breaks, a prefix.

import { CHECK_BYTES, LENGTH_BYTES, PART } from '../../support/protocol/messages.ts'
import { frameTypeOf } from '../../support/protocol/codec.ts'
import type { Connection } from '../../support/ports/transport.ts'
import type { IoHash } from './io-hash.ts'
import type { SimulatedProcess } from './simulated-process.ts'
import type { VirtualTime } from './virtual-clock.ts'
import type { Route } from './route.ts'

const HIGH_WATER_BYTES = 1 << 20
export const FRAME_BYTES_MAX: number = 1 << 28

/**
 * Rates are probabilities from 0 to 1: per frame for the frame faults, per connection attempt for `refuse`, and
 * otherwise per write.
 */
export interface NetworkFaults {
  readonly dropFrame: number
  readonly duplicateFrame: number
  /** The frame is delayed up to `delayMsMax` and overtaken by others. */
  readonly reorderFrame: number
  /** The connection breaks in the middle of what is being written. */
  readonly reset: number
  readonly refuse: number
  /** A write arrives in several pieces, as TCP allows. */
  readonly fragment?: number
  /** One bit of a write is flipped, and the TCP checksum misses it. */
  readonly corruption?: number
  readonly delayMsMax: number
}

export const NO_NETWORK_EFFECTS = { framesDropped: 0, framesDuplicated: 0, framesReordered: 0, resets: 0, refused: 0 }

export interface Delivery {
  readonly from: string
  readonly to: string
  /** One direction of one connection. */
  readonly route: string
  readonly sentAt: number
  readonly cameAt: number
  readonly bytes: Uint8Array
}

/** What a connection needs from the network that owns it. */
export interface WireNetwork {
  readonly time: VirtualTime
  readonly faults: NetworkFaults
  readonly counters: typeof NO_NETWORK_EFFECTS
  readonly ioHash: IoHash
  readonly trace: (event: string) => void
  readonly onDelivered: ((delivery: Delivery) => void) | null
  forget(connection: SimulatedConnection): void
}

/** Data on its way to this end. Null `bytes` mean that the other end closed the connection. */
interface InFlight {
  readonly sentAt: number
  readonly dueAt: number
  readonly bytes: Uint8Array | null
  readonly error: Error | undefined
}

export class SimulatedConnection implements Connection {
  readonly remote: string
  /** The route for this end's writes. */
  readonly route: Route
  peer: SimulatedConnection
  /** Nothing is delivered before the connection is up on this side. */
  openedAt = 0
  /** Each write of either end counts as one TLS record. */
  records = 0
  pendingBytes = 0
  onData: (bytes: Uint8Array) => void = () => {}
  onDrain: () => void = () => {}
  onClose: (error?: Error) => void = () => {}
  readonly #network: WireNetwork
  readonly #process: SimulatedProcess
  readonly label: string
  readonly #inbox: InFlight[] = []
  #lastDueAt = 0
  #full = false
  #paused = false
  #open = true
  #silent = false
  // The bytes of the current frame that are still to be written, or −1 if the stream is not framed and frame faults do
  // not apply.
  #frameLeft = 0
  #prefix = 0
  #prefixBytes = 0

  constructor(network: WireNetwork, process: SimulatedProcess, id: number, route: Route, remote: string) {
    this.#network = network
    this.#process = process
    this.remote = remote
    this.route = route
    this.label = `#${id} ${route.name}`
    this.peer = this
    process.open.connections++
  }

  write(bytes: Uint8Array): boolean {
    if (!this.#open || this.#silent || !this.#process.alive) return false
    if (bytes.length === 0) return !this.#full
    if (this.route.random.chance(this.#network.faults.reset)) {
      this.#network.counters.resets++
      const kept = this.route.random.integer(0, bytes.length)
      this.#network.trace(`net reset ${this.label} after ${kept}`)
      if (kept > 0) this.#send(bytes.slice(0, kept))
      this.breakNow()
      return false
    }
    this.records++
    this.peer.records++
    const wholeFrames = this.#advance(bytes)
    const faults = this.#network.faults
    if (wholeFrames && faults.dropFrame + faults.duplicateFrame + faults.reorderFrame > 0) this.#sendFrames(bytes)
    else if (this.route.random.chance(faults.fragment ?? 0)) this.#sendPieces(bytes)
    else this.#send(this.#maybeCorrupted(bytes))
    if (this.pendingBytes > HIGH_WATER_BYTES) this.#full = true
    return !this.#full
  }

  /** Returns a copy, sometimes with one bit flipped. */
  #maybeCorrupted(bytes: Uint8Array): Uint8Array {
    const { corruption = 0 } = this.#network.faults
    if (corruption === 0 || !this.route.random.chance(corruption)) return bytes.slice()
    // Copy first, because the node may have sent the very buffer that it stores.
    const sent = new Uint8Array(bytes)
    const at = this.route.random.integer(0, sent.length)
    sent[at] = (sent[at] as number) ^ (1 << this.route.random.integer(0, 8))
    this.#network.trace(`net corrupt ${this.label} at ${at}`)
    return sent
  }

  close(): void {
    if (!this.#open || !this.#process.alive) return
    this.#release()
    this.#network.trace(`net close ${this.label}`)
    if (!this.#silent) this.#sendEnd(undefined)
    this.#process.after(0, () => this.onClose())
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    if (!this.#paused) return
    this.#paused = false
    this.deliverSoon()
  }

  /** Resets the connection: this end now, and the other end when the reset arrives. */
  breakNow(): void {
    if (!this.#open) return
    const error = new Error('ECONNRESET')
    this.#sendEnd(error)
    this.#end(error)
  }

  /** This end's process died, and the other end gets a reset. */
  vanish(): void {
    if (!this.#open) return
    this.#release()
    this.#sendEnd(new Error('ECONNRESET'))
  }

  /** This end's machine died, and the other end gets no signal. */
  fallSilent(): void {
    this.#silent = true
    this.#release()
  }

  deliverSoon(): void {
    this.#process.after(0, this.#deliverDue)
  }

  /** Delivers the data that has arrived, unless this end is paused or the route is cut. */
  readonly #deliverDue = (): void => {
    while (this.#open && !this.#paused && this.#process.alive) {
      const next = this.#inbox[0]
      if (next === undefined || next.dueAt > this.#network.time.now) return
      if (this.peer.route.isCut) return
      this.#inbox.shift()
      if (next.bytes === null) return this.#end(next.error)
      const checksum = this.#network.ioHash.add(this.#network.time.now, this.peer.label, next.bytes)
      this.#network.trace(`net data ${this.peer.label} ${next.bytes.length} ${checksum}`)
      this.peer.#drained(next.bytes.length)
      this.#network.onDelivered?.({
        from: this.route.to,
        to: this.route.from,
        route: `${this.peer.label}`,
        bytes: next.bytes,
        sentAt: next.sentAt,
        cameAt: this.#network.time.now,
      })
      this.onData(next.bytes)
    }
  }

  #end(error: Error | undefined): void {
    if (!this.#open) return
    this.#release()
    this.#network.trace(`net closed ${this.label}`)
    this.#process.after(0, () => this.onClose(error))
  }

  #release(): void {
    this.#open = false
    this.#process.open.connections--
    this.#network.forget(this)
  }

  #send(bytes: Uint8Array): void {
    this.pendingBytes += bytes.length
    this.peer.#arrive({ sentAt: this.#network.time.now, dueAt: this.#dueAt(bytes.length), bytes, error: undefined })
  }

  #sendEnd(error: Error | undefined): void {
    this.peer.#arrive({ sentAt: this.#network.time.now, dueAt: this.#dueAt(0), bytes: null, error })
  }

  #sendPieces(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const to = Math.min(bytes.length, at + this.route.random.integer(1, 1 + Math.max(1, bytes.length >> 1)))
      this.#send(bytes.slice(at, to))
      at = to
    }
  }

  /** The arrival time, which is never before earlier data or before the other end is open. */
  #dueAt(bytes: number): number {
    const { now } = this.#network.time
    const start = Math.max(now + this.route.delayMs(now), this.#lastDueAt, this.peer.openedAt)
    this.#lastDueAt = start + this.route.transmissionMs(bytes)
    return this.#lastDueAt
  }

  #arrive(item: InFlight): void {
    if (!this.#open) {
      if (item.bytes !== null && !this.#silent) this.peer.#drained(item.bytes.length)
      return
    }
    this.#inbox.push(item)
    this.#process.at(item.dueAt, this.#deliverDue)
  }

  #drained(bytes: number): void {
    this.pendingBytes -= bytes
    if (!this.#full || this.pendingBytes > HIGH_WATER_BYTES / 2) return
    this.#full = false
    this.#process.after(0, () => {
      if (this.#open) this.onDrain()
    })
  }

  /** Follows the length prefixes; true when `bytes` begins and ends at frame boundaries. */
  #advance(bytes: Uint8Array): boolean {
    if (this.#frameLeft < 0) return false
    const aligned = this.#frameLeft === 0 && this.#prefixBytes === 0
    let at = 0
    while (at < bytes.length) {
      if (this.#frameLeft > 0) {
        const taken = Math.min(this.#frameLeft, bytes.length - at)
        this.#frameLeft -= taken
        at += taken
        continue
      }
      this.#prefix += (bytes[at++] as number) * 2 ** (8 * this.#prefixBytes++)
      if (this.#prefixBytes < 4) continue
      const length = this.#prefix % PART
      this.#frameLeft = length > FRAME_BYTES_MAX ? -1 : LENGTH_BYTES - 4 + length
      this.#prefix = 0
      this.#prefixBytes = 0
      if (this.#frameLeft < 0) return false
    }
    return aligned && this.#frameLeft === 0 && this.#prefixBytes === 0
  }

  #sendFrames(bytes: Uint8Array): void {
    const { faults, counters, trace } = this.#network
    const random = this.route.random
    const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    let unsentFrom = 0
    let at = 0
    const flush = (to: number): void => {
      if (to > unsentFrom) this.#send(bytes.slice(unsentFrom, to))
    }
    while (at < bytes.length) {
      const length = view.readUInt32LE(at)
      const end = at + LENGTH_BYTES + (length % PART)
      // Leave the parts of a large frame alone. Dropping or duplicating one would corrupt the frame instead of losing
      // it.
      const type = length < PART ? frameTypeOf(view.subarray(at + LENGTH_BYTES + CHECK_BYTES, end)) : undefined
      const frame = bytes.slice(at, end)
      if (type === 'request' || type === 'reply') {
        if (random.chance(faults.dropFrame)) {
          counters.framesDropped++
          trace(`net drop ${this.label} ${type}`)
          flush(at)
          unsentFrom = end
        } else if (random.chance(faults.duplicateFrame)) {
          counters.framesDuplicated++
          trace(`net duplicate ${this.label} ${type}`)
          flush(end)
          unsentFrom = end
          this.#sendLater(frame, random.next() * faults.delayMsMax)
        } else if (random.chance(faults.reorderFrame)) {
          counters.framesReordered++
          trace(`net reorder ${this.label} ${type}`)
          flush(at)
          unsentFrom = end
          this.#sendLater(frame, random.next() * faults.delayMsMax)
        }
      }
      at = end
    }
    flush(bytes.length)
  }

  // Inserts the frame between later writes, at a frame boundary. The timer is not tied to the process, because the
  // frame has already left it.
  #sendLater(frame: Uint8Array, delayMs: number): void {
    this.#network.time.after(delayMs, () => {
      if (!this.#open || this.#silent) return
      if (this.#frameLeft !== 0 || this.#prefixBytes !== 0) this.#sendLater(frame, 1)
      else this.#send(frame)
    })
  }
}
