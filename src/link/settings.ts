// Every bound and interval of the links in one place, what the rooms above decide for them, and what else all links of a node share.
// Types, defaults, and how large frames have to be.

import type { Clock } from '../ports/clock.ts'
import type { Random } from '../ports/random.ts'
import { GROWTH_MAX, UNION_REPLICAS_MAX } from '../protocol/bounds.ts'
import type { GoodbyeFrame, HelloFrame } from '../protocol/messages.ts'
import type { Logger } from '../telemetry/log.ts'
import type { LinkCounters } from './counters.ts'
import type { Impairment } from './impairment.ts'
import type { Schedule } from './outbox.ts'
import type { AdaptiveTimeout } from './adaptive-timeout.ts'
import type { RequestHandler } from './peers.ts'
import type { PauseDetector } from './pause-detector.ts'

export interface LinkSettings {
  /** How often some of the members are asked whether they are there, and one that does not answer again. */
  readonly heartbeatMs: number
  /** So many of them, in turn: what it costs does not depend on how many members there are. */
  readonly askedAtOnce: number
  /** A link on which nothing was heard for so long, though it was asked, is closed; later where answers usually take long. */
  readonly failureTimeoutMs: number
  readonly connectTimeoutMs: number
  /** From the connection to the end of the handshake. */
  readonly greetingTimeoutMs: number
  readonly backoffMinMs: number
  readonly backoffMaxMs: number
  /** Requests of ours that wait for replies, per link. */
  readonly inFlightMax: number
  /** Requests of the peer that are being worked on, per link; beyond it the link stops reading. */
  readonly inboundMax: number
  /** Bytes said and not yet on the wire, per link; beyond it requests are refused and reading stops. */
  readonly pendingBytesMax: number
  /** The largest ordinary frame. */
  readonly frameBytesMax: number
  /** The largest frame of all. One frame above `frameBytesMax` at a time may wait in a link's queue on top of `pendingBytesMax`. */
  readonly oversizeFrameBytesMax: number
  /** Larger frames leave in parts of so many bytes, so that others need not wait for them. */
  readonly partBytes: number
  /** The larger of hello and proof; strangers get no more memory. */
  readonly greetingBytesMax: number
  /** Incoming connections that have not yet greeted. */
  readonly greetingsMax: number
  /** How often seeds are resolved again once all of them are linked. */
  readonly seedIntervalMs: number
}

export const DEFAULT_LINK_SETTINGS: LinkSettings = {
  heartbeatMs: 500,
  askedAtOnce: 4,
  failureTimeoutMs: 2000,
  connectTimeoutMs: 1000,
  greetingTimeoutMs: 2000,
  backoffMinMs: 50,
  backoffMaxMs: 1000,
  inFlightMax: 16_384,
  inboundMax: 4096,
  pendingBytesMax: 32 * 1024 * 1024,
  frameBytesMax: 24 * 1024 * 1024,
  oversizeFrameBytesMax: 24 * 1024 * 1024,
  partBytes: 128 * 1024,
  greetingBytesMax: 1024 * 1024,
  greetingsMax: 64,
  seedIntervalMs: 5000,
}

/** The replication factor that ordinary frames, and with them the queue of each link, are sized for. */
const ORDINARY_REPLICAS = 3
/** For the keys, contexts and metadata of the siblings on so many replicas. */
const MARGIN_BYTES = 4 * 1024 * 1024

/** Peers below this feature level close the link on a frame larger than `frameBytesMax`. */
export const OVERSIZE_FRAMES_LEVEL = 1

type FrameBounds = Pick<LinkSettings, 'frameBytesMax' | 'oversizeFrameBytesMax' | 'pendingBytesMax'>

/**
 * A key's state travels in one frame, so a frame must hold the union of its replicas' siblings when all of them differ. With the
 * largest sibling limit that is 1940 MiB, below the 2 GiB that a frame's length can express. Both ends of a link need the same bounds.
 */
export function frameBounds(siblingBytesMax: number): FrameBounds {
  const { frameBytesMax, pendingBytesMax } = DEFAULT_LINK_SETTINGS
  const unionBytes = (replicas: number): number =>
    Math.max(
      frameBytesMax,
      replicas * GROWTH_MAX * siblingBytesMax + Math.ceil(replicas / ORDINARY_REPLICAS) * MARGIN_BYTES,
    )
  return {
    frameBytesMax: unionBytes(ORDINARY_REPLICAS),
    oversizeFrameBytesMax: unionBytes(UNION_REPLICAS_MAX),
    pendingBytesMax: unionBytes(ORDINARY_REPLICAS) + pendingBytesMax - frameBytesMax,
  }
}

/** Frames below both this and `partBytes` always leave whole and in order: from this size on a value stays where it is. */
const LARGE_BYTES_MIN = 64 * 1024

/** Of ids that are lost with their frames: on a bad network on purpose. */
const LOST_MAX = 1024

/**
 * So many requests of a peer may be missing while later ones are here: only a large frame is ever overtaken, and at any time those that
 * wait have room in the peer's queue together.
 */
export function overtakenMax(settings: LinkSettings): number {
  const { frameBytesMax, oversizeFrameBytesMax, pendingBytesMax, partBytes } = settings
  const oversizeBytes = oversizeFrameBytesMax > frameBytesMax ? oversizeFrameBytesMax : 0
  const bytesMax = Math.max(frameBytesMax, pendingBytesMax) + oversizeBytes
  return LOST_MAX + Math.ceil(bytesMax / Math.min(partBytes, LARGE_BYTES_MIN))
}

/** What this node says of itself; link adds the type, the nonce and whom it speaks to. */
export type LocalHello = Omit<HelloFrame, 'type' | 'nonce' | 'to'>

export type Admission =
  | { readonly accept: true }
  | { readonly accept: false; readonly reason: GoodbyeFrame['reason']; readonly detail: string }

/**
 * Peers with this node's cluster name but another cluster id. They are never linked, and normally refused before either side proves
 * the secret.
 */
export interface ForeignPeers {
  /** Whether such a peer is to prove the secret before it is refused. */
  readonly mustAuthenticate: boolean
  onAuthenticated(hello: HelloFrame): void
}

/** What the rooms above decide and want to know. All are called synchronously and must not throw. */
export interface LinkHooks {
  readonly localHello: () => LocalHello
  /** Asked once the peer has proven the secret; cluster id and name were compared before. */
  readonly admit: (hello: HelloFrame) => Admission
  /** An admitted peer's hello. */
  readonly onHello: (hello: HelloFrame) => void
  readonly foreignPeers?: ForeignPeers
  /** The peer closed the link and said why; `peer` is null when it never said who it is. */
  readonly onGoodbye: (peer: string | null, reason: GoodbyeFrame['reason'], detail: string) => void
  readonly handler: RequestHandler
  /** The peer's wall clock minus ours, and how long the question took. */
  readonly onClockSample: (member: string, offsetMs: number, rttMs: number) => void
  readonly hybridTime: () => number
  /** `offsetMs`: how far the peer's wall clock is ahead, as far as that is known. */
  readonly observeTime: (time: number, offsetMs: number | null) => void
  readonly digests: () => { readonly members: string; readonly settings: string }
  /** How far this node's log is on its disk, as an LSN. */
  readonly synced: () => number
  /** The peer's, who said this hello. */
  readonly onSynced: (hello: HelloFrame, synced: number) => void
  readonly onHeartbeatDigests: (member: string, membersDigest: string, settingsDigest: string) => void
  /** What a heartbeat to this member is to carry along; null: nothing. `isAnswer`: it has just said which tables it has. */
  readonly gossipFor: (member: string, isAnswer: boolean) => Uint8Array | null
  /** What one carried. May throw `protocol`, which ends the link. */
  readonly onGossip: (member: string, gossip: Uint8Array) => void
  /** The member has not answered for longer than it ever takes; its link is not given up yet. Told again while that lasts. */
  readonly onSuspect: (member: string) => void
  /** The members that should be linked, and where; this node itself may be among them. */
  readonly members: () => Iterable<{ readonly name: string; readonly peerAddress: string }>
}

/** What all links of a node share. */
export interface LinkEnvironment {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly schedule: Schedule
  readonly settings: LinkSettings
  readonly hooks: LinkHooks
  readonly counters: LinkCounters
  readonly impairment: Impairment
  readonly secrets: readonly string[]
  readonly pauseDetector: PauseDetector
  /** With each member, whatever link leads to it. */
  readonly adaptiveTimeoutFor: (member: string) => AdaptiveTimeout
}
