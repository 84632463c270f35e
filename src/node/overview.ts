// Collects the vital signs of every member with one peer request each. A member that is known to be unreachable is not
// asked, and one that has just gone silent delays the report by at most `BUDGET_MS`.

import type { ClusterStatus, MemberReport, Vitals } from '../schemas/status.ts'
import type { DiskMetrics } from '../storage/disk-budget.ts'
import { REASON_CHARS_MAX, type VitalsReply } from '../protocol/vitals-messages.ts'
import { TrafficMeter } from '../telemetry/traffic.ts'
import type { MembersOverview } from './api.ts'
import type { Components } from './components.ts'
import type { NodeLifecycle } from './lifecycle.ts'
import { poll, progressOf } from './member-poll.ts'
import { movableBytesOf } from './movable-bytes.ts'
import type { NodeOptions } from './options.ts'
import { hintStatus } from './status.ts'

const BUDGET_MS = 750

/** This node's own report. It must be a member of a cluster. */
export function ownVitals(
  options: NodeOptions,
  lifecycle: NodeLifecycle,
  parts: Omit<Components, 'vitals'>,
): VitalsReply {
  const { storage, replica, links, membership, repairScheduler } = parts
  const { clock, name } = options
  const { full, fullReason, memory, disk } = storage.capacity
  const repair = repairScheduler.status()
  const failed = repair.peers.find(({ node, error }) => error !== null && links.reachable(node))
  const { targets } = hintStatus({ storage, links }, options)
  const vitals: Vitals = {
    atMs: Math.round(clock.monotonic()),
    notReady: bounded(lifecycle.whyNotServing()),
    full: full ? fullReason : null,
    keys: storage.memtable.totalKeys,
    memory: { usedBytes: Math.max(memory.residentBytes, memory.dataBytes), bytesMax: memory.bytesMax },
    evictableBytes: [...replica.evictor.buckets].reduce((sum, { bytes }) => sum + bytes, movableBytesOf(parts)),
    disk: disk && { usedBytes: disk.usedBytes, bytesMax: diskBytesMax(disk) },
    unreachable: (membership.table?.names ?? []).filter((member) => member !== name && !links.reachable(member)),
    hints: targets.map(({ node, hints, bytes, oldestMs }) => ({ node, hints, bytes, oldestMs })),
    repair: {
      running: repair.running,
      keysRepaired: repair.keysRepaired,
      readRepairs: repair.readRepairs,
      oldestSyncMs: repair.oldestComparisonMs,
      error: bounded(failed ? `${failed.node}: ${failed.error}` : null),
    },
    traffic: (options.traffic ?? new TrafficMeter()).totals(),
  }
  return { type: 'vitals', vitals, progress: repairScheduler.progress }
}

/** `cluster` is read after the replies, so that it is the newest part of the report. */
export async function overviewOf(components: Components, cluster: () => ClusterStatus): Promise<MembersOverview> {
  const { links, featureLevels } = components
  const { self } = components.clusterView()
  const ask = async (name: string): Promise<MemberReport> => {
    const reported = ({ vitals, progress }: VitalsReply): MemberReport => ({ name, vitals, progress })
    if (name === self) return reported(components.vitals())
    if (!links.reachable(name)) return { name, vitals: null, progress: null }
    if (featureLevels.of(name) < 1)
      return { name, vitals: null, progress: await progressOf(components, name, BUDGET_MS) }
    const reply = await poll(links, name, { type: 'vitals' }, BUDGET_MS)
    return reply ? reported(reply) : { name, vitals: null, progress: null }
  }
  const reports = await Promise.all((components.membership.table?.names ?? []).map(ask))
  return { cluster: cluster(), reports }
}

/** The size to which the data directory can grow: its budget, or what the file system leaves, whichever is less. */
function diskBytesMax({ bytesMax, usedBytes, freeBytes, totalBytes }: DiskMetrics): number {
  const limits = [bytesMax, totalBytes === 0 ? 0 : usedBytes + freeBytes].filter((limit) => limit > 0)
  return limits.length === 0 ? 0 : Math.min(...limits)
}

function bounded(reason: string | null): string | null {
  return reason?.slice(0, REASON_CHARS_MAX).toWellFormed() ?? null
}
