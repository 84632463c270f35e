// Describes the work that this node cannot finish for lack of space, of a working disk or of a member. The texts go to
// its log, and to the `warnings` of `/v1/cluster` and `/v1/transfers` on every member. The first sentence says what is
// wrong, and the rest what to do.

import { bucketNameOf } from '../../../core/bucket-generation.ts'
import type { AntiEntropy } from '../../../dynamo/repair/anti-entropy.ts'
import type { Handover } from '../../../dynamo/repair/handover.ts'
import { HUNG_AFTER_MS } from '../../../support/ports/disk.ts'
import type { ControlPlane } from '../control-plane.ts'
import type { NodeOptions } from '../options.ts'
import type { StorageLayer } from '../storage-layer.ts'
import { waitsOf } from './waits.ts'

/** The most buckets that one member names. */
const BUCKETS_MAX = 8

const LACKS = {
  disk: { what: 'disk space', advice: 'Free disk space, raise --disk-bytes-max if it is set, or delete data.' },
  memory: { what: 'memory', advice: 'Raise --memory-bytes-max, delete data, or set values=auto.' },
} as const

export function hungDiskOf(member: string): string {
  return `${member} has a hung disk, which has not answered for over ${HUNG_AFTER_MS / 1000} s`
}

export function stallsOf(
  parts: StorageLayer &
    ControlPlane & { readonly antiEntropy: AntiEntropy; readonly handover: Handover; readonly options: NodeOptions },
): string[] {
  const { storage, bootstrap, antiEntropy, clusterViewCache } = parts
  const clusterView = clusterViewCache.current()
  if (!clusterView) return []
  const { self, ring } = clusterView
  const stall = (lacks: keyof typeof LACKS, purpose: string): string =>
    `${self} has no ${LACKS[lacks].what} ${purpose}. ${LACKS[lacks].advice}`
  const stalls = (storage.values?.stalled ?? [])
    .slice(0, BUCKETS_MAX)
    .map(({ bucket, to, lacks }) => stall(lacks, `to move the values of ${bucketNameOf(bucket)} to ${to}`))
  for (const bucket of parts.setAside.stalled.slice(0, BUCKETS_MAX))
    stalls.push(stall('disk', `to set aside the writes that the creation of ${bucket} left behind`))
  if (parts.options.disk?.isHung) stalls.push(`${hungDiskOf(self)}. Check its volume, or stop the node.`)
  const isAnotherLeaving = clusterViewCache.table?.transitions.leaving.some((member) => member !== self)
  const { exceeded } = storage.status.capacity
  const { shortage } = antiEntropy
  const forHints = 'for the hints of a leaving member, which can hold up the membership change'
  if (shortage !== null) {
    const bootstrapWork = ring.pending ? 'the membership change' : 'its rebuild'
    const work = bootstrap.isActive || ring.pending?.isRead ? bootstrapWork : 'repair'
    stalls.push(stall(shortage, `for the data that it lacks, so ${work} cannot finish`))
  } else if (isAnotherLeaving && exceeded.disk) stalls.push(stall('disk', forHints))
  else if (isAnotherLeaving && !storage.space.hasMemoryForRepair()) stalls.push(stall('memory', forHints))
  if (ring.pending && exceeded.log)
    stalls.push(stall('disk', 'for its write-ahead log, so the membership change cannot finish'))
  return [...stalls, ...waitsOf(parts)]
}
