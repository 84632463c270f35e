// The parts of the public JSON responses that the console reads. /openapi.json describes them in full.

export interface Member {
  readonly name: string
  readonly clientUrl: string
  readonly peerAddress: string
  readonly zone: string | null
  readonly weight: number
  readonly status: 'alive' | 'unreachable' | 'filling' | 'joining' | 'leaving' | 'self'
  readonly reachableFrom: 'here' | 'others' | 'nowhere' | 'unknown'
  readonly lastHeartbeatMs: number | null
  readonly ownedPartitions: number
  readonly version: string | null
  readonly featureLevel: number
}

export interface Cluster {
  readonly name: string
  readonly partitions: number
  readonly members: readonly Member[]
  readonly change: {
    /** `gathering` is streaming, and `switching` is the cutover. */
    readonly step: 'gathering' | 'switching'
    readonly joining: readonly string[]
    readonly leaving: readonly string[]
    readonly waitingFor: readonly string[]
  } | null
  readonly replacements: readonly { readonly member: string; readonly with: string }[]
}

export interface Usage {
  readonly usedBytes: number
  readonly bytesMax: number
}

export type Counter = 'reads' | 'writes' | 'batches' | 'redis' | 'failed' | 'shed'

export interface Vitals {
  readonly atMs: number
  readonly notReady: string | null
  readonly full: string | null
  readonly keys: number
  readonly memory: Usage
  readonly evictableBytes: number
  readonly disk: Usage | null
  readonly unreachable: readonly string[]
  readonly hints: readonly {
    readonly node: string
    readonly hints: number
    readonly bytes: number
    readonly oldestMs: number
  }[]
  readonly repair: {
    readonly running: boolean
    readonly keysRepaired: number
    readonly readRepairs: number
    readonly oldestSyncMs: number | null
    readonly error: string | null
  }
  readonly traffic: Readonly<Record<Counter, number>> & { readonly latency: readonly number[] }
}

export interface Report {
  readonly name: string
  readonly vitals: Vitals | null
  readonly progress: Readonly<Record<'open' | 'done' | 'keys' | 'bytes' | 'leaving', number>> | null
}

export interface Overview {
  readonly node: string
  readonly dev: boolean
  readonly latencyBounds: readonly number[]
  readonly cluster: Cluster
  readonly reports: readonly Report[]
}

export interface Ring {
  readonly partitions: number
  readonly n: number
  readonly members: readonly { readonly name: string; readonly primary: number; readonly owned: number }[]
  readonly preferenceLists: readonly (readonly number[])[]
}

export interface Placement {
  readonly partition: number
  readonly preferenceList: readonly string[]
  readonly fallbacks: readonly string[]
}

/** `homes` are partition replicas. */
export interface Plan {
  readonly homesMoved: number
  readonly homes: number
  readonly quorumsAtRisk: number
  readonly away: readonly string[]
  readonly needsForce: boolean
  readonly members: readonly { readonly name: string; readonly before: number; readonly after: number }[]
}

export type Mode = 'siblings' | 'lww' | 'atomic' | 'counter' | 'set' | 'map'
export type Level = number | 'one' | 'quorum' | 'all'

export interface Settings {
  readonly conflict: Mode
  readonly n: number
  readonly r: Level
  readonly w: Level
  readonly sloppy: boolean
  readonly durability: 'durable' | 'memory'
  readonly ttlSeconds: number | null
  readonly ttlJitter?: number
  readonly eviction?: boolean
  readonly maxBytes?: number | null
  readonly staleWhileRevalidateSeconds?: number
  readonly negativeTtlSeconds?: number
  readonly localCacheMs?: number
}

export interface Bucket {
  readonly name: string
  readonly configured: boolean
  readonly settings: Settings
}

export interface Identity {
  readonly name: string | null
  readonly scopes: readonly string[]
  readonly authentication: boolean
}
