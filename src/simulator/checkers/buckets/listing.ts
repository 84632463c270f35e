// Checks key listings. A key that was acknowledged before the first page and stays live is listed exactly once,
// provided that the bucket's read and write quorums overlap, and that no page says `resyncing`. A key that was never
// written is not listed. A key's line has the values that a strict read would have to return.

import { effectiveQuorum } from '../../../core/quorum/level.ts'
import type { Page } from '../../../dynamo/coordinator/operations.ts'
import { claimOf } from '../../clients/values.ts'
import { primariesOf } from '../../evidence/holdings.ts'
import type { KeyHistory, WriteRecord } from '../../evidence/history.ts'
import type { World } from '../../world.ts'
import { isTrustedSince } from './following.ts'

export interface ListExpectation {
  readonly key: KeyHistory
  readonly writes: number
}

/** Call before the first page. Returns the keys that the listing must contain unless they are written meanwhile. */
export function expectListed(world: World, bucket: string): ListExpectation[] {
  return world.history.ofBucket(bucket).flatMap((key) => {
    if (!isListedStrictly(world, key)) return []
    const calm = key.writes.every((write) => write.fate === 'acknowledged' && write.open === 0 && write.ttlMs === null)
    const safe = key.conflict === 'siblings' || key.writes.every((write) => write.kind === 'put')
    if (!calm || !safe) return []
    const live = key.writes.some((write) => stays(key, write))
    return live ? [{ key, writes: key.writes.length }] : []
  })
}

/** Whether the expectation still holds. A touch adds no write, but can give a value an expiry. */
export function isUnchanged({ key, writes }: ListExpectation): boolean {
  return key.writes.length === writes && key.writes.every((write) => write.ttlMs === null)
}

function isListedStrictly(world: World, key: KeyHistory): boolean {
  const { r, w, eviction } = key.settings
  const n = primariesOf(world.cluster, key).length
  return effectiveQuorum(r, n) + effectiveQuorum(w, n) > n && !eviction && !key.suspended && world.disksTrusted
}

export interface ListingStart {
  readonly startedAt: number
  /** The writes that a strict operation had acknowledged or shown by then. */
  readonly strict: ReadonlySet<WriteRecord>
}

export function listingStart(world: World, bucket: string): ListingStart {
  const strict = world.history.ofBucket(bucket).flatMap((key) => key.writes.filter((write) => write.isIn(key.reported)))
  return { startedAt: world.cluster.time.now, strict: new Set(strict) }
}

export function checkLines(world: World, bucket: string, page: Page, { startedAt, strict }: ListingStart): void {
  for (const [at, line] of page.exported?.lines.entries() ?? []) {
    const key = world.history.keys.get(`${bucket}/${page.keys[at]}`)
    if (line === null || key === undefined) continue
    const shown = writesIn(line.text, key)
    if (shown.includes(undefined))
      world.violations.add('listing', `${key.name} is listed with a value that no client wrote`)
    for (const write of shown)
      if (write?.fate === 'void')
        world.violations.add('G10', `${key.name} is listed with ${write.id}, which was answered as not applied`)
    const isStrict =
      !page.resyncing && isListedStrictly(world, key) && isTrustedSince(world, bucket, key.key, startedAt)
    if (!isStrict || key.conflict !== 'siblings') continue
    for (const write of key.writes)
      if (strict.has(write) && !shown.includes(write) && stays(key, write))
        world.violations.add('listing', `${key.name} is listed without its value ${write.id}`)
  }
}

/** Whether nothing can have removed the write's value. */
function stays(key: KeyHistory, write: WriteRecord): boolean {
  const isKept = write.kind === 'put' && write.ttlMs === null && write.isIn(key.strict)
  return isKept && !key.writes.some((other) => other.covers(write))
}

function writesIn(line: string, key: KeyHistory): (WriteRecord | undefined)[] {
  type Fields = { text?: string; base64?: string; siblings?: Fields[] }
  const record = JSON.parse(line) as Fields
  return (record.siblings ?? [record]).map(({ text, base64 = '' }) => {
    const claim = claimOf(text === undefined ? Buffer.from(base64, 'base64') : Buffer.from(text))
    return claim ? key.find(claim.writeId) : undefined
  })
}

export function checkListing(
  world: World,
  bucket: string,
  host: string,
  expected: readonly ListExpectation[],
  listed: readonly string[],
  isResyncing: boolean,
): void {
  const counts = new Map<string, number>()
  for (const key of listed) counts.set(key, (counts.get(key) ?? 0) + 1)
  for (const [key, count] of counts) {
    if (count > 1) world.violations.add('listing', `${bucket}/${key} is listed ${count} times through ${host}`)
    if (!world.history.keys.get(`${bucket}/${key}`)?.writes.some((write) => write.fate !== 'void'))
      world.violations.add('listing', `${bucket}/${key} is listed, but no client wrote it`)
  }
  if (!world.violations.judges('listings', isResyncing && 'not strict')) return
  for (const { key } of expected.filter(isUnchanged))
    if (!key.suspended && !counts.has(key.key))
      world.violations.add('listing', `${key.name} is live but is not listed through ${host}`)
}
