// Gathers the calls of a busy client at one coordinator, whether or not that is a replica of their keys.
//
// A member of a large cluster is a replica of few keys. So calls that go to their own replicas make a small batch for
// most members, and each of those divides its batch again among its peers: the messages grow with the square of the
// cluster's size, until no call shares one. A single coordinator needs one request, and one message for each peer.
//
// The price is that the coordinator seldom has a copy, so every call involves one more peer, and values travel where
// digests would do. Calls therefore gather only if they come in bursts and their values are small (`value-sizes.ts`).
//
// The members are drawn in a random order, in which a member's chance to lead is its share of the replicas. Over time,
// each member and each zone thus gets the share of the calls that it would get as a replica. As in `affinity.ts`, the
// order is drawn again after a short time, and calls overflow from a member that has many.

import type { ClientRing } from './client-ring.ts'
import type { Endpoint } from './endpoint.ts'
import type { Member } from './probes.ts'
import type { Route } from '../retries/attempts.ts'
import { setImmediate } from '../time.ts'

const ORDER_MS = 250
/** A coordinator with this many unanswered operations gets no further ones. A node runs as many of a batch at a time. */
export const GATHERED_OPERATIONS_MAX = 128
/** With fewer replicas, a call needs too few peers for a further one to pay. */
const REPLICAS_MIN = 3
/** In a cluster with no more members than this for each replica, the best-ranked replica gets half of the calls anyway. */
const SMALL_CLUSTER_FACTOR = 2
/** A *burst* is the calls of one iteration of the event loop. One of this size saves as many messages as it adds. */
const BURST_MIN = 4
/** A burst with this many calls for each member shares the replicas' own messages well enough, and moves fewer bytes there. */
const BULK_CALLS_PER_MEMBER = 48
/** The mean size of a burst is that of about this many recent calls. A larger burst counts as one of this size. */
const RECENT_CALLS = 12
/** A token's rate holds for each node, so after a refusal for it the calls spread over all nodes for this long. */
const SPREAD_MS = 10_000

export interface GatheredRoute extends Route {
  /**
   * Set if the operation may gather. A `blind` write only sends its value to the replicas, and a `reading` operation
   * also fetches theirs.
   */
  readonly gathers?: 'blind' | 'reading' | undefined
}

/** What one ring and one list of members say about gathering. */
interface Draw {
  readonly until: number
  /** The members that may gather calls, the preferred one first. */
  readonly order: readonly Member[]
  /** The zone of each member, or null if the cluster has only one. */
  readonly zones: ReadonlyMap<string, string | null> | null
}

export class Gathering {
  readonly #draws = new WeakMap<ClientRing, Draw>()
  /** The calls of the current burst so far, and the size that it is expected to reach. */
  #burst = 0
  #expectedBurst = 0
  #meanBurst = 0
  #spreadsUntil = -Infinity
  #gatheredAt = -Infinity

  /**
   * Returns the address for one more call, or null if the call should go to a replica of its key. `addressOf` returns
   * null for a member that the call should avoid.
   */
  choose(
    route: GatheredRoute,
    ring: ClientRing,
    members: readonly Member[],
    addressOf: (member: string) => Endpoint | null,
    now: number,
  ): Endpoint | null {
    const { gathers, n = 0 } = route
    const holders = ring.replicaCounts.size
    if (gathers === undefined || n < REPLICAS_MIN || holders <= SMALL_CLUSTER_FACTOR * n) return null
    if (this.#burst++ === 0) setImmediate(this.#endBurst)
    // The number of unanswered calls would not tell: a distant client has many, although each has a request of its own.
    const burst = Math.max(this.#burst, this.#expectedBurst, this.#meanBurst)
    if (burst < BURST_MIN || burst >= BULK_CALLS_PER_MEMBER * holders || now < this.#spreadsUntil) return null

    const { order, zones } = this.#drawOf(ring, members, now)
    const replicas = zones === null ? null : replicasByZone(ring.primariesOf(route.bucket, route.key), zones)
    for (const { name, zone } of order) {
      const coordinator = replicas === null ? name : coordinatorInZone(name, replicas.get(zone), gathers)
      const endpoint = coordinator === null ? null : addressOf(coordinator)
      if (endpoint === null || endpoint.unanswered >= GATHERED_OPERATIONS_MAX) continue
      this.#gatheredAt = now
      return endpoint
    }
    return null
  }

  /** Whether calls have lately been gathered. */
  isActive(now: number): boolean {
    return now - this.#gatheredAt < ORDER_MS
  }

  /** Call this when a node has refused a call for its token's rate. */
  spread(now: number): void {
    this.#spreadsUntil = now + SPREAD_MS
  }

  /** Call this before making so many calls at once. Otherwise a burst is expected to be like the one before. */
  expect(calls: number): void {
    this.#expectedBurst = calls
  }

  readonly #endBurst = (): void => {
    const calls = Math.min(this.#burst, RECENT_CALLS)
    this.#meanBurst += ((calls - this.#meanBurst) * calls) / RECENT_CALLS
    this.#expectedBurst = this.#burst
    this.#burst = 0
  }

  #drawOf(ring: ClientRing, members: readonly Member[], now: number): Draw {
    const last = this.#draws.get(ring)
    if (last !== undefined && now < last.until) return last
    const hasZones = members.some(({ zone }) => zone !== members[0]?.zone)
    const zones = hasZones ? new Map(members.map(({ name, zone }) => [name, zone])) : null
    const draw = { until: now + ORDER_MS, order: weightedOrder(members, ring.replicaCounts), zones }
    this.#draws.set(ring, draw)
    return draw
  }
}

/** A weighted random permutation (Efraimidis and Spirakis, 2006) of the settled members that hold replicas. */
function weightedOrder(members: readonly Member[], replicaCounts: ReadonlyMap<string, number>): Member[] {
  const ranked = members.flatMap((member) => {
    const weight = member.isSettled ? replicaCounts.get(member.name) : undefined
    return weight === undefined ? [] : { member, rank: Math.log(1 - Math.random()) / weight }
  })
  return ranked.sort((a, b) => b.rank - a.rank).map(({ member }) => member)
}

/**
 * A key's replica in each zone. The result is empty if two replicas share a zone, because the bytes that cross then
 * depend on the coordinator's zone.
 */
function replicasByZone(
  primaries: readonly string[],
  zones: ReadonlyMap<string, string | null>,
): ReadonlyMap<string | null | undefined, string> {
  const replicas = new Map<string | null | undefined, string>()
  for (const name of primaries) replicas.set(zones.get(name), name)
  if (replicas.size < primaries.length) replicas.clear()
  return replicas
}

/**
 * The member of a zone that coordinates a call without sending more bytes across zones than the zone's `replica` would.
 * For a blind write, any member will do. Only the replica can read without fetching the value from another zone, so such
 * calls gather in the zone instead of at one member.
 */
function coordinatorInZone(member: string, replica: string | undefined, gathers: 'blind' | 'reading'): string | null {
  if (replica === undefined) return null
  return gathers === 'blind' ? member : replica
}
