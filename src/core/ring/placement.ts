// Placement: which members are the homes of each partition, for one replication factor n. The fold over the rosters that the cluster has
// had: from each to the next hardly more homes move than must (`rebalance.ts`). Knows nothing of addresses, health or keys. Invariant: equal
// histories give equal placements on every node.
//
//   partition p, n = 3, members a b c d :  [ c a d ]
//   e joins, c has most of all for its weight  :  [ e a d ]      one newcomer in, one out, and nobody else moves
//
// Each n has homes of its own. One order of all members for every n at once would be less to keep, but then what evens the loads of one n
// moves data of another.

import { invariant } from '../../errors.ts'
import { MalformedBytes } from '../bytes.ts'
import { hashOfFields, hexOf } from '../hash64.ts'
import { DeterministicRng } from './deterministic-rng.ts'
import { GONE, type Primaries, Rebalance } from './rebalance.ts'
import type { RingMember } from './shares.ts'

/** Who holds data, from one membership change on. */
export interface RingLayout {
  readonly ringMembers: readonly RingMember[]
  /** Of holders that take the place of another, who left at this change: by their names, whose place it is. */
  readonly successors?: ReadonlyMap<string, string>
}

/**
 * One replication factor of 1024 partitions takes some ten milliseconds for each change, in which a node answers nobody. So what was computed
 * lately is remembered: the next change goes on from there, however many there have been.
 */
export function placementOf(history: readonly RingLayout[], partitions: number, n: number): Primaries {
  const names = namesOf(history, partitions, n)
  let change = names.findLastIndex((name) => remembered.has(name))
  let primaries = remembered.get(names[change] ?? '') ?? Array.from({ length: partitions }, () => [])
  while (++change < history.length) {
    primaries = placementAfter(
      primaries,
      history[change - 1]?.ringMembers ?? [],
      history[change] as RingLayout,
      change * 16 + n,
      n,
    )
    if (history.length - change <= LAST_REMEMBERED) remember(names[change] as string, primaries)
  }
  return primaries
}

const remembered = new Map<string, Primaries>()
/** Replication factors in use, times the two or three placements of a transition. */
const REMEMBERED_MAX = 64
/** Of a long history; the others would only push out what is in use. */
const LAST_REMEMBERED = 3

function remember(name: string, primaries: Primaries): void {
  remembered.set(name, primaries)
  const [oldest] = remembered.keys()
  if (remembered.size > REMEMBERED_MAX && oldest !== undefined) remembered.delete(oldest)
}

/** What comes of this history, for another process to go on from: `rememberPlacement`. */
export function placementBytes(history: readonly RingLayout[], partitions: number, n: number): Buffer {
  const name = namesOf(history, partitions, n).at(-1) ?? ''
  const numbers = placementOf(history, partitions, n).flat()
  const bytes = Buffer.alloc(NAME_BYTES + 2 * numbers.length)
  bytes.write(name, 'hex')
  for (const [i, number] of numbers.entries()) bytes.writeUInt16LE(number, NAME_BYTES + 2 * i)
  return bytes
}

const NAME_BYTES = 8

/** By the word of a member, or of this node's own past. Throws `MalformedBytes`. */
export function rememberPlacement(bytes: Uint8Array, partitions: number): void {
  const kept = Buffer.from(bytes)
  const n = (kept.length - NAME_BYTES) / 2 / partitions
  if (!Number.isInteger(n) || n < 1) throw new MalformedBytes('not where keys lie')
  const primary = (partition: number, i: number): number => kept.readUInt16LE(NAME_BYTES + 2 * (partition * n + i))
  remember(
    kept.toString('hex', 0, NAME_BYTES),
    Array.from({ length: partitions }, (_, partition) => Array.from({ length: n }, (_, i) => primary(partition, i))),
  )
}

/** To be counted up with anything that places data otherwise: what was kept before would be another version's. */
const VERSION = 1

/** After each change a name for all that has come to this. */
function namesOf(history: readonly RingLayout[], partitions: number, n: number): readonly string[] {
  let name = `${VERSION}/${partitions}/${n}`
  return history.map(({ ringMembers, successors = [] }) => {
    const attributes = ringMembers.flatMap((ringMember) => [
      ringMember.name,
      String(ringMember.weight),
      ringMember.zone,
    ])
    return (name = hexOf(hashOfFields([name, ...attributes, ...[...successors].flat()])))
  })
}

function placementAfter(
  before: Primaries,
  ringMembers: readonly RingMember[],
  layout: RingLayout,
  seed: number,
  n: number,
): Primaries {
  const names = new Map(layout.ringMembers.map(({ name }, index) => [layout.successors?.get(name) ?? name, index]))
  invariant(names.size === layout.ringMembers.length, 'a holder twice')
  const moved = ringMembers.map(({ name }) => names.get(name) ?? GONE)
  const rebalance = new Rebalance(
    layout.ringMembers,
    before.length,
    Math.min(n, layout.ringMembers.length),
    new DeterministicRng(seed),
  )
  return rebalance.from(before.map((primaries) => primaries.map((primary) => moved[primary] as number)))
}
