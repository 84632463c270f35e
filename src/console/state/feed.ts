// Polls the cluster's state for every screen, and keeps the history that the charts draw.

import { useRef } from 'preact/hooks'
import { request } from '../api/http.ts'
import { mayMonitor } from '../api/scopes.ts'
import type { Cluster, Identity, Overview, Ring } from '../api/types.ts'
import { extended, type Sample } from '../overview/rates.ts'
import { type Loaded, useLoad } from './hooks.ts'

const TIMEOUT_MS = 3500
const RING_FRESH_MS = 60_000

export interface Snapshot extends Overview {
  /** When the poll began. */
  readonly askedAtMs: number
  readonly ring: Ring | null
  /** False if the token lacks the `monitor` scope, so there are no reports. */
  readonly isMonitored: boolean
  readonly history: readonly Sample[]
}

export function useFeed(identity: Identity): Loaded<Snapshot> {
  const last = useRef<Snapshot | null>(null)
  const ringCache = useRef<{ layout: string; atMs: number; ring: Ring } | null>(null)
  const isMonitored = mayMonitor(identity)

  const load = async (signal: AbortSignal): Promise<Snapshot> => {
    const askedAtMs = Date.now()
    const options = { signal, timeoutMs: TIMEOUT_MS }
    const overview = isMonitored
      ? await request<Overview>('v1/overview', options)
      : withoutReports(await request<Cluster>('v1/cluster', options), await nodeName(signal))
    // The ring is the largest response, and changes only with the members.
    const { members, change } = overview.cluster
    const layout = JSON.stringify([change?.step, members.map((m) => [m.name, m.weight, m.zone, m.ownedPartitions])])
    if (ringCache.current?.layout !== layout || askedAtMs - ringCache.current.atMs > RING_FRESH_MS) {
      const ring = await request<Ring>('v1/ring', options).catch(() => null)
      if (ring !== null) ringCache.current = { layout, atMs: askedAtMs, ring }
    }
    const history = extended(last.current?.history ?? [], last.current, overview, Date.now())
    return (last.current = { ...overview, askedAtMs, ring: ringCache.current?.ring ?? null, isMonitored, history })
  }
  const nodeName = async (signal: AbortSignal): Promise<string> =>
    last.current?.node ?? (await request<{ node: string }>('healthz', { signal })).node

  // A poll costs the node one peer request for each member, so a larger cluster is polled less often.
  return useLoad(load, [isMonitored], (snapshot) => ((snapshot?.cluster.members.length ?? 0) > 8 ? 2000 : 1000))
}

function withoutReports(cluster: Cluster, node: string): Overview {
  return { node, dev: false, latencyBounds: [], cluster, reports: [] }
}
