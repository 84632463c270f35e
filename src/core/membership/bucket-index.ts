// The subsets and counts of a bucket table that a node looks up. They are updated entry by entry, so that neither a
// change nor periodic work has to visit every bucket.

import { storedNameOf } from '../bucket-generation.ts'
import { type BucketEntry, isReserved, settingsJson } from './bucket-entries.ts'
import type { BucketSettings } from './bucket-settings.ts'

export class BucketIndex {
  readonly configured: Map<string, BucketEntry> = new Map()
  readonly reserved: Map<string, BucketEntry> = new Map()
  /** The entries that have a reservation, in force or withdrawn. */
  readonly withReservation: Map<string, BucketEntry> = new Map()
  /** The names that are past their first generation. */
  readonly rolledOver: Set<string> = new Set()
  deletedNames = 0
  /** The settings of the configured buckets by their JSON, and how many buckets have them. */
  readonly #settings = new Map<string, { readonly settings: BucketSettings; buckets: number }>()
  readonly #withEviction = new Map<string, BucketSettings>()
  #withEvictionCopy: ReadonlyMap<string, BucketSettings> | null = null

  get distinctSettings(): readonly BucketSettings[] {
    return Array.from(this.#settings.values(), ({ settings }) => settings)
  }

  get withEviction(): ReadonlyMap<string, BucketSettings> {
    return (this.#withEvictionCopy ??= new Map(this.#withEviction))
  }

  update(bucket: string, before: BucketEntry | undefined, after: BucketEntry): void {
    const keepIf = (isKept: boolean, subset: Map<string, BucketEntry>): void => {
      if (isKept) subset.set(bucket, after)
      else subset.delete(bucket)
    }
    keepIf(after.revision > 0, this.configured)
    keepIf(isReserved(after), this.reserved)
    keepIf(Boolean(after.reservation), this.withReservation)
    if (after.generation > 0) this.rolledOver.add(bucket)
    if (before) this.#count(bucket, before, -1)
    this.#count(bucket, after, 1)
  }

  #count(bucket: string, entry: BucketEntry, by: 1 | -1): void {
    const { settings, generation, revision } = entry
    if (wasDeleted(entry)) this.deletedNames += by
    if (revision === 0) return

    const json = settingsJson(settings)
    const use = this.#settings.get(json) ?? { settings, buckets: 0 }
    use.buckets += by
    if (use.buckets > 0) this.#settings.set(json, use)
    else this.#settings.delete(json)

    if (!settings.eviction) return
    if (by > 0) this.#withEviction.set(storedNameOf(bucket, generation), settings)
    else this.#withEviction.delete(storedNameOf(bucket, generation))
    this.#withEvictionCopy = null
  }
}

/**
 * Whether the bucket has been deleted or cleared. A configured bucket in generation 1 does not count, because it may
 * only have been created with a member absent.
 */
export function wasDeleted({ generation, revision }: BucketEntry): boolean {
  return generation > (revision > 0 ? 1 : 0)
}
