// Finds the buckets that the stop of one host would leave with fewer replicas of a key than their R or W. Only primary
// replicas count, because a fallback has none of the keys that were written before the stop.

import { type BucketSettings, DEFAULT_BUCKET } from '../../../core/membership/bucket-settings.ts'
import { effectiveQuorum } from '../../../core/quorum/level.ts'
import type { MemberStatus, Overview, RingStatus } from '../../../support/schemas/status.ts'
import { BODY, type BodyCheck } from '../../command/bodies.ts'
import { counted, quote } from '../../command/text.ts'

const NAMED_MAX = 100
/** The scopes with which `/v1/buckets` lists every bucket. */
const READS_ALL = /^(?:admin|(?:read|write):\*+)$/

type Quorums = Pick<BucketSettings, 'n' | 'r' | 'w'> & { readonly conflict: string }
/** Resolves with null if the node cannot answer for the moment. */
export type Ask = <Body>(path: string, isExpected: BodyCheck<Body>) => Promise<Body | null>

export interface Outages {
  /** Each names buckets, and says what a stop would leave of them. */
  readonly found: readonly string[]
  /** Whether the node has given all answers. If not, there may be more outages. */
  readonly isAnswered: boolean
}

export async function findOutages(ask: Ask, overview: Overview): Promise<Outages> {
  const unanswered = { found: [], isAnswered: false }
  const identity = await ask('/v1/whoami', BODY.identity)
  const configured = overview.buckets
  if (identity === null) return unanswered
  const readsAll = identity.scopes.some((scope) => READS_ALL.test(scope))

  const weakest = new Map<number, WeakestPartition>()
  for (const n of new Set([DEFAULT_BUCKET.n, ...configured.map(({ settings }) => settings.n)])) {
    const ring = await ask(`/v1/ring?n=${n}`, BODY.ring)
    if (ring === null) return unanswered
    weakest.set(n, weakestPartition(ring, overview.cluster.members))
  }
  const outageOf = (settings: Quorums): string | null => describeOutage(settings, weakest.get(settings.n))

  const affected = new Map<string, string[]>()
  for (const { name, settings } of configured) {
    const outage = outageOf(settings)
    if (outage !== null) affected.getOrInsert(outage, []).push(name)
  }
  const found = [...affected].map(([outage, names]) => `${bucketsNamed(names)}: ${outage}`)

  let isAnswered = true
  const ofDefaults = outageOf(DEFAULT_BUCKET)
  if (ofDefaults !== null) {
    // This listing asks all members, so it is left out where it cannot matter.
    const all = await ask('/v1/buckets?all=true', BODY.buckets)
    isAnswered = all !== null
    const names = (all?.buckets ?? []).filter((bucket) => !bucket.configured).map(({ name }) => name)
    // The defaults do not matter to a cluster that is known to keep all its keys in configured buckets.
    if (names.length > 0) found.push(`${bucketsNamed(names)}, with the default settings: ${ofDefaults}`)
    else if (!readsAll || configured.length === 0) found.push(`any bucket with the default settings: ${ofDefaults}`)
  }
  return { found, isAnswered }
}

/** The partition of a ring that keeps the fewest replicas when one host stops. */
interface WeakestPartition {
  readonly replicas: number
  readonly left: number
  readonly host: string
}

function weakestPartition(ring: RingStatus, members: readonly MemberStatus[]): WeakestPartition {
  const hostOf = new Map(members.map(({ name, host }) => [name, host]))
  const hosts = ring.members.map(({ name }) => hostOf.get(name) ?? name)
  let weakest = { replicas: ring.n, left: ring.n, host: '' }
  for (const list of ring.preferenceLists) {
    for (const [host = '', stopped] of Map.groupBy(list, (index) => hosts[index])) {
      const left = list.length - stopped.length
      if (left < weakest.left) weakest = { replicas: list.length, left, host }
    }
  }
  return weakest
}

function describeOutage({ r, w, conflict }: Quorums, weakest: WeakestPartition | undefined): string | null {
  if (weakest === undefined) return null
  const { replicas, left, host } = weakest
  // An atomic bucket needs a majority, whatever its settings say.
  const levels = conflict === 'atomic' ? ({ R: 'quorum', W: 'quorum' } as const) : { R: r, W: w }
  const missed = Object.entries(levels)
    .map(([name, level]) => ({ name, needed: effectiveQuorum(level, replicas) }))
    .filter(({ needed }) => needed > left)
    .map(({ name, needed }) => `${name}=${needed}`)
  if (missed.length === 0) return null
  return `a stop of ${host} would leave keys with ${left} of ${counted(replicas, 'replica')}, below the quorum ${missed.join(' and ')}`
}

function bucketsNamed(names: readonly string[]): string {
  const shown = names.slice(0, NAMED_MAX).map((name) => quote(name))
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : ''
  return `${names.length === 1 ? 'bucket' : 'buckets'} ${shown.join(', ')}${more}`
}
