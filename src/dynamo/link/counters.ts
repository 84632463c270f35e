// The link counters behind the metrics.
// Invariant: labels come from closed lists, never from a peer.

import { type Frame, type Reply, type Request, carriedTypeOf, weightOf } from '../../support/protocol/messages.ts'

export interface Traffic {
  frames: number
  bytes: number
}

/** Counts frames by type. This runs for every frame, so labels are built only on reading. */
class TrafficCounter {
  readonly #requests = new Map<string, Traffic>()
  readonly #replies = new Map<string, Traffic>()
  readonly #others = new Map<string, Traffic>()

  count(frame: Frame, bytes: number): void {
    if (frame.type === 'request') add(this.#requests, countedAs(frame.request), weightOf(frame.request), bytes)
    else if (frame.type === 'reply') add(this.#replies, countedAs(frame.reply), weightOf(frame.reply), bytes)
    else add(this.#others, frame.type, 1, bytes)
  }

  /** The non-zero counters, by labels such as `request.write`, `reply.read` and `heartbeat`. */
  byLabel(): Map<string, Traffic> {
    const all = [
      ...[...this.#requests].map(([type, traffic]) => [`request.${type}`, traffic] as const),
      ...[...this.#replies].map(([type, traffic]) => [`reply.${type}`, traffic] as const),
      ...this.#others,
    ]
    return new Map(all.filter(([, { frames }]) => frames > 0))
  }
}

/** A batch counts as the messages that it carries, and a scan as one listing request. */
function countedAs(message: Request | Reply): string {
  return message.type === 'scan' ? 'list' : carriedTypeOf(message)
}

function add(byType: Map<string, Traffic>, type: string, frames: number, bytes: number): void {
  let traffic = byType.get(type)
  if (traffic === undefined) {
    traffic = { frames: 0, bytes: 0 }
    byType.set(type, traffic)
  }
  traffic.frames += frames
  traffic.bytes += bytes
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
