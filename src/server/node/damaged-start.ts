// Decides whether a node may start on a damaged data directory. A member with peers rebuilds from them. A sole member
// has the only copy, and a start would make its loss final, so it needs the operator's consent. So does every node
// whose directory mixes the files of two moments, because only the operator knows which of them was meant.

import { storedNameOf } from '../../core/bucket-generation.ts'
import { type BucketTable, decodeBucketTable } from '../../core/membership/bucket-entries.ts'
import { CATALOG as BUCKET_TABLE } from '../../dynamo/cluster/buckets/bucket-catalog.ts'
import { markUnknownModes, UNKNOWN_MODES } from '../../dynamo/cluster/buckets/unknown-modes.ts'
import { decodeStoredTable, OWNER, TABLE as MEMBER_TABLE } from '../../dynamo/cluster/members/membership.ts'
import { UNREADABLE } from '../../dynamo/storage/format/file-header.ts'
import type { Damage } from '../../dynamo/storage/storage.ts'
import { QuorateError } from '../../errors.ts'
import type { NodeOptions } from './options.ts'

type StartOptions = Pick<NodeOptions, 'name' | 'join' | 'expect' | 'acceptLoss'>

/**
 * The catalog entries without which the records cannot be interpreted: the directory's owner, the member table, and the
 * buckets' settings.
 */
export const COPIED_CATALOG_NAMES: readonly string[] = [OWNER, MEMBER_TABLE, BUCKET_TABLE, UNKNOWN_MODES]

/** The refusal names this many files. The log has all of them. */
const NAMED_FILES_MAX = 5

/** Throws `storage-damaged` if the node must not start. It also marks the buckets whose settings may be lost. */
export function decideOnDamage(damage: Damage, options: StartOptions): 'rebuild' | 'accept-loss' {
  const isAccepted = options.acceptLoss?.includes(damage.damageId) === true
  if (damage.straySegment !== null && !isAccepted) throw new QuorateError('storage-damaged', explainMix(damage))
  const canRebuild = hasPeers(damage, options)
  if (damage.catalogStatusOf(BUCKET_TABLE) === 'outdated') markUnknownModes(damage.state, bucketsOf(damage), canRebuild)
  if (canRebuild) return 'rebuild'
  if (isAccepted) return 'accept-loss'
  if (holdsOnlyCaches(damage)) return 'rebuild'
  throw new QuorateError('storage-damaged', explain(damage, options.name))
}

function hasPeers(damage: Damage, { name, join, expect }: StartOptions): boolean {
  const stored = damage.state.catalog.get(MEMBER_TABLE)
  if (stored && decodeStoredTable(stored).names.some((member) => member !== name)) return true
  // With `--expect 1`, a node forms a cluster alone if no address in `--join` answers.
  const isToldOfPeers = expect === null ? join.length > 0 : expect > 1
  return mayHideMembers(damage) && isToldOfPeers
}

function mayHideMembers({ state, isEndLost, catalogStatusOf }: Damage): boolean {
  return !state.catalog.has(MEMBER_TABLE) || (isEndLost && catalogStatusOf(MEMBER_TABLE) === 'outdated')
}

function bucketsOf({ state }: Damage): BucketTable {
  const stored = state.catalog.get(BUCKET_TABLE)
  return stored ? decodeBucketTable(stored) : new Map()
}

function holdsOnlyCaches(damage: Damage): boolean {
  const { state, catalogStatusOf } = damage
  // Only its records reveal an unconfigured bucket, and damage that has reached the bucket table may have destroyed all
  // of them.
  if (catalogStatusOf(BUCKET_TABLE) === 'repaired') return false
  const caches = new Set<string>()
  for (const [bucket, entry] of bucketsOf(damage)) {
    if (entry.settings.eviction) caches.add(storedNameOf(bucket, entry.generation))
    else if (entry.revision > 0) return false
  }
  return caches.size > 0 && state.memtable.buckets().every((bucket) => caches.has(bucket))
}

function explainMix({ straySegment, damageId }: Damage): string {
  return (
    `the data directory mixes the files of two moments: ${straySegment} does not go with the others, as when an archive is unpacked over a directory. No file was changed. ` +
    'To restore the archive, move the directory aside and unpack the archive into an empty one. ' +
    `To go on with what can be recovered from this mix instead, start once with --accept-loss ${damageId}`
  )
}

function explain(damage: Damage, name: string): string {
  const { corrupted, damageId, hasReadErrors } = damage
  // A read error also shows as missing batches or blocks, which would hide the cause.
  const causes = hasReadErrors ? corrupted.filter(({ what }) => what.startsWith(UNREADABLE)) : corrupted
  const files = [...Map.groupBy(causes, ({ file }) => file)].map(([file, [first]]) => `${file}: ${first?.what}`)
  const named = files.slice(0, NAMED_FILES_MAX)
  if (files.length > named.length) named.push(`${files.length - named.length} more in the log`)
  const sentences = [
    `${name} cannot recover all of its data (${named.join('; ')}), and knows no other member to rebuild from.`,
    'No file was changed.',
  ]
  if (hasReadErrors) sentences.push('A read error may pass: check the volume, and start again.')
  if (mayHideMembers(damage)) sentences.push('If the cluster has other members, start with --join.')
  if (damage.state.catalog.has(UNKNOWN_MODES))
    sentences.push('Some buckets may have lost their settings, and will not be served until those are restored.')
  sentences.push(
    `To go on with the intact records, copy the data directory, stop the applications, start once with --accept-loss ${damageId} and restore the buckets that "quorate cluster" names.`,
  )
  return sentences.join(' ')
}
