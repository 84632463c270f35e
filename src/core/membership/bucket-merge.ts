// Merges the bucket tables of two members, so that all members end with the same settings.
//
// If the later entry simply won, changes to different settings on the two sides of a network partition would undo each
// other. So two entries that descend from the same revision merge by setting, and the later change of each one wins.
// The result is valid, because a free (changeable) setting can contradict only a fixed one, and the fixed settings are
// equal in both entries.
//
// In every other case one entry wins as a whole: the one with the higher generation, then the higher revision, then the
// later reservation, and then the greater encoding.

import {
  type BucketEntry,
  type BucketTable,
  encodeEntry,
  rankOf,
  settingsJson,
  withoutEdits,
  withoutStorageSettings,
} from './bucket-entries.ts'
import { cacheSettingIn, fixedSettingChanged, FREE_SETTINGS, usesStorageSetting } from './bucket-settings.ts'

/** Merges two entries of one bucket. Returns `a` itself if `b` adds nothing to it. */
export function mergeEntries(a: BucketEntry | undefined, b: BucketEntry): BucketEntry {
  if (!a) return b
  const bySetting = mergeBySetting(a, b)
  if (bySetting) return encodeEntry(bySetting).equals(encodeEntry(a)) ? a : bySetting
  if (rankOf(a) !== rankOf(b)) return rankOf(a) > rankOf(b) ? a : b
  // A stored table may have the same revision without its edits. That form wins, so that the digests become equal.
  return breakTie(withoutEdits(a), withoutEdits(b))
}

/** Takes the later change of each setting. Returns null unless both entries descend from the same revision. */
function mergeBySetting(a: BucketEntry, b: BucketEntry): BucketEntry | null {
  if (!a.edits || a.edits.base !== b.edits?.base || a.generation !== b.generation) return null
  if (fixedSettingChanged(a.settings, b.settings)) return null
  const settings = { ...a.settings }
  const edits = { ...a.edits }
  for (const name of FREE_SETTINGS) {
    const changedInAAt = a.edits[name] ?? 0
    const changedInBAt = b.edits[name] ?? 0
    const winsTie = changedInBAt === changedInAAt && String(b.settings[name]) > String(a.settings[name])
    if (changedInBAt > changedInAAt || winsTie) Reflect.set(settings, name, b.settings[name])
    if (changedInBAt > changedInAAt) edits[name] = changedInBAt
  }
  return { settings, edits, generation: a.generation, revision: Math.max(a.revision, b.revision) }
}

/**
 * Chooses between two entries of one generation and revision. A table that was stored by a release without the cache
 * or storage settings has lost them, so the entry that has them wins.
 */
function breakTie(a: BucketEntry, b: BucketEntry): BucketEntry {
  if (a.reservation !== b.reservation) return (a.reservation ?? 0) > (b.reservation ?? 0) ? a : b
  if (settingsJson(a.settings) === settingsJson(b.settings)) return a
  const hasCacheSettings = cacheSettingIn(a.settings) !== undefined
  if (hasCacheSettings !== (cacheSettingIn(b.settings) !== undefined)) return hasCacheSettings ? a : b
  const order = Buffer.compare(encodeEntry(withoutStorageSettings(a)), encodeEntry(withoutStorageSettings(b)))
  if (order !== 0) return order > 0 ? a : b
  const hasStorageSettings = usesStorageSetting(a.settings)
  if (hasStorageSettings !== usesStorageSetting(b.settings)) return hasStorageSettings ? a : b
  return Buffer.compare(encodeEntry(a), encodeEntry(b)) >= 0 ? a : b
}

export function mergeBucketTables(a: BucketTable, b: BucketTable): BucketTable {
  const merged = new Map(a)
  for (const [bucket, entry] of b) merged.set(bucket, mergeEntries(merged.get(bucket), entry))
  return merged
}
