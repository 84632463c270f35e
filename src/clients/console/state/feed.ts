// Polls the cluster's state for every screen, and keeps the events and the history that the charts draw.
//
// The members of a host share its client port, so consecutive polls may be answered by different members. This file
// hides that, so that the screens stay still.

import { useRef } from 'preact/hooks'
import { request } from '../api/http.ts'
import { mayMonitor } from '../api/scopes.ts'
import type { Cluster, Identity, Overview, Ring } from '../api/types.ts'
import { extended, type Sample } from '../overview/rates.ts'
import { merged, type ShownEvent } from './events.ts'
import { type Loaded, useLoad } from './hooks.ts'
import { hostOf, onHostOf } from './hosts.ts'

const TIMEOUT_MS = 3500
const RING_FRESH_MS = 60_000
/** How long polls of a host with several members may fail before that is shown. The next poll may reach another member. */
const SHARED_PORT_GRACE_MS = 5000

export interface Polled extends Overview {
  /** The member that serves this page or, if `isShared`, the host. */
  readonly node: string
  /** Whether several members of one host have answered the polls. */
  readonly isShared: boolean
  /** The members that have answered a poll and are still reachable. The first answered the latest one. */
  readonly servers: readonly [string, ...string[]]
  /** When the poll began. */
  readonly askedAtMs: number
  readonly ring: Ring | null
  /** False if the token lacks the `monitor` scope, so there are no reports or events. */
  readonly isMonitored: boolean
  readonly events: readonly ShownEvent[]
  readonly history: readonly Sample[]
  readonly historyByMember: ReadonlyMap<string, readonly Sample[]>
}

export function useFeed(identity: Identity): Loaded<Polled> {
  const last = useRef<Polled | null>(null)
  const ringCache = useRef<{ layout: string; atMs: number; ring: Ring } | null>(null)
  const isMonitored = mayMonitor(identity)

  const load = async (signal: AbortSignal): Promise<Polled> => {
    const askedAtMs = Date.now()
    const options = { signal, timeoutMs: TIMEOUT_MS }
    const overview = isMonitored
      ? await request<Overview>('v1/overview', options)
      : await withoutReports(await request<Cluster>('v1/cluster', options), signal)
    // The ring is the largest response, and changes only with the members.
    const { members, change } = overview.cluster
    const layout = JSON.stringify([change?.step, members.map((m) => [m.name, m.weight, m.zone, m.ownedPartitions])])
    if (ringCache.current?.layout !== layout || askedAtMs - ringCache.current.atMs > RING_FRESH_MS) {
      const ring = await request<Ring>('v1/ring', options).catch(() => null)
      if (ring !== null) ringCache.current = { layout, atMs: askedAtMs, ring }
    }
    const ring = ringCache.current?.ring ?? null
    return (last.current = { ...continued(last.current, overview), askedAtMs, ring, isMonitored })
  }
  const withoutReports = async (cluster: Cluster, signal: AbortSignal): Promise<Overview> => {
    const node =
      cluster.members.find(({ status }) => status === 'self')?.name ??
      last.current?.servers[0] ??
      (await request<{ node: string }>('healthz', { signal })).node
    return { node, dev: false, latencyBounds: [], cluster, buckets: [], reports: [], events: [] }
  }
  const loadOrKeep = (signal: AbortSignal): Promise<Polled> =>
    load(signal).catch((error: unknown) => {
      const kept = last.current
      const isRecent = kept !== null && Date.now() - kept.askedAtMs < SHARED_PORT_GRACE_MS
      if (isRecent && onHostOf(kept.cluster.members, kept.servers[0]).length > 1) return kept
      throw error
    })

  // A poll costs the node two peer requests for each member, so a larger cluster is polled less often.
  return useLoad(loadOrKeep, [isMonitored], (polled) => ((polled?.cluster.members.length ?? 0) > 8 ? 2000 : 1000))
}

/** Adds what the earlier polls have shown to the latest overview. */
function continued(last: Polled | null, overview: Overview): Omit<Polled, 'askedAtMs' | 'ring' | 'isMonitored'> {
  const { node, cluster, reports, events } = overview
  const nowMs = Date.now()
  const others = onHostOf(cluster.members, node).filter(({ name }) => name !== node)
  const earlier = others.filter(({ name }) => last?.servers.includes(name))
  const isShared = others.length > 0 && (earlier.length > 0 || last?.isShared === true)
  const historyByMember = reports.map((report) => {
    const history = last?.historyByMember.get(report.name) ?? []
    return [report.name, extended(history, last, { ...overview, reports: [report] }, nowMs)] as const
  })
  return {
    ...overview,
    node: isShared && others[0] ? hostOf(others[0]) : node,
    isShared,
    servers: [node, ...earlier.filter(({ status }) => status !== 'unreachable').map(({ name }) => name)],
    events: merged(last?.events ?? [], node, events),
    history: extended(last?.history ?? [], last, overview, nowMs),
    historyByMember: new Map(historyByMember),
  }
}
