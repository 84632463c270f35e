// Decides which snapshots a member evicts when it has too many open, or too little memory for them. A part is what one
// member keeps of one snapshot.
//
// A caller that abandons its snapshots leaves them open for a minute. If they counted like the others, they could keep
// a backup from getting a snapshot, or get its snapshot evicted. So the parts that nobody is reading are evicted first.

import { invariant } from '../../errors.ts'
import { IDLE_MS, OPEN_BUCKETS_MAX, OPEN_SNAPSHOTS_MAX } from './limits.ts'

interface Request {
  readonly buckets: readonly unknown[]
}

interface Candidate {
  readonly request: Request
  readonly state: { readonly bytes: number }
  readonly usedAt: number
  readonly wasRead: boolean
}

/** The idle parts to evict to make room for the request, least recently used first. Null if they are not enough. */
export function partsToEvictForSlot<Part extends Candidate>(
  parts: readonly Part[],
  request: Request,
  now: number,
): readonly Part[] | null {
  const idle = parts.filter((part) => isIdle(part, now)).sort((a, b) => a.usedAt - b.usedAt)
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
 */
export function partToEvictForMemory<Part extends Candidate>(parts: readonly Part[], now: number): Part {
  const bySize = parts.filter(({ state }) => state.bytes > 0).sort((a, b) => b.state.bytes - a.state.bytes)
  const part = bySize.find((one) => !one.wasRead || isIdle(one, now)) ?? bySize[0]
  invariant(part !== undefined, 'saved records belong to a part')
  return part
}

function isIdle({ usedAt }: Candidate, now: number): boolean {
  return now - usedAt >= IDLE_MS
}
