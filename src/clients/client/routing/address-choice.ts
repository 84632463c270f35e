// Chooses the address for each attempt, among those that `topology.ts` has found. In the order of preference, that is
// the coordinator at which a busy client gathers its calls, a primary replica of the key, or any address.
//
// A slow address is used only when no other is left, and a silent one (`support/silence.ts`) comes after the slow ones.

import { Affinity } from './affinity.ts'
import type { ClientRing } from './client-ring.ts'
import type { Endpoint } from './endpoint.ts'
import { type GatheredRoute, Gathering } from './gathering.ts'
import type { Member } from './probes.ts'

/** What the choice needs to know of the cluster. */
export interface KnownCluster {
  readonly endpoints: readonly Endpoint[]
  readonly members: readonly Member[]
  addressesOf(member: string): readonly Endpoint[]
  ringFor(n: number | undefined): ClientRing | null
  /** Whether the address is usable, and not among those `tried`. */
  isCandidate(endpoint: Endpoint, tried: readonly Endpoint[], now: number): boolean
  /** Whether the address is slow or silent. */
  shouldSkip(endpoint: Endpoint, now: number, ignoresSilence?: boolean): boolean
}

export class AddressChoice {
  readonly gathering: Gathering = new Gathering()
  readonly #affinity = new Affinity()
  readonly #cluster: KnownCluster
  #rotation = 0

  constructor(cluster: KnownCluster) {
    this.#cluster = cluster
  }

  /** Returns null if no address is usable. */
  choose(route: GatheredRoute | null, tried: readonly Endpoint[], now: number): Endpoint | null {
    return (route && this.#byKey(route, tried, now)) ?? this.#any(tried, now)
  }

  #byKey(route: GatheredRoute, tried: readonly Endpoint[], now: number): Endpoint | null {
    const cluster = this.#cluster
    const ring = cluster.ringFor(route.n)
    if (ring === null) return null
    const isPrompt = (one: Endpoint): boolean =>
      cluster.isCandidate(one, tried, now) && !cluster.shouldSkip(one, now, route.stays)
    const addressOf = (member: string): Endpoint | null => cluster.addressesOf(member).find(isPrompt) ?? null
    // After a coordinator has missed its quorum, a replica has the best chance, because it needs one peer less.
    const gatherer = tried.length === 0 ? this.gathering.choose(route, ring, cluster.members, addressOf, now) : null
    if (gatherer !== null) return gatherer

    const replicas: Endpoint[] = []
    for (const name of ring.primariesOf(route.bucket, route.key)) {
      const endpoint = addressOf(name)
      if (endpoint === null) continue
      if (route.joins !== true) return endpoint
      replicas.push(endpoint)
    }
    return this.#affinity.choose(replicas, now)
  }

  #any(tried: readonly Endpoint[], now: number): Endpoint | null {
    const cluster = this.#cluster
    const usable = cluster.endpoints.filter((endpoint) => cluster.isCandidate(endpoint, tried, now))
    const quick = usable.filter((endpoint) => !cluster.shouldSkip(endpoint, now))
    const responsive = quick.length > 0 ? quick : usable.filter(({ silence }) => !silence.isSilent)
    if (responsive.length > 0) return responsive[this.#rotation++ % responsive.length] ?? null
    // The most recent silence is the likeliest to be a false alarm.
    return usable.sort((a, b) => b.silence.beganAt - a.silence.beganAt)[0] ?? null
  }
}
