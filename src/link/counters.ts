// The link counters behind the metrics.
// Invariant: labels come from closed lists, never from a peer.

import { weightOf } from '../protocol/batch-messages.ts'
import type { Frame, Reply, Request } from '../protocol/messages.ts'

export interface Traffic {
  frames: number
  bytes: number
}

/**
 * Counts frames by type. Each type has a fixed field because this runs for every frame; labels are built only on
 * reading.
 */
class TrafficCounter {
  readonly #requests = places<Counted<Request>>({
    write: nothing(),
    read: nothing(),
    list: nothing(),
    members: nothing(),
    settings: nothing(),
    compare: nothing(),
    exchange: nothing(),
    tree: nothing(),
    handoff: nothing(),
    progress: nothing(),
    placements: nothing(),
    probe: nothing(),
    rates: nothing(),
    vitals: nothing(),
    buckets: nothing(),
    uses: nothing(),
    prepare: nothing(),
    accept: nothing(),
    command: nothing(),
    floor: nothing(),
    increment: nothing(),
    lease: nothing(),
  })
  readonly #replies = places<Counted<Reply>>({
    write: nothing(),
    read: nothing(),
    list: nothing(),
    members: nothing(),
    settings: nothing(),
    compare: nothing(),
    exchange: nothing(),
    tree: nothing(),
    handoff: nothing(),
    progress: nothing(),
    placements: nothing(),
    probe: nothing(),
    rates: nothing(),
    vitals: nothing(),
    buckets: nothing(),
    uses: nothing(),
    prepare: nothing(),
    accept: nothing(),
    command: nothing(),
    floor: nothing(),
    increment: nothing(),
    lease: nothing(),
    refused: nothing(),
  })
  readonly #others = places<Exclude<Frame['type'], 'request' | 'reply'>>({
    hello: nothing(),
    proof: nothing(),
    heartbeat: nothing(),
    goodbye: nothing(),
  })

  count(frame: Frame, bytes: number): void {
    if (frame.type === 'request') add(this.#requests[countedAs(frame.request)], weightOf(frame.request), bytes)
    else if (frame.type === 'reply') add(this.#replies[countedAs(frame.reply)], weightOf(frame.reply), bytes)
    else add(this.#others[frame.type], 1, bytes)
  }

  /** The non-zero counters, by labels such as `request.write`, `reply.read` and `heartbeat`. */
  byLabel(): Map<string, Traffic> {
    const all = [
      ...Object.entries(this.#requests).map(([type, traffic]) => [`request.${type}`, traffic] as const),
      ...Object.entries(this.#replies).map(([type, traffic]) => [`reply.${type}`, traffic] as const),
      ...Object.entries(this.#others),
    ]
    return new Map(all.filter(([, { frames }]) => frames > 0))
  }
}

/** A batch counts as the reads or writes that it carries. */
type Counted<Message extends Request | Reply> = Exclude<Message['type'], 'read-batch' | 'write-batch'>

function countedAs<Message extends Request | Reply>({ type }: Message): Counted<Message> {
  return (type === 'read-batch' ? 'read' : type === 'write-batch' ? 'write' : type) as Counted<Message>
}

function add(traffic: Traffic, frames: number, bytes: number): void {
  traffic.frames += frames
  traffic.bytes += bytes
}

function places<T extends string>(all: Readonly<Record<T, Traffic>>): Readonly<Record<T, Traffic>> {
  return all
}

function nothing(): Traffic {
  return { frames: 0, bytes: 0 }
}

export class LinkCounters {
  readonly #sent = new TrafficCounter()
  readonly #received = new TrafficCounter()
  /** Closed links by reason. */
  readonly closed: Map<string, number> = new Map()
  opened = 0
  dials = 0
  timeouts = 0
  overloads = 0
  handlerErrors = 0

  get sent(): ReadonlyMap<string, Traffic> {
    return this.#sent.byLabel()
  }

  get received(): ReadonlyMap<string, Traffic> {
    return this.#received.byLabel()
  }

  countSent(frame: Frame, bytes: number): void {
    this.#sent.count(frame, bytes)
  }

  countReceived(frame: Frame, bytes: number): void {
    this.#received.count(frame, bytes)
  }

  countClosed(reason: string): void {
    this.closed.set(reason, (this.closed.get(reason) ?? 0) + 1)
  }
}
