// Learns the cluster's members and ring, and chooses the address for each attempt.
//
// Members advertise addresses that the client may be unable to reach, or at which it finds something else: a private
// address means another machine on the other side of a NAT. So an address is used only after a probe (`/v1/cluster`) has
// found the client's cluster there. Probes and refreshes run in the background and are started by calls, never by
// timers, so an idle client does nothing.

import { Endpoint } from './endpoint.ts'
import { jsonReplyOf } from './http.ts'
import { type Failure, isRecord, malformed } from './operations.ts'
import { type Ring, ringOf } from './ring.ts'
import type { ClientOptions } from './types.ts'

const PROBE_TIMEOUT_MS = 3000
const REFRESH_MS = 10_000
const REFRESH_MS_MIN = 250

/** What decides where an operation goes. */
export interface Route {
  readonly bucket: string
  readonly key: string
  /** The bucket's replication factor, if it is known. */
  readonly n: number | undefined
}

interface Member {
  readonly name: string
  readonly url: string | null
}

interface ClusterReport {
  readonly id: string
  readonly self: string | null
  readonly hasBatches: boolean
  readonly members: readonly Member[]
  /** Changes when partitions have moved. */
  readonly layout: string
}

export class Topology {
  readonly seeds: readonly Endpoint[]
  readonly #options: ClientOptions
  readonly discovers: boolean
  readonly #onNewCluster: () => void
  /** The seeds, then the advertised addresses. */
  #endpoints: readonly Endpoint[]
  /** By member name: the advertised address, then the seeds at which that member answered. */
  #byMember = new Map<string, readonly Endpoint[]>()
  #members: readonly Member[] = []
  #clusterId: string | null = null
  #layout = ''
  #ringVersion = 0
  /** By replication factor. An entry is kept while it is stale, because an old ring still routes most keys well. */
  readonly #rings = new Map<number, { ring: Ring | null; isStale: boolean; loading: Promise<void> | null }>()
  readonly #probes = new Map<Endpoint, Promise<void>>()
  #refreshedAt = -Infinity
  #refreshAt = 0
  #turn = 0
  #isClosed = false

  constructor(origins: readonly string[], options: ClientOptions, onNewCluster: () => void) {
    this.#options = options
    this.discovers = options.discover ?? true
    this.#onNewCluster = onNewCluster
    this.seeds = origins.map((origin) => new Endpoint(origin, true, options))
    this.#endpoints = this.seeds
  }

  get endpoints(): readonly Endpoint[] {
    return this.#endpoints
  }

  /** The probes in progress. They never reject. */
  get probes(): readonly Promise<void>[] {
    return [...this.#probes.values()]
  }

  addressesOf(member: string): readonly Endpoint[] {
    return this.#byMember.get(member) ?? []
  }

  /**
   * Returns the first usable primary replica of the key, or else any usable address, or null. It starts a probe of
   * each unusable address that it passes.
   */
  choose(route: Route | null, tried: readonly Endpoint[], now: number): Endpoint | null {
    const chosen = this.#primaryOf(route, tried, now) ?? this.#any(tried, now)
    if (chosen !== null && now >= this.#refreshAt) this.#probe(chosen, now)
    return chosen
  }

  #primaryOf(route: Route | null, tried: readonly Endpoint[], now: number): Endpoint | null {
    if (route?.n === undefined) return null
    const known = this.#rings.get(route.n)
    if (known === undefined || known.isStale) void this.loadRing(route.n)
    for (const name of known?.ring?.primariesOf(route.bucket, route.key) ?? [])
      for (const endpoint of this.addressesOf(name)) if (this.#offers(endpoint, tried, now)) return endpoint
    return null
  }

  #any(tried: readonly Endpoint[], now: number): Endpoint | null {
    const usable = this.#endpoints.filter((endpoint) => this.#offers(endpoint, tried, now))
    return usable[this.#turn++ % usable.length] ?? null
  }

  #offers(endpoint: Endpoint, tried: readonly Endpoint[], now: number): boolean {
    if (endpoint.isUsable(now)) return !tried.includes(endpoint)
    if (now >= endpoint.openUntil) this.#probe(endpoint, now)
    return false
  }

  /** Takes the ring version of a receipt. A newer one means that members or partitions have changed. */
  noteRingVersion(version: number): void {
    if (version <= this.#ringVersion) return
    if (this.#ringVersion > 0) {
      for (const known of this.#rings.values()) known.isStale = true
      this.#refreshAt = this.#refreshedAt + REFRESH_MS_MIN
    }
    this.#ringVersion = version
  }

  /** Resolves when the ring for this replication factor is loaded, or could not be. */
  async loadRing(n: number): Promise<void> {
    if (!this.discovers) return
    const known = this.#rings.get(n) ?? { ring: null, isStale: true, loading: null }
    this.#rings.set(n, known)
    const endpoint = known.isStale && known.loading === null ? this.#any([], performance.now()) : null
    if (endpoint !== null) {
      known.isStale = false
      known.loading = (async () => {
        const reply = jsonReplyOf(await endpoint.send({ method: 'GET', path: `/v1/ring?n=${n}` }, PROBE_TIMEOUT_MS))
        const ring = reply.ok ? await ringOf(reply.json).catch(() => null) : null
        known.ring = ring ?? known.ring
        known.loading = null
        // The next report then differs, and marks the ring as stale again.
        if (ring === null) this.#layout = ''
      })()
    }
    await known.loading
  }

  #probe(endpoint: Endpoint, now: number): void {
    if (!this.discovers || this.#isClosed || this.#probes.has(endpoint)) return
    if (endpoint.isUsable(now)) {
      this.#refreshedAt = now
      this.#refreshAt = now + REFRESH_MS
    }
    const probe = async (): Promise<void> => {
      const reply = jsonReplyOf(await endpoint.send({ method: 'GET', path: '/v1/cluster' }, PROBE_TIMEOUT_MS))
      this.#probes.delete(endpoint)
      if (this.#isClosed) return
      const report = reply.ok ? reportOf(reply.json, endpoint.url, this.#options.ca !== undefined) : reply
      const failure = 'id' in report ? this.#accept(endpoint, report) : report
      if (failure !== null) endpoint.failed(failure)
    }
    this.#probes.set(endpoint, probe())
  }

  #accept(endpoint: Endpoint, report: ClusterReport): Failure | null {
    const now = performance.now()
    if (this.#clusterId !== null && report.id !== this.#clusterId) {
      if (!this.#isReplaced(endpoint)) return OTHER_CLUSTER
      this.#ringVersion = 0
      this.#rings.clear()
      this.#onNewCluster()
    }
    if (report.id !== this.#clusterId) this.#refreshAt = now + REFRESH_MS
    this.#clusterId = report.id
    endpoint.confirm(report.self, report.hasBatches)
    if (report.layout !== this.#layout) for (const known of this.#rings.values()) known.isStale = true
    this.#layout = report.layout
    // A node that is still starting may know of no members.
    if (report.members.length > 0) this.#members = report.members
    this.#index(now)
    return null
  }

  /**
   * Whether the cluster behind the given URLs was created anew, as one that keeps its data in memory is by a restart.
   * That takes a seed that used to lead to the old cluster, and no address at which the old cluster may still answer.
   */
  #isReplaced(endpoint: Endpoint): boolean {
    const isGone = ({ lastFailure, wasReached, isSeed }: Endpoint): boolean =>
      lastFailure === OTHER_CLUSTER || (!isSeed && (!wasReached || lastFailure?.code === 'ECONNREFUSED'))
    return (
      endpoint.isSeed && endpoint.wasReached && this.#endpoints.every((other) => other === endpoint || isGone(other))
    )
  }

  /** Keeps an endpoint for each advertised address, and drops those of members that have left. */
  #index(now: number): void {
    const before = new Map(this.#endpoints.map((endpoint) => [endpoint.url, endpoint]))
    const after = new Set(this.seeds)
    this.#byMember = new Map()
    for (const { name, url } of this.#members) {
      const addresses = this.seeds.filter((seed) => seed.name === name && seed.url !== url)
      if (url !== null) {
        const advertised = before.get(url) ?? new Endpoint(url, false, this.#options)
        advertised.name ??= name
        if (!before.has(url)) this.#probe(advertised, now)
        before.set(url, advertised)
        after.add(advertised)
        addresses.unshift(advertised)
      }
      this.#byMember.set(name, addresses)
    }
    for (const endpoint of this.#endpoints) if (!after.has(endpoint)) void endpoint.close(false)
    this.#endpoints = [...after]
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(this.#endpoints.map((endpoint) => endpoint.close(true)))
  }
}

const REFUSED = { ok: false, outcome: 'not-applied', fault: 'node' } as const
const OTHER_CLUSTER: Failure = { ...REFUSED, code: 'other-cluster', message: 'the node belongs to another cluster' }
const NO_CLUSTER: Failure = { ...REFUSED, code: 'not-ready', message: 'the node is not part of a cluster yet' }

function reportOf(
  { id, members }: Readonly<Record<string, unknown>>,
  via: string,
  hasCa: boolean,
): ClusterReport | Failure {
  if (!Array.isArray(members) || !members.every(isRecord)) return malformed('/v1/cluster lists no members')
  if (typeof id !== 'string') return NO_CLUSTER
  const self = members.find(({ status }) => status === 'self')
  return {
    id,
    self: self === undefined ? null : String(self['name']),
    // Feature levels and batches came with the same release.
    hasBatches: self === undefined || 'featureLevel' in self,
    members: members.map(({ name, clientAddress, clientUrl }) => ({
      name: String(name),
      url: advertisedUrl(clientAddress, hasCa && String(clientUrl).startsWith('https:') ? 'https://' : via),
    })),
    layout: JSON.stringify(members.map(({ name, ownedPartitions }) => [name, ownedPartitions])),
  }
}

/**
 * An advertised address takes the scheme of the URL that it was learned from, so TLS is never dropped. A client with
 * `ca` also follows a member that has moved to HTTPS.
 */
function advertisedUrl(address: unknown, via: string): string | null {
  if (typeof address !== 'string' || address === '') return null
  const scheme = via.slice(0, via.indexOf('//'))
  return URL.parse(`${scheme}//${address.replace(/^https?:\/\//, '')}`)?.origin ?? null
}
