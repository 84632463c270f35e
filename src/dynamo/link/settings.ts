// The limits and intervals of links, the hooks that higher modules provide, and the environment that all links of a
// node share.

import type { Clock } from '../../support/ports/clock.ts'
import type { Random } from '../../support/ports/random.ts'
import { GROWTH_MAX, UNION_REPLICAS_MAX } from '../../support/protocol/bounds.ts'
import type { FrameCodec } from '../../support/protocol/codec.ts'
import type { GoodbyeFrame, HelloFrame } from '../../support/protocol/messages.ts'
import type { Logger } from '../../support/telemetry/log.ts'
import type { LinkCounters } from './counters.ts'
import type { Impairment } from './impairment.ts'
import type { Schedule } from './outbox.ts'
import type { AdaptiveTimeout } from './adaptive-timeout.ts'
import type { RequestHandler } from './peers.ts'
import type { PauseDetector } from './pause-detector.ts'
import type { SlowMembers } from './slow-members.ts'

export const DEFAULT_LINK_SETTINGS = {
  /** The interval at which members are probed, and at which an unanswered probe is repeated. */
  heartbeatMs: 500,
  /**
   * How many members are probed per interval. It is constant, so the cost does not depend on the size of the cluster.
   */
  probesPerInterval: 4,
  /**
   * A probed link that stays silent for this long is closed. The timeout is extended for peers that usually reply
   * slowly.
   */
  failureTimeoutMs: 2000,
  connectTimeoutMs: 1000,
  /** The time allowed for the handshake. */
  greetingTimeoutMs: 2000,
  backoffMinMs: 50,
  backoffMaxMs: 1000,
  /** The limit on this node's requests waiting for replies, per link. */
  inFlightMax: 16_384,
  /** The limit on the peer's requests being handled, per link. At the limit the link stops reading. */
  inboundMax: 4096,
  /** The limit on bytes queued for sending, per link. Above it requests are refused and the link stops reading. */
  pendingBytesMax: 32 * 1024 * 1024,
  /** The largest ordinary frame. */
  frameBytesMax: 24 * 1024 * 1024,
  /**
   * The largest frame of all. One frame above `frameBytesMax` at a time may wait in a link's queue on top of
   * `pendingBytesMax`.
   */
  oversizeFrameBytesMax: 24 * 1024 * 1024,
  /** Larger frames are sent in parts of this size, so that they do not hold up small ones. */
  partBytes: 128 * 1024,
  /** The largest frame during the handshake, which bounds the memory that an unauthenticated peer can use. */
  greetingBytesMax: 1024 * 1024,
  /** The limit on incoming connections that have not finished the handshake. */
  greetingsMax: 64,
  /** How often seeds are resolved again once all of them are linked. */
  seedIntervalMs: 5000,
  /**
   * The limit on the TLS records of an encrypted link, in both directions together. The link is renewed at half of it.
   * AES-GCM is safe for 2^24.5 records under one key (RFC 8446, section 5.5), and Node cannot update a connection's
   * keys.
   */
  recordsMax: 2 ** 24,
  /** How long a link that was renewed may stay open for its requests. It is longer than any request's budget. */
  drainMsMax: 65_000,
}
export type LinkSettings = Readonly<typeof DEFAULT_LINK_SETTINGS>

/** The replication factor that ordinary frames, and with them the queue of each link, are sized for. */
const ORDINARY_REPLICAS = 3
/** The allowance for keys, contexts and metadata, per `ORDINARY_REPLICAS` replicas. */
const MARGIN_BYTES = 4 * 1024 * 1024

type FrameBounds = Pick<LinkSettings, 'frameBytesMax' | 'oversizeFrameBytesMax' | 'pendingBytesMax'>

/**
 * A key's state travels in one frame, so a frame must hold the union of its replicas' siblings when all of them differ.
 * With the largest sibling limit that is 1940 MiB, below the 2 GiB that a frame's length can express. Both ends of a
 * link need the same bounds.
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

/**
 * Frames smaller than both this and `partBytes` are always sent whole and in order. From this size on, a value is sent
 * without being copied.
 */
const LARGE_BYTES_MIN = 64 * 1024

/** The allowance for requests that are dropped by fault injection. */
const DROPPED_MAX = 1024

/**
 * How many of a peer's requests can be missing while later ones have arrived. Only large frames are overtaken, and all
 * those that are waiting fit into the peer's send queue together.
 */
export function reorderWindow(settings: LinkSettings): number {
  const { frameBytesMax, oversizeFrameBytesMax, pendingBytesMax, partBytes } = settings
  const oversizeBytes = oversizeFrameBytesMax > frameBytesMax ? oversizeFrameBytesMax : 0
  const bytesMax = Math.max(frameBytesMax, pendingBytesMax) + oversizeBytes
  return DROPPED_MAX + Math.ceil(bytesMax / Math.min(partBytes, LARGE_BYTES_MIN))
}

/** This node's hello, without the fields that the link fills in. */
export type LocalHello = Omit<HelloFrame, 'type' | 'nonce' | 'to'>

export type PeerAdmission =
  | { readonly accept: true }
  | { readonly accept: false; readonly reason: GoodbyeFrame['reason']; readonly detail: string }

/**
 * Peers with this node's cluster name but another cluster id. They are never linked, and normally refused before either
 * side proves the secret.
 */
export interface ForeignPeers {
  /** Whether such a peer may stop this node (`cluster/members/lost-cluster.ts`), and so must first prove the secret. */
  readonly isUnestablished: boolean
  onAuthenticated(hello: HelloFrame): void
}

/**
 * The decisions and notifications that links delegate to higher modules. All hooks are called synchronously and must
 * not throw.
 */
export interface LinkHooks {
  readonly localHello: () => LocalHello
  /** Called once the peer has proven the secret. The cluster name and id have already been compared. */
  readonly admit: (hello: HelloFrame) => PeerAdmission
  /** An admitted peer's hello. */
  readonly onHello: (hello: HelloFrame) => void
  readonly foreignPeers?: ForeignPeers
  /** The peer has closed the link with a reason. `peer` is null if it never sent its name. */
  readonly onGoodbye: (peer: string | null, reason: GoodbyeFrame['reason'], detail: string) => void
  readonly handler: RequestHandler
  /** Reports the peer's wall clock minus this node's, and the round trip of the measurement. */
  readonly onClockSample: (member: string, offsetMs: number, rttMs: number) => void
  readonly hybridTime: () => number
  /** Reports a peer's HLC time. `offsetMs` is how far its wall clock is ahead, or null if unknown. */
  readonly observeTime: (time: number, offsetMs: number | null) => void
  readonly digests: () => { readonly members: string; readonly settings: string }
  /** The last durable LSN of this node's WAL. */
  readonly synced: () => number
  /** Whether this node cannot store writes (`Peers.unwritable`). It is asked once per heartbeat interval. */
  readonly isUnwritable: () => boolean
  /** Whether this node is catching up. It is asked for each heartbeat, so that the first one of a link says it. */
  readonly isCatchingUp: () => boolean
  /** Whether this node has served callers of the usual priority since it was last asked, one heartbeat interval ago. */
  readonly hasCallers: () => boolean
  /** Reports the last durable LSN of the peer that sent `hello`. */
  readonly onSynced: (hello: HelloFrame, synced: number) => void
  readonly onHeartbeatDigests: (member: string, membersDigest: string, settingsDigest: string) => void
  /**
   * The gossip payload for a heartbeat to the member, or null. `isAnswer`: the heartbeat replies to one with the
   * member's current digests.
   */
  readonly gossipFor: (member: string, isAnswer: boolean) => Uint8Array | null
  /** Handles a received gossip payload. Unlike the other hooks it may throw `protocol`, which closes the link. */
  readonly onGossip: (member: string, gossip: Uint8Array) => void
  /** The member's reply is unusually late, but its link has not timed out yet. Called repeatedly while that lasts. */
  readonly onSuspect: (member: string) => void
  /** The members to link to, with their addresses. The list may include this node. */
  readonly members: () => Iterable<{ readonly name: string; readonly peerAddress: string }>
}

/** What all links of a node share. */
export interface LinkEnvironment {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly codec: FrameCodec
  readonly schedule: Schedule
  readonly settings: LinkSettings
  readonly hooks: LinkHooks
  readonly counters: LinkCounters
  readonly impairment: Impairment
  readonly secrets: readonly string[]
  readonly pauseDetector: PauseDetector
  readonly slowMembers: SlowMembers
  /** One per member, kept across reconnections. */
  readonly adaptiveTimeoutFor: (member: string) => AdaptiveTimeout
}
