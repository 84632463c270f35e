// Checks G5 after all faults have ended:
// - All primaries of a partition hold the same versions, expiry times, token tombstones and partition clock.
// - Each Merkle tree equals one rebuilt from the data.
// - No hints remain, and no node holds data of a partition for which it is not a primary.
// - Every node has a link to every other.
//
// The records of buckets with eviction may differ; `caches/eviction.ts` checks those.

import { formatDot } from '../../../core/causality/dot.ts'
import { writtenExpiryOf } from '../../../core/causality/expiry-marker.ts'
import { decodeRecord } from '../../../core/causality/record-encoding.ts'
import { MerkleTree, LEAVES } from '../../../core/merkle/merkle-tree.ts'
import { leafOfHash } from '../../../core/ring/key-hash.ts'
import { digestOf } from '../../../dynamo/replica/partition-index.ts'
import type { MemtableEntry } from '../../../dynamo/storage/memtable/memtable.ts'
import type { Storage } from '../../../dynamo/storage/storage.ts'
import { counted } from '../../reports/describe.ts'
import type { World } from '../../world.ts'

/**
 * Describes the first difference, or returns null if the cluster has converged. With `whole`, it also compares clocks
 * and trees.
 */
export function findDivergence(world: World, whole: boolean): string | null {
  const { cluster } = world
  const away = cluster.hosts.find((host) => !host.serving)
  if (away)
    return `${away.name} does not serve: ${away.fatal ?? away.node?.components?.membership.waitingFor ?? 'starting'}`
  const ring = cluster.hosts[0]?.node?.components?.membership.ring
  if (!ring) return 'no ring'
  const partitions = new Set<number>()
  for (const { name, node } of cluster.hosts) {
    const components = node?.components
    if (!components) return `${name} has no storage`
    if (components.storage.hints.count > 0) {
      const [target = ''] = components.storage.hints.targets()
      const keys = components.storage.hints.next(target, 1 << 20).map((hint) => `${hint.bucket}/${hint.key}`)
      return `${name} holds ${counted(components.storage.hints.count, 'hint')}, for ${target} ${keys.join()}`
    }
    if (components.bootstrap.isActive) return `${name} is bootstrapping`
    // The data can be equal before the links are back, but the final reads need the links to reach a quorum.
    const unlinked = cluster.hosts.find((other) => other.name !== name && !components.links.reachable(other.name))
    if (unlinked) return `${name} has no link to ${unlinked.name}`
    for (const partition of components.storage.partitions()) {
      partitions.add(partition)
      if (!ring.isPrimary(partition, name))
        return `${name} holds data of partition ${partition}, of which it is not a primary`
    }
  }
  if (cluster.isChanging) return 'a membership change is in progress'
  for (const partition of [...partitions].sort((a, b) => a - b)) {
    const primaries = ring.primaries(partition)
    const [first, ...others] = primaries.map((primary) => ({
      primary,
      contents: contentsOf(world, storageAt(world, primary), partition, whole),
    }))
    for (const other of others) {
      if (first && other.contents !== first.contents) {
        return `partition ${partition}: ${first.primary} holds ${first.contents}, ${other.primary} ${other.contents}`
      }
    }
    if (!whole) continue
    for (const primary of primaries) {
      const components = cluster.host(primary).node?.components
      const kept = components?.indexes.tree(partition).rootHex
      const anew = recomputedRoot(world, storageAt(world, primary), partition, ring.partitions)
      if (kept !== anew) return `partition ${partition}: the tree of ${primary} says ${kept}, its data ${anew}`
    }
  }
  return null
}

/**
 * Describes the first record whose causal past has dots that the partition clock lacks, or returns null. Such a past
 * would never be pruned. The check is valid only if the clocks are equal and no write that a client saw was lost with a
 * disk.
 */
export function findUncoveredPast(world: World): string | null {
  for (const { name } of world.cluster.hosts) {
    const storage = storageAt(world, name)
    for (const partition of storage.partitions()) {
      const clock = storage.clockOf(partition)
      for (const { bucket, key, bytes } of storage.memtable.scan(partition, null)) {
        const past = decodeRecord(bytes).past.subtract(clock)
        if (!past.isEmpty)
          return `${name} keeps in the past of ${bucket}/${key} dots that no primary has received: ${past}`
      }
    }
  }
  return null
}

function storageAt(world: World, host: string): Storage {
  const storage = world.cluster.host(host).node?.components?.storage
  if (!storage) throw new RangeError(`${host} has no storage`)
  return storage
}

function unevictableRecords({ plan }: World, storage: Storage, partition: number): MemtableEntry[] {
  const evicting = plan.buckets.filter(({ settings }) => settings.eviction).map(({ name }) => name)
  return [...storage.memtable.scan(partition, null)].filter(({ bucket }) => !evicting.includes(bucket))
}

function contentsOf(world: World, storage: Storage, partition: number, withClock: boolean): string {
  const records: string[] = []
  for (const entry of unevictableRecords(world, storage, partition)) {
    const { versions, tokenTombstones } = decodeRecord(entry.bytes)
    // A record that holds only a causal past is invisible to clients.
    if (versions.length === 0 && (tokenTombstones.length === 0 || !withClock)) continue
    const shown = versions.map(
      (v) => `${formatDot(v.dot)}${v.content ? '' : '†'}${v.expiresAtMs === null ? '' : `@${writtenExpiryOf(v)}`}`,
    )
    const tokens = withClock
      ? tokenTombstones.map(
          ({ id, dot, supersedesDuplicates }) => `${supersedesDuplicates ? '|' : '?'}${id}@${formatDot(dot)}`,
        )
      : []
    records.push(`${entry.bucket}/${entry.key}=${shown.join('+')}${tokens.join('')}`)
  }
  return `[${records.join(' ')}]${withClock ? storage.clockOf(partition).toString() : ''}`
}

function recomputedRoot(world: World, storage: Storage, partition: number, partitions: number): string {
  const tree = new MerkleTree()
  for (const entry of unevictableRecords(world, storage, partition)) {
    tree.update(leafOfHash(entry.hash, partitions, LEAVES), null, digestOf(entry.hash, decodeRecord(entry.bytes)))
  }
  return tree.rootHex
}
