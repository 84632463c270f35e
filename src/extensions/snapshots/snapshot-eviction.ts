// Decides which snapshots a member evicts when it has too many open, or too little memory for them. A part is what one
// member keeps of one snapshot.
//
// A caller that abandons its snapshots leaves them open for a minute. If they counted like the others, they could keep
// a backup from getting a snapshot, or get its snapshot evicted. So the parts that nobody is reading are evicted first.
// A tenant can keep reading its own, so it has only a share of the slots and of the memory (`tenant-shares.ts`).

import { invariant } from '../../errors.ts'
import { type Tenant, TenantShares } from '../../support/tenant-shares.ts'
import { IDLE_MS, OPEN_BUCKETS_MAX, OPEN_SNAPSHOTS_MAX } from './limits.ts'

interface Request {
  readonly buckets: readonly unknown[]
  readonly tenant?: Tenant
}

interface Candidate {
  readonly request: Request
  readonly state: { readonly bytes: number }
  readonly usedAt: number
  readonly wasRead: boolean
}

/** The idle parts to evict to make room for the request, least recently used first, or why they are not enough. */
export function partsToEvictForSlot<Part extends Candidate>(
  parts: readonly Part[],
  request: Request,
  now: number,
): readonly Part[] | 'too-many' | 'token-share' {
  const idle = parts.filter((part) => isIdle(part, now)).sort((a, b) => a.usedAt - b.usedAt)
  const own = ownPartsToEvict(parts, idle, request.tenant)
  if (own === null) return 'token-share'
  const isKept = (part: Part): boolean => !own.includes(part)
  const others = idlePartsToEvict(parts.filter(isKept), idle.filter(isKept), request)
  return others === null ? 'too-many' : [...own, ...others]
}

/** The tenant's idle parts that must go to bring it below its share. Null if they are not enough. */
function ownPartsToEvict<Part extends Candidate>(
  parts: readonly Part[],
  idle: readonly Part[],
  tenant: Tenant,
): Part[] | null {
  if (tenant === undefined) return []
  const slots = sharesOf(parts, OPEN_SNAPSHOTS_MAX, () => 1)
  const buckets = sharesOf(parts, OPEN_BUCKETS_MAX, bucketCountOf)
  // Any request may evict an idle part, so its room counts as free.
  const inUse = [...new Set(parts).difference(new Set(idle))]
  const freeSlots = OPEN_SNAPSHOTS_MAX - inUse.length
  const freeBuckets = inUse.reduce((free, part) => free - bucketCountOf(part), OPEN_BUCKETS_MAX)
  const ownIdle = idle.filter(({ request }) => request.tenant === tenant)
  const displaced: Part[] = []
  while (slots.heldBy(tenant) > 0 && !(slots.hasRoom(tenant, freeSlots) && buckets.hasRoom(tenant, freeBuckets))) {
    const next = ownIdle[displaced.length]
    if (next === undefined) return null
    displaced.push(next)
    slots.release(tenant)
    buckets.release(tenant, bucketCountOf(next))
  }
  return displaced
}

function idlePartsToEvict<Part extends Candidate>(
  parts: readonly Part[],
  idle: readonly Part[],
  request: Request,
): Part[] | null {
  const displaced: Part[] = []
  let buckets = parts.reduce((sum, part) => sum + part.request.buckets.length, request.buckets.length)
  while (parts.length - displaced.length >= OPEN_SNAPSHOTS_MAX || buckets > OPEN_BUCKETS_MAX) {
    const next = idle[displaced.length]
    if (next === undefined) return null
    displaced.push(next)
    buckets -= next.request.buckets.length
  }
  return displaced
}

/**
 * The part to evict to free memory: the largest of those that are idle or were never read, or else the largest of all.
 * If the tenant that holds the most is beyond its share of `bytesMax`, only its parts are considered.
 */
export function partToEvictForMemory<Part extends Candidate>(
  parts: readonly Part[],
  bytesMax: number,
  now: number,
): Part {
  const shares = sharesOf(parts, bytesMax, ({ state }) => state.bytes)
  const saving = parts.filter(({ state }) => state.bytes > 0)
  const [heaviest] = saving
    .flatMap(({ request }) => request.tenant ?? [])
    .sort((a, b) => shares.heldBy(b) - shares.heldBy(a))
  const considered = shares.hasRoom(heaviest) ? saving : saving.filter(({ request }) => request.tenant === heaviest)
  const bySize = considered.sort((a, b) => b.state.bytes - a.state.bytes)
  const part = bySize.find((one) => !one.wasRead || isIdle(one, now)) ?? bySize[0]
  invariant(part !== undefined, 'saved records belong to a part')
  return part
}

function sharesOf(parts: readonly Candidate[], size: number, amountOf: (part: Candidate) => number): TenantShares {
  const shares = new TenantShares(size)
  for (const part of parts) shares.take(part.request.tenant, amountOf(part))
  return shares
}

function bucketCountOf({ request }: Candidate): number {
  return request.buckets.length
}

function isIdle({ usedAt }: Candidate, now: number): boolean {
  return now - usedAt >= IDLE_MS
}
