// Which keys a prefix covers.

import { keyStartsWith, prefixesOfNames } from './binary-keys.ts'

const RESERVED_PREFIX = '~quorate/'
/**
 * In an atomic bucket, the client keeps the records of its transactions here. It sorts after most keys, so that a record
 * seldom becomes the key at which its transaction is decided.
 */
export const RECORD_PREFIX: string = `${RESERVED_PREFIX}transactions/`

export interface PrefixScope {
  /** The prefixes of disjoint listings that have all the keys, and may have others. */
  readonly listings: readonly string[]
  readonly includes: (key: string) => boolean
}

export function scopeOfPrefix(
  prefix: string,
  { isAtomic, isRedis }: { readonly isAtomic: boolean; readonly isRedis: boolean },
): PrefixScope {
  // Without its record, a transaction that is retried would run twice.
  const sparesRecords = isAtomic && !prefix.startsWith(RESERVED_PREFIX)
  return {
    listings: isRedis ? prefixesOfNames(prefix) : [prefix],
    includes(key) {
      if (sparesRecords && key.startsWith(RECORD_PREFIX)) return false
      return isRedis ? keyStartsWith(key, prefix) : key.startsWith(prefix)
    },
  }
}

/** Whether the key is under the prefix of transaction records. Such a key is a record only in an atomic bucket. */
export function isRecordKey(key: string): boolean {
  return key.startsWith(RECORD_PREFIX)
}

/** The longest prefix of all the keys, in whole characters. There must be a key. */
export function commonPrefixOf(keys: readonly string[]): string {
  let prefix = keys[0] as string
  for (const key of keys) while (!key.startsWith(prefix)) prefix = prefix.slice(0, -1)
  return prefix.isWellFormed() ? prefix : prefix.slice(0, -1)
}
